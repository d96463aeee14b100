package config_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/config"
	"signet/internal/strictyaml"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// The certificates are valid for two hours, so renewal is due when a tenth of that time (12
// minutes) remains.
func TestCertificatesToRenew(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := pemtest.Pair(t, "a") // valid for two hours, starting an hour ago
	created := time.Now()

	for file, content := range map[string]string{"cert": cert, "key": key, "signet.yaml": `issuer: https://tokens.example.com
rings: [{name: a}]
listen: {tls: {cert: cert, key: key}}
vault: {address: "https://vault.example.com", auth: {method: cert, cert: cert, key: key}}
redis: {tls: {}}
`} {
		testutil.WriteFile(t, filepath.Join(dir, file), content)
	}

	c, err := config.Load(filepath.Join(dir, "signet.yaml"))
	if err != nil {
		t.Fatal(err)
	}

	for name, test := range map[string]struct {
		after time.Duration // from now
		want  string        // substring of the warning, if any
	}{
		"not yet valid":         {after: -2 * time.Hour, want: "is not valid before"},
		"not yet valid, remedy": {after: -2 * time.Hour, want: "Z; check this host's clock"},
		"30 minutes left":       {after: 30 * time.Minute},
		"10 minutes left":       {after: 50 * time.Minute, want: "expires at"},
		"expired":               {after: 2 * time.Hour, want: "expired at"},
	} {
		found := c.Certificates().ToRenew(created.Add(test.after))
		if test.want == "" {
			if len(found) > 0 {
				t.Errorf("%s: unexpected warnings: %v", name, found)
			}
			continue
		}

		got := locations(t, strictyaml.NewError("signet.yaml", found))
		if want := []string{"listen.tls.cert:3", "vault.auth.cert:4"}; !slices.Equal(got, want) {
			t.Errorf("%s: got violations at %v, want %v", name, got, want)
			continue
		}
		if !strings.Contains(found[0].Text(), test.want) {
			t.Errorf("%s: got %q, want %q", name, found[0].Text(), test.want)
		}
	}
}
