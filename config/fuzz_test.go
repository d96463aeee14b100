package config

import (
	"errors"
	"path/filepath"
	"testing"

	"signet/internal/strictyaml"
	"signet/testutil"
)

// FuzzParse checks that Parse never panics and that every violation states a problem and a
// remedy. It also checks that every accepted configuration has an issuer, a ring, Vault
// credentials and a ttl that does not exceed max_ttl.
func FuzzParse(f *testing.F) {
	files, err := filepath.Glob("testdata/*/*.yaml")
	if err != nil || len(files) == 0 {
		f.Fatal("no seeds", err)
	}
	for _, file := range files {
		data := testutil.ReadFile(f, file)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Parse("signet.yaml", data)
		if err != nil {
			var verr *strictyaml.Error
			if !errors.As(err, &verr) || len(verr.Violations) == 0 {
				t.Fatalf("error without violations: %v", err)
			}
			for _, v := range verr.Violations {
				if v.Problem == "" || v.Remedy == "" || v.Line < 0 {
					t.Fatalf("incomplete violation: %+v", v)
				}
			}
			return
		}
		if c.Issuer == "" || len(c.Rings) == 0 || c.Vault.Auth.Method == "" {
			t.Fatalf("accepted a configuration without an issuer, ring or auth method: %+v", c)
		}
		if maxTTL := c.Rings[0].Policy.MaxTTL; c.Tokens.TTL > maxTTL {
			t.Fatalf("accepted ttl %s, which exceeds max_ttl %s", c.Tokens.TTL, maxTTL)
		}
	})
}
