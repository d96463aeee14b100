package httpapi_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"testing"
	"unicode/utf8"

	"signet/httpapi"
	"signet/testutil/expect"
)

func FuzzParseForm(f *testing.F) {
	for _, seed := range []string{
		"", "grant_type=client_credentials&scope=a+b", "audience=a&audience=b&resource=", "a=%ff",
		"token=a&token=b", "%74oken=a&token=b", "a=b;c=d", "=&&=", "token=%00", "%zz",
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, body string) {
		values, err := httpapi.ParseForm(body)
		if err != nil {
			return
		}

		for name, list := range values {
			isInvalid := func(value string) bool { return value == "" || !utf8.ValidString(value) }
			if len(list) == 0 || slices.ContainsFunc(list, isInvalid) {
				t.Fatalf("parameter %q has invalid values %q", name, list)
			}

			mustBeUnique := slices.Contains([]string{"token", "client_secret", "grant_type", "scope"}, name)
			if mustBeUnique && len(list) != 1 {
				t.Fatalf("%s occurs %d times", name, len(list))
			}
		}

		reparsed, err := httpapi.ParseForm(url.Values(values).Encode())
		if err != nil || len(reparsed) != len(values) {
			t.Fatalf("round trip of %q gave %q, %v", values, reparsed, err)
		}
		for name, list := range values {
			if !slices.Equal(reparsed[name], list) {
				t.Fatalf("round trip of %q gave %q", list, reparsed[name])
			}
		}
	})
}

func FuzzParseBasic(f *testing.F) {
	for _, seed := range []string{
		"Basic b3JkZXJzOnNlY3JldA==", "basic  OjpB", "Basic", "Basic aWQ6", "Bearer x", "Basic b3JkZXJzOnNlY3JldB==", "Basic b3Jk\nZXJz",
		"Basic " + base64.StdEncoding.EncodeToString([]byte("a%3Ab:c%20d+e")),
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, header string) {
		id, secret, ok := httpapi.ParseBasic(header)
		if !ok {
			// ParseBasic may still return an ID, because a client with a certificate sends
			// no secret.
			if secret != "" {
				t.Fatalf("got secret %q from a rejected header", secret)
			}
			return
		}
		if id == "" || secret == "" {
			t.Fatalf("%q: got ID %q and secret %q, want both non-empty", header, id, secret)
		}

		gotID, gotSecret, ok := httpapi.ParseBasic(basicAuth(id, secret))
		if !ok {
			t.Fatalf("the round trip of %q, %q was rejected", id, secret)
		}

		expect.Equal(t, "ID after a round trip", gotID, id)
		expect.Equal(t, "secret after a round trip", gotSecret, secret)
	})
}

// ParseItem must agree with encoding/json. Otherwise, a proxy could interpret a request
// differently.
func FuzzParseItem(f *testing.F) {
	for _, seed := range []string{
		goodJSON, `{"subject":"a","audience":["b"],"scope":"c","claims":{"d":{}},"ttl":"5m","ring":"e","refresh":true,"label":"f"}`,
		`{"Subject":"a"}`, `{"subject":"a","claims":{"x":1,"x":2}}`, `{"subject":"\ud800"}`, `{"ttl":"-5m"}`, `{"audience":[null]}`, "{\"subject\":\"\xff\"}",
		`{"subject":"a","claims":[],"audience":{},"ttl":null}`, `{"label":"\ud800"}`, `{"scope":"\ud83d\ude00"}`, `{"claims":{"a":[{"b":1,"b":2}]}}`, `{"claims":{"a":{"\udc00":1}}}`,
	} {
		f.Add(seed)
	}

	type comparedFields struct {
		Subject string
		Refresh bool
		Scope   string
		Ring    string
		Claims  int // number of custom claims
	}

	f.Fuzz(func(t *testing.T, text string) {
		r, err := httpapi.ParseItem([]byte(text))
		if err != nil {
			return
		}

		if r.TTL < 0 {
			t.Errorf("%q: got negative TTL %v", text, r.TTL)
		}
		for _, s := range []string{text, r.Subject, r.Label} {
			if !utf8.ValidString(s) {
				t.Errorf("%q: accepted invalid UTF-8 in %+v", text, r)
			}
		}

		var stdlibResult struct {
			Subject string `json:"subject"`
			Refresh bool   `json:"refresh"`
			Scope   string `json:"scope"`
			Ring    string `json:"ring"`
			Claims  any    `json:"claims"` // may be [], which is how PHP encodes an empty object
		}

		if err := json.Unmarshal([]byte(text), &stdlibResult); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		got := comparedFields{Subject: r.Subject, Refresh: r.Refresh, Scope: r.Scope, Ring: r.Ring, Claims: len(r.Claims)}

		claims, _ := stdlibResult.Claims.(map[string]any)
		want := comparedFields{Subject: stdlibResult.Subject, Refresh: stdlibResult.Refresh, Scope: stdlibResult.Scope, Ring: stdlibResult.Ring, Claims: len(claims)}
		if got != want {
			t.Errorf("%q: got %+v, want %+v (from encoding/json)", text, got, want)
		}
	})
}

func FuzzParseBatch(f *testing.F) {
	for _, seed := range []string{
		goodJSON, batchOf(goodJSON), batchOf(goodJSON, "null", `"]}"`, "[[]]", ` {"a":1,"a":2} `), ` { "tokens" : [ 1 , 2 ] } `,
		`{"tokens":[]}`, `{"tokens":[1],"tokens":[2]}`, `{"\u0074okens":[1]}`, `{"tokens":[1],"subject":"a"}`, `[1]`,
		`{"tokens":[1]}x`, `{"tokens":{"tokens":[1]}}`, `{"tokens":[1],"subject":null}`, `{"tokens":null,"subject":"a"}`, "{\"tokens\":[\"\xff\"]}", `{"tokens":["\ud800"]}`,
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		items, err := httpapi.ParseBatch([]byte(text))
		if err != nil && items != nil {
			t.Fatalf("%q: got both items %q and error %v", text, items, err)
		}

		if items == nil {
			return
		}
		if len(items) < 1 || len(items) > 1000 {
			t.Fatalf("%q: got %d items, want 1 to 1000", text, len(items))
		}

		var stdlibResult map[string][]json.RawMessage
		if err := json.Unmarshal([]byte(text), &stdlibResult); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		maps.DeleteFunc(stdlibResult, func(_ string, value []json.RawMessage) bool { return value == nil }) // null is treated as absent

		isSame := func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }
		if len(stdlibResult) != 1 || !slices.EqualFunc(items, stdlibResult["tokens"], isSame) {
			t.Fatalf("%q: got items %q, want %q (from encoding/json)", text, items, stdlibResult)
		}
		if r, err := httpapi.ParseItem([]byte(text)); err == nil {
			t.Fatalf("%q also parses as a single request: %+v", text, r)
		}
	})
}

func FuzzSanitizeDescription(f *testing.F) {
	f.Add("a \"b\" \\ \n é \xff")
	f.Fuzz(func(t *testing.T, text string) {
		for _, r := range httpapi.SanitizeDescription(text) {
			if r < 0x20 || r > 0x7e || r == '"' || r == '\\' {
				t.Fatalf("SanitizeDescription(%q) = %q, which contains forbidden characters", text, httpapi.SanitizeDescription(text))
			}
		}
	})
}
