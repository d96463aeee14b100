package trace_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/auditor/logscan"
	"signet/auditor/trace"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// The token was issued at noon, but its signature is not in the audit log. The report must
// list the requests that could have made it possible to sign without leaving a log entry. A
// request made after noon is listed only if it enabled an audit device.
func TestBypasses(t *testing.T) {
	beforeToken, afterToken := noon.Add(-time.Minute), noon.Add(time.Hour)

	for name, c := range map[string]struct {
		operation, path string
		at              time.Time
		want            string // empty if no bypass is expected
	}{
		"key exported":         {"read", "transit/export/signing-key/signet-es256", beforeToken, "exported from Vault"},
		"key backed up":        {"read", "transit/backup/signet-es256", beforeToken, "all versions of a key"},
		"key restored":         {"update", "transit/restore/signet-es256", beforeToken, "was restored"},
		"raw storage read":     {"read", "sys/raw/logical/x", beforeToken, "raw storage was read"},
		"device disabled":      {"delete", "sys/audit/file", beforeToken, "an audit device was disabled"},
		"device re-enabled":    {"update", "sys/audit/file", afterToken, "an audit device was enabled"},
		"key exported later":   {"read", "transit/export/signing-key/signet-es256", afterToken, ""},
		"public key exported":  {"read", "transit/export/public-key/signet-es256", beforeToken, ""},
		"mounts read":          {"read", "sys/mounts", beforeToken, ""},
		"audit hash requested": {"update", "sys/audit-hash/file", beforeToken, ""},
	} {
		t.Run(name, func(t *testing.T) {
			// Log unrelated signatures before and after noon, so that the log covers that time.
			f := newFixture(t, true)
			f.sign(noon.Add(-time.Hour), batchWith("b3RoZXI=", "jti-2"))
			admin := vaultlogtest.Identity{Role: "admin", Address: "10.0.0.5"}
			if err := f.log.Request(vaultlogtest.Request{Time: c.at, Operation: c.operation, Path: c.path, Requester: admin}); err != nil {
				t.Fatal(err)
			}
			f.sign(noon.Add(2*time.Hour), batchWith("b3RoZXI=", "jti-3"))

			r := f.mustRun(newToken("ES256", "jti-1", ""))
			if r.Verdict != trace.NotFound {
				t.Errorf("got verdict %s, want not_found", r.Verdict)
			}
			if c.want == "" {
				if len(r.Bypasses) != 0 {
					t.Errorf("got %+v, want no bypass", r.Bypasses)
				}
				return
			}
			if len(r.Bypasses) != 1 {
				t.Fatalf("got %+v, want one bypass", r.Bypasses)
			}

			b := r.Bypasses[0]
			if !strings.Contains(b.Description, c.want) {
				t.Errorf("Description = %q, want it to contain %q", b.Description, c.want)
			}
			expect.Equal(t, "Name", b.Name(), admin.Role)
			expect.Equal(t, "RemoteAddress", b.RemoteAddress, admin.Address)
		})
	}
}

func TestSignatureCheck(t *testing.T) {
	signingKey, otherKey := newKey(t), newKey(t)
	// Sign the token with signingKey, but give it the kid of otherKey. This simulates a
	// token from otherKey whose signature has been replaced.
	kid, err := vaultkeys.Thumbprint(otherKey.Public())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: signingKey, KeyID: kid}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	signedJWS, err := signer.Sign([]byte(`{"jti":"jti-1"}`))
	if err != nil {
		t.Fatal(err)
	}
	compact, err := signedJWS.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	subject, err := trace.Parse(compact)
	if err != nil {
		t.Fatal(err)
	}

	// Run requires an audit log, even though its contents do not matter here.
	f := newFixture(t, true)
	f.sign(noon, batchWith("b3RoZXI=", "jti-2"))
	log := logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", f.logText.Bytes())}}

	for name, c := range map[string]struct {
		keys []jose.JSONWebKey // nil means that there is no key source
		want trace.CheckResult
	}{
		"signing key":                 {[]jose.JSONWebKey{{Key: signingKey.Public(), KeyID: kid}}, trace.SignatureValid},
		"wrong key with matching kid": {[]jose.JSONWebKey{{Key: otherKey.Public(), KeyID: kid}}, trace.SignatureInvalid},
		// Keys loaded from PEM files have no kid, so they are matched by thumbprint.
		"signing key from PEM":                        {[]jose.JSONWebKey{{Key: signingKey.Public()}}, trace.SignatureValid},
		"wrong key from PEM with matching thumbprint": {[]jose.JSONWebKey{{Key: otherKey.Public()}}, trace.SignatureInvalid},
		"unrelated key from PEM":                      {[]jose.JSONWebKey{{Key: newKey(t).Public()}}, trace.SignatureNotChecked},
		"different kid":                               {[]jose.JSONWebKey{{Key: otherKey.Public(), KeyID: "k2"}}, trace.SignatureNotChecked},
		"no keys":                                     {nil, trace.SignatureNotChecked},
	} {
		cfg := trace.Config{Log: log}
		if c.keys != nil {
			cfg.Keys = func(context.Context) ([]jose.JSONWebKey, string, error) { return c.keys, "keys.json", nil }
		}

		r, err := trace.Run(t.Context(), cfg, subject)
		if err != nil {
			t.Fatal(err)
		}
		if r.Check.Result != c.want || r.Check.Detail == "" {
			t.Errorf("%s: got %+v, want %s and a reason", name, r.Check, c.want)
		}
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
