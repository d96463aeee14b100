package audit_test

import (
	"crypto/sha256"
	"strings"
	"testing"

	"signet/audit"
)

func TestFindHead(t *testing.T) {
	const head = "signet-head-e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	hash := audit.Hash(sha256.Sum256(nil))
	if got := audit.FormatHead(hash); got != head {
		t.Errorf("got %s, want %s", got, head)
	}
	for name, c := range map[string]struct {
		text string
		want audit.Hash
	}{
		"as logged":        {`{"x-correlation-id":["` + head + `"]}`, hash},
		"a proxy appends":  {`["` + head + `, 42"]`, hash},
		"a proxy prepends": {`["42,` + head + `"]`, hash},
		"a proxy replaces": {text: `["` + strings.Repeat("4", 80) + `"]`},
		"cut off":          {text: head[:40]},
		"shortened":        {text: head[:40] + strings.Repeat(".", 40)},
	} {
		t.Run(name, func(t *testing.T) {
			if got := audit.FindHead([]byte(c.text)); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func FuzzFindHead(f *testing.F) {
	f.Add(audit.FormatHead(audit.Hash{0xab}))
	f.Fuzz(func(t *testing.T, text string) {
		h := audit.FindHead([]byte(text))
		if h != (audit.Hash{}) && !strings.Contains(strings.ToLower(text), audit.FormatHead(h)) {
			t.Errorf("found %s in %q", audit.FormatHead(h), text)
		}
	})
}
