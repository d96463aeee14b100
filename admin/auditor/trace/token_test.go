package trace_test

import (
	"strings"
	"testing"

	"signet/admin/auditor/trace"
)

func TestFind(t *testing.T) {
	const jti = "xF3kq0c1TtqdM5aDkRzAKA"
	foreign := token("ES256K", "jti-2", "")
	for text, want := range map[string]string{
		"first " + foreign + " then " + token("ES256", "jti-1", "sid-1"): "jti-1",
		jti:                     jti,
		"\"" + jti + "\",\n":    jti,
		"`" + jti + "`":         jti,
		`{"jti":"` + jti + `"}`: jti,
		"jti=" + jti + ".":      jti,
	} {
		got, err := trace.Find(text)
		if err != nil || len(got) != 1 || got[0].JTI != want {
			t.Errorf("%q: %+v, want %s, %v", text, got, want, err)
		}
	}
	for text, want := range map[string]string{"eyJ.a.b": "is none", "Bearer " + foreign: "none that Signet signs with"} {
		if _, err := trace.Find(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
