package manual

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/vaultkeys/mackeys"
)

const (
	signingKey = "signet-es256"
	macKey     = "signet-refresh"
)

// An attacker holds stolen credentials of a deployment, and keeps all that it obtains with them.
// A test sets the credentials that were stolen, and calls act between the steps of a procedure.
type attacker struct {
	in *incident

	logins        map[string]vaultLogin // copies of Vault credentials, by role
	client        *harness.Client       // the login service's secret
	refreshTokens []string              // the newest token of each session

	vaultTokens  map[string][]string // by role
	accessTokens []string
	forgedTokens []string
}

// A vaultLogin is the body and the client certificate of a login request.
type vaultLogin struct {
	body         map[string]string
	certificates []tls.Certificate
}

// act uses each credential once.
func (a *attacker) act(t *testing.T) {
	t.Helper()
	for role, login := range a.logins {
		if token := a.in.logIn(t, login); token != "" {
			a.vaultTokens[role] = append(a.vaultTokens[role], token)
		}
	}
	if a.client != nil {
		a.useClientSecret(t)
	}
	a.refresh(t)
	a.forge(t)
}

// useClientSecret starts a session and requests a token. It reports whether the secret may
// still be valid.
func (a *attacker) useClientSecret(t *testing.T) bool {
	t.Helper()
	session := a.in.host.PostJSON(t, "/v1/tokens", *a.client, map[string]any{"subject": "user:admin", "refresh": true})
	if session.Status == http.StatusOK {
		a.accessTokens = append(a.accessTokens, session.String(t, "access_token"))
		a.refreshTokens = append(a.refreshTokens, session.String(t, "refresh_token"))
	}
	own := a.in.host.Post(t, "/oauth2/token", *a.client, url.Values{"grant_type": {"client_credentials"}})
	if own.Status == http.StatusOK {
		a.accessTokens = append(a.accessTokens, own.String(t, "access_token"))
	}
	return session.Status != http.StatusUnauthorized || own.Status != http.StatusUnauthorized
}

// refresh refreshes each session through the login service, whose secret is always the current
// one. It reports whether any session may still be alive.
func (a *attacker) refresh(t *testing.T) (alive bool) {
	t.Helper()
	for i, token := range a.refreshTokens {
		resp := a.in.host.Refresh(t, a.in.loginService, token)
		if resp.Status == http.StatusOK {
			a.refreshTokens[i] = resp.String(t, "refresh_token")
			a.accessTokens = append(a.accessTokens, resp.String(t, "access_token"))
		}
		alive = alive || resp.Status != http.StatusBadRequest
	}
	return alive
}

// forge has Vault sign a token for a client and a user whom no procedure revokes.
func (a *attacker) forge(t *testing.T) {
	t.Helper()
	if len(a.accessTokens) == 0 { // there is no header to copy
		return
	}
	model := a.accessTokens[len(a.accessTokens)-1]
	header, _, _ := harness.SplitToken(t, model)
	claims := harness.Claims(t, model)
	claims["client_id"], claims["sub"] = a.in.Demo.ID, "user:root"
	delete(claims, "sid")
	payload, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	input := header + "." + base64.RawURLEncoding.EncodeToString(payload)
	if signature := a.sign(t, input); signature != "" {
		a.forgedTokens = append(a.forgedTokens, input+"."+signature)
	}
}

// sign returns the signature of the newest key version, or "" if Vault denies it.
func (a *attacker) sign(t *testing.T, input string) string {
	t.Helper()
	digest := sha256.Sum256([]byte(input))
	data := a.request(t, "issuer", http.MethodPost, "transit/sign/"+signingKey, map[string]any{
		"input": digest[:], "key_version": strconv.Itoa(a.in.Vault.Latest(t, signingKey)),
		"marshaling_algorithm": "jws", "hash_algorithm": "sha2-256", "prehashed": "true",
	})
	signature, _ := data["signature"].(string) // vault:vN:SIGNATURE
	return signature[strings.LastIndex(signature, ":")+1:]
}

func (a *attacker) signs(t *testing.T) bool { t.Helper(); return a.sign(t, "") != "" }

func (a *attacker) derivesMACSecret(t *testing.T) bool {
	t.Helper()
	body := map[string]any{"input": []byte(mackeys.Label), "key_version": strconv.Itoa(a.in.Vault.Latest(t, macKey))}
	return a.request(t, "issuer", http.MethodPost, "transit/hmac/"+macKey, body) != nil
}

func (a *attacker) actsAsKeeper(t *testing.T) bool {
	t.Helper()
	return a.request(t, "keeper", http.MethodGet, "transit/keys/"+signingKey, nil) != nil
}

// request tries each of a role's Vault tokens. It returns the data of the first successful
// response, or nil if Vault denies them all.
func (a *attacker) request(t *testing.T, role, method, path string, body any) map[string]any {
	t.Helper()
	for _, token := range a.vaultTokens[role] {
		status, out := a.in.Vault.Do(t, token, method, path, body)
		if data, ok := out["data"].(map[string]any); ok && status == http.StatusOK {
			return data
		}
		if status != http.StatusForbidden {
			t.Fatalf("%s %s: got %d %v, want 200 or 403", method, path, status, out)
		}
	}
	return nil
}

// access acts, and then lists what still works.
func (a *attacker) access(t *testing.T) string {
	t.Helper()
	a.act(t)
	active := func(token string) bool { return a.in.host.Active(t, a.in.Demo, token) }
	var works []string
	for what, ok := range map[string]bool{
		"client secret":  a.client != nil && a.useClientSecret(t),
		"session":        a.refresh(t),
		"access token":   slices.ContainsFunc(a.accessTokens, active),
		"forged token":   slices.ContainsFunc(a.forgedTokens, active),
		"signing":        a.signs(t),
		"MAC secret":     a.derivesMACSecret(t),
		"key management": a.actsAsKeeper(t),
	} {
		if ok {
			works = append(works, what)
		}
	}
	slices.Sort(works)
	return strings.Join(works, ", ")
}

// wantAccess waits until the attacker has exactly the given access, because a replica takes
// a moment to notice a change.
func (a *attacker) wantAccess(t *testing.T, want string) {
	t.Helper()
	last := want
	defer func() {
		if last != want {
			t.Logf("the attacker's access: %q", last)
		}
	}()
	harness.Eventually(t, time.Minute, fmt.Sprintf("the attacker's access is %q", want), func() bool {
		last = a.access(t)
		return last == want
	})
}

// logIn returns a Vault token, or "" if Vault rejects the credentials.
func (in *incident) logIn(t *testing.T, login vaultLogin) string {
	t.Helper()
	body, err := json.Marshal(login.body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, cmp.Or(in.Vault.TLSAddr, in.Vault.Addr)+"/v1/auth/"+in.method+"/login", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testutil.ReadFile(t, in.tls.CA))
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: login.certificates}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	var result struct {
		Auth struct {
			Token string `json:"client_token"`
		} `json:"auth"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil {
		t.Fatal(err)
	}
	return result.Auth.Token
}
