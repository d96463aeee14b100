package keys_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

const (
	esRing = "signet-es256"
	hsRing = "signet-hs256"
)

// An operator runs `signet keys` commands under the signet-key-operator policy, with no
// replica or keeper running.
type operator struct {
	vault  *harness.Vault
	token  string // Vault token
	config string // path of signet.yaml
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	vault := harness.NewVault(t)
	return newOperatorAt(t, vault, vault.Addr)
}

// newOperatorAt returns an operator whose commands reach vault at addr.
func newOperatorAt(t *testing.T, vault *harness.Vault, addr string) *operator {
	t.Helper()
	o := &operator{vault: vault}
	redis := harness.NewRedis(t)
	o.token = o.vault.NewToken(t, "signet-key-operator")
	o.config = filepath.Join(t.TempDir(), "signet.yaml")

	testutil.WriteFile(t, o.config, `issuer: https://tokens.example.com
vault:
  address: `+addr+`
  insecure: true
  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}
rings:
  - {name: `+esRing+`, algorithm: ES256, publish_delay: 5s, max_ttl: 2s, rotation_period: 24h, retire_margin: 6s}
  - {name: `+hsRing+`, algorithm: HS256, max_ttl: 2s, rotation_period: 24h, retire_margin: 6s}
keys: {refresh_interval: 200ms, jwks_max_age: 1s, stale_if_error: 1s, clock_skew: 1s}
tokens: {ttl: 2s}
redis: {addresses: ["`+redis.Addr+`"], insecure: true}
`)

	harness.Command{VaultToken: o.vault.RootToken}.Run(t, "vault", "init", "--config", o.config).Want(t, 0)
	// Replicas normally report each ring's maximum token lifetime to Redis. Without a
	// report, `signet keys retire` would require a 12-hour wait.
	for _, ring := range []string{esRing, hsRing} {
		if err := redis.State().MaxTTLs.Report(t.Context(), ring, 2*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

// keys runs a `signet keys` subcommand. The exit status is 0 on success, 1 if the operation
// is rejected or fails, and 2 on a usage error.
func (o *operator) keys(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Command{VaultToken: o.token}.Run(t, slices.Concat([]string{"keys"}, args, []string{"--config", o.config})...)
}

// keyListing is a subset of the output of `signet keys list -o json`.
type keyListing struct {
	Rings []struct {
		Ring     string
		Versions []struct{ KID, State string } // newest first
	}
	Revoked []struct{ KID string }
}

func (o *operator) list(t *testing.T) (l keyListing) {
	t.Helper()
	result := o.keys(t, "list", "-o", "json").Want(t, 0)
	if err := json.Unmarshal([]byte(result.Stdout), &l); err != nil {
		t.Fatalf("%v in %s", err, result.Stdout)
	}
	return l
}

// states returns the state of every version, newest first within each ring, such as
// "signet-es256 active retired, signet-hs256 active".
func (l *keyListing) states() string {
	var rings []string
	for _, r := range l.Rings {
		states := r.Ring
		for _, v := range r.Versions {
			states += " " + v.State
		}
		rings = append(rings, states)
	}
	return strings.Join(rings, ", ")
}

// TestManualKeyRotation takes a ring through the rotate, retire and trim commands. It
// retries the last two, because a command is rejected if it runs too early.
func TestManualKeyRotation(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	// On a busy machine, the new version may already sign when the listing is made.
	o.keys(t, "rotate", "--ring", esRing, "--yes").Want(t, 0)
	if list := o.list(t); !strings.HasPrefix(list.states(), esRing+" published active,") && !strings.HasPrefix(list.states(), esRing+" active retiring,") {
		t.Fatalf("after the rotation: got %s, want a second version", list.states())
	}
	for _, step := range []struct{ command, want string }{
		{"retire", "active retired"},
		{"trim", "active trimmed"},
	} {
		harness.Eventually(t, time.Minute, step.command, func() bool {
			time.Sleep(500 * time.Millisecond) // each attempt starts two processes
			o.keys(t, step.command, "--ring", esRing, "--yes")
			list := o.list(t)
			return list.states() == esRing+" "+step.want+", "+hsRing+" active"
		})
	}
}

func TestKeysRevoke(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	for _, r := range o.list(t).Rings {
		kid := r.Versions[0].KID
		o.keys(t, "revoke", "--kid", kid, "--yes").Want(t, 0, "Version 2 is now the signing version")
		if revoked := o.list(t).Revoked; !slices.Contains(revoked, struct{ KID string }{kid}) {
			t.Errorf("%s: kid %s is not in the revocation list %v", r.Ring, kid, revoked)
		}
	}
	list := o.list(t)
	if got, want := list.states(), esRing+" active trimmed, "+hsRing+" active trimmed"; got != want {
		t.Errorf("got states %s, want %s", got, want)
	}
}

// TestKeysRevokeAllConcurrently simulates three operators responding to the same alert. The
// first command creates a replacement version, which starts signing immediately, so the
// other two commands must not delete it.
func TestKeysRevokeAllConcurrently(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	var wg, reading sync.WaitGroup
	var results [3]harness.Result
	reading.Add(len(results))
	for i := range results {
		// No key changes until every command has read the last ring. A command that starts later
		// rightly revokes the new versions too.
		hasRead := sync.OnceFunc(reading.Done)
		address := testutil.Intercept(t, o.vault.Addr, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			if strings.HasSuffix(r.URL.Path, "/rotate") {
				reading.Wait()
			}
			forward.ServeHTTP(w, r)
			if strings.HasSuffix(r.URL.Path, "/keys/"+hsRing) {
				hasRead()
			}
		})
		each := *o
		each.config = fmt.Sprintf("%s.%d", o.config, i)
		testutil.WriteFile(t, each.config, strings.Replace(string(testutil.ReadFile(t, o.config)), o.vault.Addr, address, 1))
		wg.Go(func() {
			defer hasRead()
			results[i] = each.keys(t, "revoke", "--all", "--yes")
		})
	}
	wg.Wait()
	for _, result := range results {
		result.Want(t, 0, "Ring "+esRing+": the revoked versions have been deleted from Vault. Version 2 is now the signing version.", "Ring "+hsRing+": the revoked versions have been deleted from Vault.")
	}
	for _, ring := range []string{esRing, hsRing} {
		key := o.vault.Must(t, http.MethodGet, "transit/keys/"+ring, nil)
		if oldest := fmt.Sprint(key["min_available_version"]); oldest != "2" {
			t.Errorf("%s: the oldest version is %s, want 2", ring, oldest)
		}
	}
}

// TestKeysRevokeWithClosedStdout closes the output of `signet keys revoke --all` early, as
// piping it to `head` would. The command must still complete the revocation.
func TestKeysRevokeWithClosedStdout(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	cmd := exec.CommandContext(t.Context(), harness.SignetBinary(t), "keys", "revoke", "--config", o.config, "--all", "--yes")
	cmd.Env = []string{"VAULT_TOKEN=" + o.token}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "done") {
		// Skip ahead to the line that reports the first change in Vault.
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // fails because of the broken pipe

	for _, ring := range []string{esRing, hsRing} {
		key := o.vault.Must(t, http.MethodGet, "transit/keys/"+ring, nil)
		if fmt.Sprint(key["latest_version"], key["min_decryption_version"]) != "2 2" {
			t.Errorf("%s: latest_version = %v, min_decryption_version = %v, want 2 for both", ring, key["latest_version"], key["min_decryption_version"])
		}
	}
}

// TestKeyOperatorPolicy covers the requests that the signet-key-operator policy denies. The
// tests above cover the requests that it allows. For hsRing, the only HMAC input that the
// policy allows is signetKID, because any other HMAC could be a token signature.
func TestKeyOperatorPolicy(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	const signetKID = "c2lnbmV0LWtpZA==" // "signet-kid", whose HMAC is hashed to form a kid

	for path, body := range map[string]map[string]any{
		"transit/sign/" + esRing:                    {"input": "AAAA", "key_version": "1"},
		"transit/hmac/" + esRing:                    {"input": signetKID, "key_version": "1"},
		"transit/hmac/" + hsRing:                    {"input": "AAAA", "key_version": "1"},
		"transit/hmac/" + hsRing + "/sha2-256":      {"input": signetKID, "key_version": "1"},
		"transit/hmac/signet-refresh":               {"input": "c2lnbmV0IHJlZnJlc2ggdjE=", "key_version": "1"},
		"transit/keys/" + esRing + "/config":        {"deletion_allowed": "true"},
		"transit/keys/" + hsRing + "/config":        {"exportable": "true"},
		"transit/keys/" + esRing + "/trim":          {"min_available_version": "0"},
		"transit/keys/signet-refresh/rotate":        {},
		"transit/keys/new":                          {"type": "ed25519"},
		"transit/restore/" + esRing:                 {"backup": "AAAA"},
		"sys/policies/acl/signet-key-operator":      {"policy": ""},
		"auth/token/create":                         {},
		"transit/keys/" + esRing + "/rotate":        {"managed_key_name": "x"},
		"auth/approle/role/signet-issuer/secret-id": {},
	} {
		if status, _ := o.vault.Do(t, o.token, http.MethodPost, path, body); status != http.StatusForbidden {
			t.Errorf("POST %s: status %d, want 403", path, status)
		}
	}

	for _, path := range []string{"transit/export/signing-key/" + esRing, "transit/export/hmac-key/" + hsRing, "transit/backup/" + esRing, "transit/keys/signet-refresh"} {
		if status, _ := o.vault.Do(t, o.token, http.MethodGet, path, nil); status != http.StatusForbidden {
			t.Errorf("GET %s: status %d, want 403", path, status)
		}
	}
	if status, _ := o.vault.Do(t, o.token, http.MethodDelete, "transit/keys/"+esRing, nil); status != http.StatusForbidden {
		t.Errorf("DELETE: status %d, want 403", status)
	}
}
