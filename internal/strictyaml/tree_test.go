package strictyaml_test

import (
	"testing"

	"signet/internal/strictyaml"
	"signet/testutil/expect"
)

// asJSON returns the mapping under the key m, or "" if the document is invalid.
func asJSON(text string) string {
	doc := strictyaml.Parse([]byte(text))
	if json := doc.Root().Map("m").JSON(); len(doc.Violations()) == 0 {
		return json
	}
	return ""
}

func TestColonInListInsideBraces(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"[orders:read]":                  `["orders:read"]`,
		"[orders:*, user:*:admin, a:*]":  `["orders:*","user:*:admin","a:*"]`,
		"[ a:b:c ,d:1,e]":                `["a:b:c","d:1","e"]`,
		"[https://api.example.com:8443]": `["https://api.example.com:8443"]`,
		"[127.0.0.1:6379, 1:2, true:no]": `["127.0.0.1:6379","1:2","true:no"]`,
		"[user:Jo Müller]":               `["user:Jo Müller"]`,
		"[\n  a:b, # c\n  d:e # f\n  ]":  `["a:b","d:e"]`,
		"[[a:b], {c: [d:e]}]":            `[["a:b"],{"c":["d:e"]}]`,
		"[a: b]":                         `[{"a":"b"}]`,
		`["a":b]`:                        `[{"a":"b"}]`,
		"[{https://a/b: c}]":             `[{"https://a/b":"c"}]`,
	} {
		if got, want := asJSON("m: {list: "+list+", z: 1}"), `{"list":`+want+`,"z":1}`; got != want {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}

	root := strictyaml.Parse([]byte("m: {list: [a:b,\n  c:*]}")).Root().Map("m")
	items := root.Strings("list")
	if len(items) != 2 {
		t.Fatalf("got %d items, want 2: %+v", len(items), items)
	}
	expect.Equal(t, "line of the second item", items[1].At.Line, 2)
}

func TestSurrogatePairsInJSON(t *testing.T) {
	t.Parallel()
	expect.Equal(t, "JSON", asJSON(`{"m": {"a": "\ud83d\ude00 \\ud83d\\ude00"}}`), `{"a":"😀 \\ud83d\\ude00"}`)
}

func TestAliasForMapping(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"m:\n  a: &x\n    k: v\n  b: *x\n":    `{"a":{"k":"v"},"b":{"k":"v"}}`,
		"m: {a: [&x {k: v}, *x]}":             `{"a":[{"k":"v"},{"k":"v"}]}`,
		"m: {a: &x {}, b: &y {k: *x}, c: *y}": `{"a":{},"b":{"k":{}},"c":{"k":{}}}`,
		"m: &x {a: *x}":                       "",
		"m: {a: &x {k: v}, b: {<<: *x}}":      "",
		"m: {a: &x {k: v}, b: {*x : v}}":      "",
	} {
		t.Run(text, func(t *testing.T) { expect.Equal(t, "value", asJSON(text), want) })
	}
}

func TestVariableIsNotResolvedThroughAlias(t *testing.T) {
	t.Parallel()
	root := strictyaml.Parse([]byte("a: &x {one: {env: A}, list: [{env: A}]}\nb: *x\n")).Root()

	for _, key := range []string{"one", "list"} {
		root.Map("a").ResolveEnv(key, func(strictyaml.Position, string) string { return "set" })
	}

	expect.Equal(t, "anchor", root.Map("a").JSON(), `{"list":["set"],"one":"set"}`)
	expect.Equal(t, "alias", root.Map("b").JSON(), `{"list":[{"env":"A"}],"one":{"env":"A"}}`)
}
