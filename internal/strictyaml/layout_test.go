package strictyaml_test

import (
	"slices"
	"strings"
	"testing"

	"signet/internal/strictyaml"
)

var layoutCases = map[string][]string{ // the text, and the items of its list
	"%YAML 1.1\n---\n? l\n: [a: b, ! 'c']\n...\n": {"a: b", "! 'c'"},
	"l: []\n":                                 nil,
	"l: [a, 'b''c', \"d\\\"\\u0026\" ,e f,]":  {"a", "'b''c'", `"d\"\u0026"`, "e f"},
	"\ufeff# é\r\nl: # [x]\r\n- é # y\r\n- b": {"é", "b"},
	"---\nl:\n-\n  # x\n  a: 1\n  b:\n- c\n":  {"a: 1\n  b:", "c"},
	"l:\n- | # x\n  # text\n  y\n\n- a\n  b":  {"| # x\n  # text\n  y", "a\n  b"},
	"k: &k [x]\nl: &l\n- &a a\n- *a\n- *k\n":  {"&a a", "*a", "*k"},
	"{l: [{a: [b:c]}, [d:e]\t, # x\n f]}":     {"{a: [b:c]}", "[d:e]", "f"},
	"k: !!str a#b\nl:\n- - a\n  - b\n- 0x1F":  {"- a\n  - b", "0x1F"},
}

func TestLayoutLocatesItems(t *testing.T) {
	t.Parallel()
	for text, want := range layoutCases {
		l := strictyaml.Cache{}.ParseLayout(text)
		list, ok := l.List(l.Root(), "l")
		var got []string
		for _, item := range list.Items {
			got = append(got, text[item.Start:item.End])
		}
		if !ok || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %t, want %q", text, got, ok, want)
		}
	}
}

func TestLayoutLocatesComments(t *testing.T) {
	t.Parallel()
	const text = "# 1\r\na: '# no' # 2\r\nb: | # 3\r\n  # no\r\nc: x#no\r\nd: [ # 4\r\n]\r\n# 5"
	var got []string
	for _, c := range (strictyaml.Cache{}).ParseLayout(text).Comments {
		got = append(got, text[c.Start:c.End])
	}
	if want := []string{"# 1", "# 2", "# 3", "# 4", "# 5"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLayoutHasNoList(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "l: [", "k: []", "l: a", "l: null", "k: &k [a]\nl: *k"} {
		l := strictyaml.Cache{}.ParseLayout(text)
		if list, ok := l.List(l.Root(), "l"); ok {
			t.Errorf("%q: got %+v, want no list", text, list)
		}
	}
}

// Callers slice the text by these offsets, so they must be in order.
func FuzzLayout(f *testing.F) {
	for text := range layoutCases {
		f.Add(text)
	}
	f.Add("l: [&a ! '2026-01-31 15:04Z', *a, {at: !!timestamp 2026-01-31}]")
	f.Fuzz(func(t *testing.T, text string) {
		l := strictyaml.Cache{}.ParseLayout(text)
		list, _ := l.List(l.Root(), "l")
		offsets := []int{list.Key.Start, list.Key.End, list.ColonEnd}
		for _, item := range list.Items {
			if item.Dash >= 0 {
				offsets = append(offsets, item.Dash)
			}
			offsets = append(offsets, item.Start, item.End)
		}
		if offsets = append(offsets, list.Value.End, len(text)); !slices.IsSorted(offsets) {
			t.Errorf("%q: offsets are out of order: %+v", text, list)
		}
		for _, c := range l.Comments {
			if !strings.HasPrefix(text[c.Start:c.End], "#") {
				t.Errorf("%q: %+v is not a comment", text, c)
			}
		}
	})
}

// An edit at the key's position would change the anchor's mapping too.
func TestKeyOfAliasIsNotLocated(t *testing.T) {
	t.Parallel()
	l := strictyaml.Cache(nil).ParseLayout("a: &x {k: v}\nb: *x\n")
	for key, want := range map[string]bool{"a": true, "b": false} {
		if _, got := l.Setting(l.Root().Map(key), "k"); got != want {
			t.Errorf("%s: got located = %t, want %t", key, got, want)
		}
	}
}
