package shellword_test

import (
	"os/exec"
	"testing"

	"signet/internal/shellword"
)

func TestQuote(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "/etc/signet/signet.yaml", "/Users/Ann Lee/signet.yaml", "it's", "$HOME `id` \"x\" \\", "a\nb", "*", "~", "ü", "#", "a;b",
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+shellword.Quote(text)).Output()
		if err != nil || string(out) != text {
			t.Errorf("%q round-tripped as %q, error %v", text, out, err)
		}
	}
	const path = "/etc/signet/signet.yaml"
	if got := shellword.Quote(path); got != path {
		t.Errorf("Quote(%s) = %s, want it unquoted", path, got)
	}
}
