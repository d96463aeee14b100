package auditing_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/testutil"
)

// spy is a proxy that captures the replicas' Vault tokens, as an attacker with root on
// their hosts could.
type spy struct {
	t     *testing.T
	token atomic.Value // the Vault token of the latest signing request
}

// stolenToken returns a running replica's Vault token.
func (s *spy) stolenToken() string { return s.token.Load().(string) } //nolint:forcetypeassert // only strings are stored

var vaultAddress = regexp.MustCompile(`(?m)^  address: (http://\S+)$`)

// editConfig rewrites a configuration so that the replica reaches Vault through the spy.
func (s *spy) editConfig(config string) string {
	return proxyVault(s.t, config, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/v1/transit/sign/") {
			s.token.Store(r.Header.Get("X-Vault-Token"))
		}
		forward.ServeHTTP(w, r)
	})
}

// publishInsiderKey rewrites a configuration so that Signet publishes a malicious insider's
// key as the key of a former issuer. The insider can then sign valid tokens without Vault.
func publishInsiderKey(t *testing.T, config string) string {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	point, err := private.PublicKey.Bytes() // 0x04 || x || y
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	jwks := fmt.Sprintf(`{"keys":[{"kty":"EC","crv":"P-256","alg":"ES256","use":"sig","kid":"rogue","x":%q,"y":%q}]}`, encode(point[1:33]), encode(point[33:]))
	former := fmt.Sprintf("keys: {former: {file: %s, until: %s}, ", testutil.TempFile(t, "former.json", jwks), time.Now().Add(time.Hour).Format(time.RFC3339))
	return strings.Replace(config, "keys: {", former, 1)
}
