package reconcile_test

import (
	"maps"
	"strings"
	"testing"

	"signet/admin/auditor/reconcile"
)

func TestParseAccepted(t *testing.T) {
	want := map[string]reconcile.Acceptance{"jti:a": {By: "Ann", Reason: "a drill"}, "b": {By: "Ann"}}
	for name, text := range map[string]string{
		"plain text":        "\ufeff# accepted by Ann\n\n  jti:a  # a drill\nb",
		"commas":            "# accepted by Ann,\r\njti:a,a drill\r\nb,\r\n",
		"semicolons":        "# accepted by Ann;;\r\njti:a;a drill;\r\nb;;\r\n",
		"tabs":              "# accepted by Ann\t\njti:a\ta drill\nb\t\n",
		"quotes":            "\"# accepted by Ann\",\"\"\r\n\"jti:a\",\"a drill\"\r\n\"b\",\"\"\r\n",
		"quotes and tabs":   "\"# accepted by Ann\"\n\"jti:a\"\t\"a drill\"\n\"b\"\n",
		"one quoted column": "# accepted by Ann\n\"jti:a, a drill\"\nb\n",
		"line break":        "# accepted by Ann\njti:a;\"a\r\ndrill\"\nb\n",
	} {
		if got := reconcile.ParseAccepted(text); !maps.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestParseAcceptedKeepsPunctuation(t *testing.T) {
	got := reconcile.ParseAccepted("a, the 5\" disk; see #7\n\"jti:b;#c\";\"said \"\"yes\"\"\"\nd,\"unclosed\ne\n")
	want := map[string]reconcile.Acceptance{
		"a": {Reason: `the 5" disk; see #7`}, "jti:b;#c": {Reason: `said "yes"`}, "d": {Reason: `"unclosed`}, "e": {},
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzParseAccepted(f *testing.F) {
	f.Add("# accepted by Ann\n\"a\";\"b\nc\"\nd # e")
	f.Fuzz(func(t *testing.T, text string) {
		for id := range reconcile.ParseAccepted(text) {
			// An empty ID would accept every finding that does not have an ID.
			if strings.TrimSpace(id) == "" || strings.HasPrefix(id, "#") {
				t.Errorf("got invalid ID %q", id)
			}
		}
	})
}
