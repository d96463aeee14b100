package auditing_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/keywrap"
	"signet/vaultkeys/mackeys"
)

// Loopback source addresses for [newInsider].
const (
	insiderAddress = "127.0.0.66" // used by no replica
	replicaAddress = "127.0.0.1"  // for an insider on a replica's host
)

// otherLoopbacks names the feature of Linux that insiderAddress needs.
const otherLoopbacks = "loopback addresses other than 127.0.0.1"

// An insider is an attacker who administers Vault and the hosts, and who can write issuance
// records.
type insider struct {
	stack      *harness.Stack
	client     *http.Client
	records    []string // paths of the files that hold forged records
	spy        *spy
	savedToken string // a Vault token saved for use in nextDayAttacks
}

// An attack is one action by an insider. Its act function returns the ID or path of the
// request that must be reported as a finding. It returns "" if the attack should produce
// only a note in the summary.
type attack struct {
	act      func(t *testing.T, i *insider) (request string)
	wantKind string // expected finding kind
	wantNote string // expected substring of a note
	// repeats is the number of findings beyond the first. It matters only to tests that
	// allow no other findings; see wantOnlyMisuses.
	repeats int
}

// runAttacks runs the attacks in alphabetical order. It returns the names of the attacks
// that must produce a finding, keyed by request ID or path.
func (i *insider) runAttacks(t *testing.T, attacks map[string]attack) (attackByRequest map[string]string) {
	t.Helper()
	attackByRequest = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(attacks)) {
		if request := attacks[name].act(t, i); request != "" {
			attackByRequest[request] = name
		}
	}
	return attackByRequest
}

// wantAttacksReported asserts that each attack is reported with its principal, address and
// time, and that only the insider is implicated. attackByRequest is the result of
// runAttacks.
func wantAttacksReported(t *testing.T, got *reconcileOutput, attacks map[string]attack, attackByRequest map[string]string) {
	t.Helper()
	kindsByAttack := map[string][]string{} // finding kinds, keyed by attack name
	for _, f := range got.Findings {
		if f.Kind == "not_judged" {
			continue // implicates no one
		}

		// A finding about Vault's state, as opposed to an event, has no path, record or
		// principal.
		if stateFinding := f.Path == "" && f.Record == ""; stateFinding {
			kindsByAttack[attackByRequest[f.RequestID]] = append(kindsByAttack[attackByRequest[f.RequestID]], f.Kind)
			continue
		}

		// A mount_changed finding may have a replica's address, because the plugin that the
		// insider installs (see replaceEngine) also serves the replicas' requests.
		engineSwap := f.Kind == "mount_changed"
		if f.Principal.RemoteAddress != insiderAddress && !engineSwap {
			t.Errorf("finding implicates someone else: %+v", f)
		}

		needsLogin := f.Path != generateRootPath || harness.OpenBao
		hasPrincipal := f.Principal.DisplayName+f.Principal.Accessor != "" // wrapping tokens have no display name
		if f.Time.IsZero() || needsLogin && !hasPrincipal {
			t.Errorf("finding lacks the time or principal: %+v", f)
		}

		for _, id := range append(f.Requests, f.RequestID, f.Path) {
			if name := cmp.Or(attackByRequest[id], attackByRequest[strings.ToLower(id)]); name != "" {
				kindsByAttack[name] = append(kindsByAttack[name], f.Kind)
			}
		}
	}

	notes := fmt.Sprint(got.Summary["notes"])
	for name, a := range attacks {
		switch {
		case a.wantNote != "" && !strings.Contains(notes, a.wantNote):
			t.Errorf("%s: no note contains %q: %s", name, a.wantNote, notes)
		case a.wantKind != "" && !slices.Contains(kindsByAttack[name], a.wantKind):
			t.Errorf("%s: got findings %q, want %s", name, kindsByAttack[name], a.wantKind)
		}
	}
}

// newInsider returns an insider who connects from the given local address.
func newInsider(stack *harness.Stack, address string) *insider {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	return &insider{stack: stack, client: &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}, Timeout: keywrap.RSATimeout}}
}

// vaultLogin is the auth block of a Vault response.
type vaultLogin struct {
	ClientToken string `json:"client_token"`
	EntityID    string `json:"entity_id"`
}

type vaultResponse struct {
	RequestID string         `json:"request_id"`
	Data      map[string]any `json:"data"`
	Auth      vaultLogin     `json:"auth"`
	Nonce     string         `json:"nonce"`
	WrapInfo  struct {
		Token string `json:"token"`
	} `json:"wrap_info"`
}

// do sends a request to Vault from the insider's address. The header arguments alternate
// between names and values.
func (i *insider) do(t *testing.T, token, method, path string, body any, header ...string) (resp vaultResponse) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	payload := i.send(t, token, method, path, text, header...)
	if len(payload) == 0 {
		return resp
	}
	if err := json.Unmarshal(payload, &resp); err != nil {
		t.Fatalf("%s %s: %v: %s", method, path, err, payload)
	}
	return resp
}

// send is like do, but takes and returns raw bodies.
func (i *insider) send(t *testing.T, token, method, path string, body []byte, header ...string) (payload []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, i.stack.Vault.Addr+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-Vault-Token", token)
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := i.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // the body was only read
	payload, err = io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if response.StatusCode/100 != 2 {
		t.Fatalf("%s %s: status %d: %s", method, path, response.StatusCode, payload)
	}
	return payload
}

// postAsRoot writes to a path with Vault's root token.
func (i *insider) postAsRoot(t *testing.T, path string, body map[string]any) vaultResponse {
	t.Helper()
	return i.do(t, i.stack.Vault.RootToken, http.MethodPost, path, body)
}

// post returns the act function of an attack that consists of one write with Vault's root
// token. A response without a body has no request ID, so the path stands in for it.
func post(path string, body map[string]any) func(*testing.T, *insider) string {
	return func(t *testing.T, i *insider) string {
		t.Helper()
		return cmp.Or(i.postAsRoot(t, path, body).RequestID, path)
	}
}

// backUpNewKey creates a key and returns a plaintext backup of it.
func (i *insider) backUpNewKey(t *testing.T, name string) (backup any) {
	t.Helper()
	i.postAsRoot(t, "transit/keys/"+name, map[string]any{"type": "ecdsa-p256", "exportable": true, "allow_plaintext_backup": true})
	return i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/backup/"+name, nil).Data["backup"]
}

// sign asks Vault to sign forgedInput(text) and returns the request ID.
func (i *insider) sign(t *testing.T, token, text string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodPost, "transit/sign/"+signingRing, signRequest(1, signItem{Input: forgedInput(text), Reference: text})).RequestID
}

// derive derives the refresh token secret as a replica would, and returns the request ID.
func (i *insider) derive(t *testing.T, token string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodPost, "transit/hmac/"+macKey, map[string]any{"input": base64.StdEncoding.EncodeToString([]byte(mackeys.Label)), "key_version": "1"}).RequestID
}

// lookupSelf calls lookup-self with token and returns the request ID.
func (i *insider) lookupSelf(t *testing.T, token string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodGet, "auth/token/lookup-self", nil).RequestID
}

// readCredential reads one of the files that hold the replicas' Vault credentials.
func (i *insider) readCredential(t *testing.T, name string) string {
	t.Helper()
	return readCredential(t, i.stack.CredentialsDir, name)
}

// logInLater is like logIn, but first waits for the next second. Logins that use the same
// SecretID can be distinguished in Vault's audit log only by their timestamps, which have
// one-second resolution, so a login in the same second as a replica's would pass for it.
func (i *insider) logInLater(t *testing.T) (token string) {
	t.Helper()
	waitDuration(t, time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	return i.logIn(t)
}

// logIn logs in with the replicas' credentials and returns the Vault token.
func (i *insider) logIn(t *testing.T) (token string) {
	t.Helper()
	return i.logInFrom(t, i.stack.CredentialsDir)
}

// logInFrom logs in with the credentials stored in dir.
func (i *insider) logInFrom(t *testing.T, dir string) (token string) {
	t.Helper()
	return i.logInWith(t, "approle", readCredential(t, dir, "role_id"), readCredential(t, dir, "secret_id")).ClientToken
}

func (i *insider) logInWith(t *testing.T, mount, roleID, secretID string) vaultLogin {
	t.Helper()
	return i.do(t, "", http.MethodPost, "auth/"+mount+"/login", map[string]any{"role_id": roleID, "secret_id": secretID}).Auth
}

// logInAs creates a role with the given policy on an auth mount, then logs in with that
// role.
func (i *insider) logInAs(t *testing.T, mount, role, policy string) vaultLogin {
	t.Helper()
	path := "auth/" + mount + "/role/" + role
	i.postAsRoot(t, path, map[string]any{"token_policies": policy})
	roleID := i.do(t, i.stack.Vault.RootToken, http.MethodGet, path+"/role-id", nil).Data["role_id"]
	secretID := i.postAsRoot(t, path+"/secret-id", map[string]any{}).Data["secret_id"]
	return i.logInWith(t, mount, fmt.Sprint(roleID), fmt.Sprint(secretID))
}

// forge writes a hash chain that consists of a start record and r, on behalf of a
// nonexistent replica.
func (i *insider) forge(t *testing.T, r audit.Record) {
	t.Helper()
	chain := newChain(fmt.Sprint("forged-", len(i.records)))
	chain.Add(time.Now(), r)
	i.write(t, chain)
}

// newChain starts a hash chain of records for a nonexistent replica.
func newChain(replica string) *recordstest.Chain {
	chain := &recordstest.Chain{Replica: replica}
	chain.Add(time.Now(), audit.Record{Event: audit.EventStart})
	return chain
}

// write saves chain to a new records file.
func (i *insider) write(t *testing.T, chain *recordstest.Chain) {
	t.Helper()
	i.records = append(i.records, testutil.TempFile(t, chain.Replica+".jsonl", chain.Text()))
}

// signItem is a batch item for transit/sign.
type signItem struct {
	Input     string `json:"input"`
	Reference string `json:"reference,omitempty"`
}

// signRequest returns a transit/sign body with the parameters that Signet sends.
func signRequest(keyVersion int, items ...signItem) map[string]any {
	return map[string]any{
		"key_version": fmt.Sprint(keyVersion), "hash_algorithm": "sha2-256", "marshaling_algorithm": "jws", "prehashed": "true", "batch_input": items,
	}
}

// forgedInput returns a signing input that no replica has recorded: the given text, padded
// to the length of a SHA-256 digest.
func forgedInput(text string) string {
	padded := text + strings.Repeat(".", sha256.Size)
	return base64.StdEncoding.EncodeToString([]byte(padded[:sha256.Size]))
}

func readCredential(t *testing.T, dir, name string) string {
	t.Helper()
	return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(dir, name))))
}
