package strictjson_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/internal/strictjson"
	"signet/testutil/expect"
)

const maxDepth = 4

// Values are returned verbatim, without surrounding whitespace.
func TestParseObject(t *testing.T) {
	members, err := strictjson.ParseObject([]byte(" {\"a\" : 1 ,\t\"b\":[ true,null],\"\\u0063\":{\"a\":{\"a\":-0.5e+3}}\r\n,\"d\":\"\"} "), maxDepth)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range members {
		got = append(got, m.Name+"="+string(m.Value))
	}
	if want := []string{"a=1", "b=[ true,null]", `c={"a":{"a":-0.5e+3}}`, `d=""`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if members, err := strictjson.ParseObject([]byte("{}"), 1); err != nil || len(members) != 0 {
		t.Errorf("{}: got %v, %v, want no members", members, err)
	}
}

func TestParseObjectRejectsAmbiguousInput(t *testing.T) {
	// manyNames returns an object whose member names are n0 through n99, followed by
	// n<last>. The size matters because jsontext uses a different method to detect
	// duplicates in objects with more than 64 names.
	manyNames := func(last int) string {
		var members strings.Builder
		for i := range 100 {
			fmt.Fprintf(&members, `"n%d":0,`, i)
		}
		return fmt.Sprintf(`{%s"n%d":0}`, members.String(), last)
	}

	if _, err := strictjson.ParseObject([]byte(manyNames(100)), maxDepth); err != nil {
		t.Errorf("object with 101 distinct names was rejected: %v", err)
	}

	for name, text := range map[string]string{
		"empty input":                       "",
		"array":                             `[{"a":1}]`,
		"null":                              "null",
		"truncated":                         `{"a":1`,
		"no value":                          `{"a"}`,
		"no colon":                          `{"a" 1}`,
		"non-string name":                   `{1:2}`,
		"trailing comma":                    `{"a":1,}`,
		"no comma":                          `{"a":1 "b":2}`,
		"trailing data":                     `{} {}`,
		"byte order mark":                   "\ufeff{}",
		"trailing NUL":                      "{}\x00",
		"invalid UTF-8":                     "{\"a\":\"\xff\"}",
		"duplicate name":                    `{"a":1,"a":1}`,
		"duplicate name, escaped":           `{"a":1,"\u0061":1}`,
		"duplicate name, nested":            `{"a":{"b":1,"b":2}}`,
		"duplicate name, in an array":       `{"a":[{"b":1,"b":2}]}`,
		"large object, first name repeated": manyNames(0),
		"large object, last name repeated":  manyNames(99),
		"lone high surrogate":               `{"a":"\ud800"}`,
		"lone low surrogate":                `{"a":"\udc00"}`,
		"two high surrogates":               `{"a":"\ud800\ud800"}`,
		"surrogate in a name":               `{"\ud800":1}`,
		"too deep":                          `{"a":[[[[]]]]}`,
	} {
		if members, err := strictjson.ParseObject([]byte(text), maxDepth); !errors.Is(err, strictjson.ErrInvalid) || members != nil {
			t.Errorf("%s: %q: got %v, %v; want ErrInvalid", name, text, members, err)
		}
	}
}

func TestCheck(t *testing.T) {
	for _, text := range []string{
		"0", "-0", "10", "1.50", "1e9", "1E-9", "-1.5e+07",
		"1e308", "-1e308", "1e-999999", strings.Repeat("9", 308),
		"true", "false", "null",
		` "" `, `"\"\\\/\b\f\n\r\t"`, `"\u00e9\uD83D\uDE00"`, "\"\u00e9\"",
		"[]", "[ ]", "[1, 2]", "{}", "[[[[]]]]", `[{"a":[{}]}]`,
	} {
		if err := strictjson.Check([]byte(text), maxDepth); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}

	for _, text := range []string{
		"1e309", "-1e309", "1e999999", strings.Repeat("9", 310), `[{"a":1e999999}]`,
		"01", "+1", "1.", ".5", "1e", "1e+", "-", "0x1", "NaN", "Infinity",
		"", " ", "True", "nul", "1 2", "//",
		"'a'", `"`, `"a`, `"\x"`, `"\`, `"\u12"`, `"\u12g4"`, "\"\n\"", "\"a\\n\n\"",
		"[1", "[1,]", "[,]", "[1 2]", "[[[[[]]]]]", `[[[[{}]]]]`,
	} {
		if err := strictjson.Check([]byte(text), maxDepth); !errors.Is(err, strictjson.ErrInvalid) {
			t.Errorf("%q: got %v, want ErrInvalid", text, err)
		}
	}

	if err := strictjson.Check([]byte("1"), 0); err != nil {
		t.Errorf("scalar at depth 0: %v", err)
	}
}

func TestSplit(t *testing.T) {
	members, err := strictjson.Split([]byte(` {"a":{"b":1,"b":"\ud800"} , "a":1e999} `))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range members {
		got = append(got, m.Name+"="+string(m.Value))
	}
	if want := []string{`a={"b":1,"b":"\ud800"}`, "a=1e999"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, text := range []string{"", "[]", "{", `{"a"}`, `{"a":1`, `{"a":1,}`, "{} {}", "{}x"} {
		if members, err := strictjson.Split([]byte(text)); !errors.Is(err, strictjson.ErrInvalid) || members != nil {
			t.Errorf("Split(%q) = %v, %v; want ErrInvalid", text, members, err)
		}
	}
}

func TestDecode(t *testing.T) {
	const (
		typeNone = iota
		typeString
		typeList // of strings
		typeNumber
	)

	for value, want := range map[string]int{
		`"a\u0062"`:     typeString,
		`"1"`:           typeString,
		`[ "a" , "b" ]`: typeList,
		`["a",1]`:       typeNone,
		`1e308`:         typeNumber,
		`null`:          typeNone,
		`{"a":"b"}`:     typeNone,
	} {
		m := strictjson.Member{Name: "n", Value: json.RawMessage(value)}
		if got := m.Decode(new(string)); got != (want == typeString) {
			t.Errorf("decoding %s into a string returned %t", value, got)
		}
		if got := m.Decode(new([]string)); got != (want == typeList) {
			t.Errorf("decoding %s into a list of strings returned %t", value, got)
		}
		if got := m.Decode(new(float64)); got != (want == typeNumber) {
			t.Errorf("decoding %s into a number returned %t", value, got)
		}
	}
}

func TestWithoutNulls(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":null,"b":"null","c":[null],"d": null ,"e":0}`: "b c e",
		`{"a":"","b":{}}`: "a b",
		`{"a":null}`:      "",
	} {
		members, err := strictjson.ParseObject([]byte(text), maxDepth)
		if err != nil {
			t.Fatal(err)
		}
		before := slices.Clone(members)
		var got []string
		for _, m := range strictjson.WithoutNulls(members) {
			got = append(got, m.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
		if !slices.EqualFunc(members, before, func(a, b strictjson.Member) bool { return a.Name == b.Name }) {
			t.Errorf("%s: input was modified: %v", text, members)
		}
	}
}

// ParseObject must accept exactly the objects that Check accepts, and must return the same
// members as encoding/json.
func FuzzParseObject(f *testing.F) {
	for _, seed := range []string{
		`{}`, `{"a":1,"a":2}`, `{"a":"\ud83d\ude00","b":["x",1e9,null,{"c":[]}]}`, `{"a":"\ud800"}`, "{\"a\":\"\xff\"}", ` { "\u0061" : -0.0 } `,
	} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		members, err := strictjson.ParseObject(data, maxDepth)
		isObject := bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{"))

		checkErr := strictjson.Check(data, maxDepth)
		if wantOK := isObject && checkErr == nil; (err == nil) != wantOK {
			t.Fatalf("ParseObject returned %v, but Check returned %v", err, checkErr)
		}
		if err != nil {
			return
		}

		var want map[string]json.RawMessage
		if err := json.Unmarshal(data, &want); err != nil {
			t.Fatalf("rejected by encoding/json: %v", err)
		}

		if len(want) != len(members) {
			t.Fatalf("got %d members, but encoding/json reads %d", len(members), len(want))
		}
		for _, m := range members {
			if !bytes.Equal(m.Value, want[m.Name]) {
				t.Fatalf("member %q is %s, but encoding/json reads %s", m.Name, m.Value, want[m.Name])
			}
		}
	})
}

// Encoded strings must round-trip through encoding/json. They must also stay on one line,
// because each audit record is a single line.
func FuzzAppendStrings(f *testing.F) {
	for _, s := range []string{"", "plain", `a"b\c`, "\x00\x1f\x7f\r\n", "é𝄞", "\xff\xfebad", "<&>\u2028"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		array := strictjson.AppendStrings(nil, []string{s, ""})
		var got []string
		if err := json.Unmarshal(array, &got); err != nil {
			t.Fatalf("%q: %v", array, err)
		}
		want := []string{string([]rune(s)), ""} // the conversion turns each invalid byte into U+FFFD
		if !slices.Equal(got, want) {
			t.Errorf("%q round-tripped as %q", want, got)
		}
		if bytes.ContainsAny(array, "\r\n\x00") {
			t.Errorf("%q contains a line break or NUL", array)
		}
	})
}

// Compacting must not change a value or lengthen it, because a limit counts the result.
func FuzzCompact(f *testing.F) {
	for _, seed := range []string{
		` { "b" : [ 1.50 , 12345678901234567890123 , -0 , 1E+2 ] , "\u0061" : null } `, `"\/\u003c\ud83d\ude00\u0022\u000a\u0000"`, "\"<\u2028\x7f\"", `"\ud800"`, `{"a":1,"a":2}`, `[1,`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		compact := strictjson.Compact(value)
		decode := func(text []byte) (v any) {
			decoder := json.NewDecoder(bytes.NewReader(text))
			decoder.UseNumber()
			_ = decoder.Decode(&v) // nil if text is invalid
			return v
		}
		sameVerdict := (strictjson.Check(compact, maxDepth) == nil) == (strictjson.Check(value, maxDepth) == nil)
		if len(compact) > len(value) {
			t.Errorf("%q became %q, which is longer", value, compact)
		}
		if !sameVerdict {
			t.Errorf("%q became %q, and only one of them is valid", value, compact)
		}
		expect.Equal(t, "decoded value", decode(compact), decode(value))
	})
}
