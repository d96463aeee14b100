package stored_test

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"signet/audit"
	"signet/testutil"
)

// addHeads adds to a recorded host's Vault log the heads that a real Vault would have logged. The
// generator of the recordings up to 0.21.0 left them out.
func addHeads(t *testing.T, dir string) {
	t.Helper()
	glob := func(pattern string) []string {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		must(t, err)
		return paths
	}

	var replacements []string
	for _, path := range glob("signet.2*") {
		var intent string
		for line := range strings.Lines(string(testutil.ReadFile(t, path))) {
			var r audit.Record
			if decode(t, []byte(line), &r); r.Event == audit.EventBatch {
				id := fmt.Sprintf(`"id":%q`, r.RequestID)
				head := audit.FormatHead(sha256.Sum256([]byte(intent)))
				replacements = append(replacements, id, fmt.Sprintf(`"headers":{"x-correlation-id":[%q]},%s`, head, id))
			}
			intent = strings.TrimSuffix(line, "\n")
		}
	}

	for _, path := range glob("vault.2*") {
		if log := string(testutil.ReadFile(t, path)); !strings.Contains(log, "x-correlation-id") {
			testutil.WriteFile(t, path, strings.NewReplacer(replacements...).Replace(log))
		}
	}
}
