package trace_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/audit"
	"signet/auditor/trace"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

func newES256Key(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// signWith replaces the signature of an ES256 token.
func signWith(t *testing.T, key *ecdsa.PrivateKey, token string) string {
	t.Helper()
	input := token[:strings.LastIndexByte(token, '.')]
	digest := sha256.Sum256([]byte(input))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	return input + "." + base64.RawURLEncoding.EncodeToString(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}

// withSignature gives an ES256 token a signature that the fixture's key source verifies.
func (f *fixture) withSignature(token string) string {
	key := newES256Key(f.t)
	f.keys = func(context.Context) ([]jose.JSONWebKey, string, error) {
		return []jose.JSONWebKey{{Key: key.Public()}}, "Vault", nil
	}
	return signWith(f.t, key, token)
}

func TestKeyFromRecords(t *testing.T) {
	genuine, planted := newES256Key(t), newES256Key(t)
	kid, err := vaultkeys.Thumbprint(genuine.Public())
	if err != nil {
		t.Fatal(err)
	}
	token := encodeJWS(fmt.Sprintf(`{"alg":"ES256","kid":%q}`, kid), `{"jti":"jti-1"}`)
	input := vaultInput(t, token, crypto.SHA256)
	type keys = []*ecdsa.PrivateKey

	for name, c := range map[string]struct {
		recorded keys
		signer   *ecdsa.PrivateKey
		unlogged bool // Vault did not sign the token
		verdict  trace.Verdict
		check    trace.CheckResult
	}{
		"genuine":                        {keys{genuine}, genuine, false, trace.Signed, trace.SignatureValid},
		"altered signature":              {keys{genuine}, planted, false, trace.NotGenuine, trace.SignatureInvalid},
		"records before 0.22.0":          {nil, genuine, false, trace.Inconclusive, trace.SignatureNotChecked},
		"substituted key":                {keys{planted}, planted, false, trace.Inconclusive, trace.SignatureNotChecked},
		"added key":                      {keys{planted, genuine, planted}, planted, false, trace.NotGenuine, trace.SignatureInvalid},
		"key that only the records have": {keys{genuine}, genuine, true, trace.NotFound, trace.SignatureNotChecked},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			jwks := audit.Record{Event: audit.EventJWKS, KIDs: []string{kid}, PublicKeys: []string{"not a key", "a2V5"}}
			for _, key := range c.recorded {
				jwks.AddPublicKey(key.Public())
			}
			f.addRecord(noon, jwks)
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: input})
			f.sign(noon, otherBatch())
			if !c.unlogged {
				f.sign(noon, batchWith(input, "jti-1"))
			}

			r := f.mustRun(signWith(t, c.signer, token))

			expect.Equal(t, "Verdict", r.Verdict, c.verdict)
			expect.Equal(t, "Check.Result", r.Check.Result, c.check)
		})
	}
}

// HS256 has no public key, so only the length of a signature can be checked.
func TestHS256NeedsNoKey(t *testing.T) {
	for length, want := range map[int]trace.Verdict{sha256.Size: trace.Signed, 3: trace.Inconclusive} {
		token := strings.TrimSuffix(encodeJWS(`{"alg":"HS256"}`, `{"jti":"jti-1"}`), "c2ln") + base64.RawURLEncoding.EncodeToString(make([]byte, length))
		f := newFixture(t, true)
		f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: vaultInput(t, token, 0)})
		f.sign(noon, batchWith(vaultInput(t, token, 0), "jti-1"))
		expect.Equal(t, fmt.Sprint("verdict for ", length, " bytes"), f.mustRun(token).Verdict, want)
	}
}
