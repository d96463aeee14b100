package trace_test

import (
	"strings"
	"testing"

	"signet/auditor/trace"
	"signet/testutil/expect"
)

func TestFind(t *testing.T) {
	const jti = "xF3kq0c1TtqdM5aDkRzAKA"
	unsupportedToken := newToken("ES256K", "jti-2", "")

	for text, want := range map[string]string{
		"first " + unsupportedToken + " then " + newToken("ES256", "jti-1", "sid-1"): "jti-1",
		jti:                     jti,
		"\"" + jti + "\",\n":    jti,
		"`" + jti + "`":         jti,
		`{"jti":"` + jti + `"}`: jti,
		"jti=" + jti + ".":      jti,
	} {
		t.Run(text, func(t *testing.T) {
			got, err := trace.Find(text)
			if err != nil {
				t.Fatal(err)
			}

			if len(got) != 1 {
				t.Fatalf("got %d tokens, want 1", len(got))
			}
			expect.Equal(t, "tokens[0].JTI", got[0].JTI, want)
		})
	}

	for text, want := range map[string]string{"eyJ.a.b": "malformed token", "Bearer " + unsupportedToken: "does not sign with"} {
		if _, err := trace.Find(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Find(%q) error = %v, want an error containing %s", text, err, want)
		}
	}
}
