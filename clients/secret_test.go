package clients_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/clients"
)

// An operator might append the entire output of `signet client new`, including the
// plaintext secret, to the file. The error must give the line number but not the secret.
func TestPlaintextSecretInFile(t *testing.T) {
	t.Parallel()
	secret, _ := clients.NewSecret()
	for name, c := range map[string]struct {
		before, after string
		line          int
	}{
		"entire output":              {before: "clients:\n  - id: a\nClient secret (shown only once):\n\n  ", after: "\n\n  - id: b\n", line: 5},
		"entire output, CRLF":        {before: "clients:\r\n  - id: a\r\nClient secret (shown only once):\r\n\r\n  ", after: "\r\n\r\n  - id: b\r\n", line: 5},
		"on the first line":          {after: "\nclients: []\n", line: 1},
		"before several empty lines": {before: "clients:\n  - id: a\n", after: "\n\n\n\n  - id: b\n", line: 3},
		"after several empty lines":  {before: "clients:\n  - id: a\n\n\n\n", after: "\n  - id: b\n", line: 6},
		"at the end of the file":     {before: "clients: []\n", after: "", line: 2},
	} {
		_, err := openStrict(newConfig(t, c.before+secret+c.after))
		want := fmt.Sprintf(":%d: found a plaintext client secret", c.line)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error containing %q", name, err, want)
		}
		if strings.Contains(fmt.Sprint(err), secret) {
			t.Errorf("%s: the error leaks the secret: %v", name, err)
		}
	}
}
