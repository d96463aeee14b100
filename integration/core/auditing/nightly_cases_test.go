package auditing_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
)

const innocentHost = "innocent"

// benignCases are the nightly reconciliation cases that involve no misuse. No finding may
// implicate anyone.
var benignCases = []nightlyCase{
	{name: "a second audit device is enabled", wantText: "enabled an additional audit device", act: func(t *testing.T, n *nightlyRun) {
		enableDevice(t, n.stack.Vault, "second", filepath.Join(t.TempDir(), "second.log"))
	}},
	{name: "a third audit device is enabled with log_raw=false", act: func(t *testing.T, n *nightlyRun) { n.enableDeviceWithLogRaw(t, "third", "false") }},
	{name: "a ring is added to the top of the list before vault init runs", act: func(_ *testing.T, n *nightlyRun) {
		n.addRing("signet-added")
		n.start = time.Time{} // include the first vault init
	}},
	{name: "vault init runs again", act: func(t *testing.T, n *nightlyRun) { n.run(t, "vault", "init") }},
	{name: "vault check runs", act: func(t *testing.T, n *nightlyRun) {
		harness.Command{VaultToken: n.stack.Vault.RootToken}.Run(t, "vault", "check", "--config", n.writeConfig(t))
	}},
	{name: "a key is rotated", wantText: "a root token rotated the key " + signingRing, act: func(t *testing.T, n *nightlyRun) { n.stack.Vault.Rotate(t, signingRing) }},
	{name: "a replica restarts", act: func(t *testing.T, n *nightlyRun) { n.stack.Restart(t, n.stack.Signet(1)) }},
	{name: "a snapshot is saved", wantText: "saved a snapshot", act: func(t *testing.T, n *nightlyRun) { n.stack.Vault.Snapshot(t) }},
	{name: "the key operator policy changes", wantText: "changed the policy signet-key-operator", act: func(t *testing.T, n *nightlyRun) {
		n.postAsRoot(t, "sys/policies/acl/signet-key-operator", map[string]any{"policy": `path "transit/keys/*" { capabilities = ["read"] }`})
	}},
	{name: "another team exports its own key", act: func(t *testing.T, n *nightlyRun) {
		n.postAsRoot(t, "transit/keys/billing", map[string]any{"type": "ecdsa-p256", "exportable": true})
		n.postAsRoot(t, "transit/sign/billing", signRequest(1, signItem{Input: forgedInput("billing")}))
		n.do(t, n.stack.Vault.RootToken, http.MethodGet, "transit/export/signing-key/billing", nil)
	}},
	{name: "an export attempt is denied", act: func(t *testing.T, n *nightlyRun) { n.attemptExport(t) }},
	{name: "the log has requests but no responses", wantKinds: []string{"not_judged"}, wantText: "contains only requests", act: func(t *testing.T, n *nightlyRun) {
		n.attemptExport(t)
		n.flags = []string{"--margin", margin.String()}
		// Wait for the margin to pass, because reconcile assumes that a request near the
		// end of the log may still receive a response.
		waitDuration(t, margin)
		n.dropLines(func(line string) bool { return strings.Contains(line, `"type":"response"`) })
	}},
	{name: "integers are logged as floats, such as 1.0", act: func(_ *testing.T, n *nightlyRun) {
		n.editLog = func(log string) string { return regexp.MustCompile(`(":\d+)([,}])`).ReplaceAllString(log, "$1.0$2") }
	}},
	{name: "Google's Ops Agent ships the log", act: func(_ *testing.T, n *nightlyRun) {
		n.editLog = func(log string) string {
			return regexp.MustCompile(`(?m)^(.*)"time":("[^"]+"),("type":"\w+"\})$`).ReplaceAllString(log, `{"jsonPayload":$1$3,"timestamp":$2}`)
		}
	}},
	{name: "another Vault's log is included", wantText: "belong to another Vault", act: func(t *testing.T, n *nightlyRun) {
		other := harness.New(t, &harness.Options{Audit: true, LogLevel: "error"})
		other.Signet(0).ClientCredentials(t, other.Demo)
		other.Vault.Configure(t, signingRing, map[string]any{"exportable": true})
		other.Signet(0).Stop(t)
		n.flags = []string{"--vault-log", other.Vault.AuditLog(t)}
	}},
	{name: "an API logs tokens from Signet and the former issuer", wantText: "other issuers' tokens", act: func(t *testing.T, n *nightlyRun) {
		n.writeAPILog(t, n.issue(t), signES256(t, newKey(t), "former", `{"jti":"old"}`), "jti="+claimsOf(t, n.issue(t)).JTI)
	}},
	{name: "an auditor has accepted an imported key", before: importKey("accepted"), act: func(t *testing.T, n *nightlyRun) {
		n.useKey(t, "accepted")
		n.flags = []string{"--accept", testutil.TempFile(t, "accept", "# accepted by Ada\nimport:accepted, migrated in 2025\n")}
	}},
	{
		name: "the log includes an earlier night's stolen signature", wantText: "undeclared_signature by a root token from " + insiderAddress,
		before: func(t *testing.T, n *nightlyRun) { n.sign(t, n.stack.Vault.RootToken, "earlier") },
		act:    func(*testing.T, *nightlyRun) {},
	},
}

// misuseCases are the cases that must produce findings.
var misuseCases = []nightlyCase{
	{name: "a token with a spoofed host in its metadata", wantKinds: []string{"undeclared_signature", "other_login"}, act: func(t *testing.T, n *nightlyRun) {
		resp := n.postAsRoot(t, "auth/token/create", map[string]any{
			"policies": []string{"signet-issuer"}, "display_name": "approle", "meta": map[string]string{"role_name": "signet-issuer", "host": innocentHost},
		})
		n.sign(t, resp.Auth.ClientToken, "spoofed host")
	}},
	{
		name: "a key that was imported long ago", wantKinds: []string{"import"}, before: importKey("imported"),
		act: func(t *testing.T, n *nightlyRun) { n.useKey(t, "imported") },
	},
	{
		name: "a key that was backed up long ago", wantKinds: []string{"backup", "key_config"},
		before: func(t *testing.T, n *nightlyRun) { n.backUpNewKey(t, "saved") },
		act:    func(t *testing.T, n *nightlyRun) { n.useKey(t, "saved") },
	},
	{
		name: "a key restored long ago from another key's backup", wantKinds: []string{"backup", "restore", "key_config"},
		before: func(t *testing.T, n *nightlyRun) {
			n.postAsRoot(t, "transit/restore/restored", map[string]any{"backup": n.backUpNewKey(t, "origin")})
		},
		act: func(t *testing.T, n *nightlyRun) { n.useKey(t, "restored") },
	},
	{
		name: "a key that was exportable from the start", wantKinds: []string{"key_config"},
		before: func(t *testing.T, n *nightlyRun) {
			n.postAsRoot(t, "transit/keys/insecure", map[string]any{"type": "ecdsa-p256", "exportable": true})
		},
		act: func(t *testing.T, n *nightlyRun) { n.useKey(t, "insecure") },
	},
	{name: "a signature backdated by a day", wantKinds: []string{"undeclared_signature"}, wantText: "timestamp is out of sequence", act: func(t *testing.T, n *nightlyRun) {
		n.shiftRequest(t, n.sign(t, n.stack.Vault.RootToken, "backdated"), -24*time.Hour)
	}},
	{name: "a signature postdated by a year", wantKinds: []string{"undeclared_signature"}, wantText: "timestamp is out of sequence", act: func(t *testing.T, n *nightlyRun) {
		n.shiftRequest(t, n.sign(t, n.stack.Vault.RootToken, "postdated"), 365*24*time.Hour)
		n.issue(t)
		n.flags = []string{"--until", time.Now().Format(time.RFC3339Nano)}
	}},
	{name: "a root token backdated by a day", wantKinds: []string{"root_token_made"}, act: func(t *testing.T, n *nightlyRun) {
		n.shiftRequest(t, n.postAsRoot(t, "auth/token/create", map[string]any{}).RequestID, -24*time.Hour)
	}},
	{name: "an audit log entry is removed", wantKinds: []string{"unsigned_record"}, act: func(t *testing.T, n *nightlyRun) {
		n.issue(t)
		all := readRecords(t, n.stack.Records(0))
		firstBatch := slices.IndexFunc(all, func(r record) bool {
			return r.Event == "batch" && r.Time > n.start.UTC().Format("2006-01-02T15:04:05.000000Z")
		})
		n.dropLines(func(line string) bool { return strings.Contains(line, all[firstBatch].RequestID) })
		n.flags = []string{"--margin", "2s"}
		waitDuration(t, 4*time.Second) // keep the removed entry away from the end of the log
	}},
	{name: "a device with log_raw is enabled", wantKinds: []string{"audit_device_changed"}, wantText: "is set to log secrets in plaintext", act: func(t *testing.T, n *nightlyRun) {
		n.enableDeviceWithLogRaw(t, "raw", "true")
	}},
	{name: "the log_raw device is still enabled and its log is omitted", wantKinds: []string{"audit_device_changed"}, wantText: "its audit device raw/", act: func(*testing.T, *nightlyRun) {}},
	{
		name: "the log_raw device is still enabled and its log is included", wantKinds: []string{"audit_device_changed"}, wantText: "raw.log is set to log secrets",
		act: func(_ *testing.T, n *nightlyRun) { n.secondDevice = "raw" },
		after: func(t *testing.T, n *nightlyRun) {
			n.do(t, n.stack.Vault.RootToken, http.MethodDelete, "sys/audit/raw", nil)
		},
	},
	{name: "a token is signed outside Vault", wantKinds: []string{"unknown_token"}, wantText: "api.log:2", act: func(t *testing.T, n *nightlyRun) {
		forgedToken := signES256(t, newKey(t), n.stack.Signet(0).KIDs(t)[0], `{"jti":"forged"}`)
		n.writeAPILog(t, n.issue(t), forgedToken, n.issue(t))
	}},
	{name: "a token is forged with a legitimate jti", wantKinds: []string{"unknown_token"}, wantText: "differs from the token that was signed", act: func(t *testing.T, n *nightlyRun) {
		n.writeAPILog(t, replaceInClaims(t, n.issue(t), `"demo"`, `"root"`))
	}},
	{name: "a forged token is logged only by jti and kid", wantKinds: []string{"unknown_token"}, act: func(t *testing.T, n *nightlyRun) {
		n.writeAPILog(t, "jti="+claimsOf(t, n.issue(t)).JTI, "jti=forged kid="+n.stack.Signet(0).KIDs(t)[0])
	}},
	{name: "a signature is stolen and another Vault's log is included", wantKinds: []string{"undeclared_signature"}, wantText: "belong to another Vault", act: func(t *testing.T, n *nightlyRun) {
		other := harness.New(t, &harness.Options{Audit: true, LogLevel: "error"})
		other.Signet(0).Stop(t)
		n.sign(t, n.stack.Vault.RootToken, "stolen")
		n.flags = []string{"--vault-log", other.Vault.AuditLog(t)}
	}},
}

// irreversibleCases change Vault or Signet permanently, so they run last.
var irreversibleCases = []nightlyCase{
	{name: "the log of the active node is missing", wantKinds: []string{"not_judged"}, wantText: "another Vault node's log is missing", act: func(t *testing.T, n *nightlyRun) {
		before := n.logSize(t)
		n.start = time.Now()
		n.issue(t)
		after := n.logSize(t)
		n.flags = []string{"--margin", margin.String()}
		waitDuration(t, margin) // keep the token away from the end of the log
		n.editLog = func(log string) string {
			// Backdating the earlier entries lengthens the silence. Backdated signatures would
			// instead suggest clock skew, so they are left out.
			earlier := regexp.MustCompile(`(?m)^.*"transit/sign/.*\n`).ReplaceAllString(log[:before], "")
			return shiftTimes(t, earlier, -2*logscan.MaxSilence) + log[after:]
		}
	}},
	{name: "Signet migrates from AppRole to JWT auth", wantText: "set up Signet's new role", act: func(t *testing.T, n *nightlyRun) {
		key := newKey(t)
		n.postAsRoot(t, "sys/auth/jwt", map[string]any{"type": "jwt"})
		n.postAsRoot(t, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, key.Public())})
		claims := fmt.Sprintf(`{"sub":"signet","aud":"vault","iat":%d,"exp":%d}`, time.Now().Unix(), time.Now().Add(time.Hour).Unix())
		jwtFile := testutil.TempFile(t, "jwt", signES256(t, key, "cluster", claims))
		n.config = regexp.MustCompile(`auth: \{method: approle.*`).ReplaceAllString(n.config, "auth: {method: jwt, role: signet-issuer, jwt_file: "+jwtFile+"}")
		n.run(t, "vault", "init", "--bound-to", "signet", "--bound-audience", "vault")
		testutil.WriteFile(t, n.stack.Config(0), n.config)
		n.stack.Restart(t, n.stack.Signet(0))
	}},
	{name: "a second JWT auth key is added", wantText: "can authenticate as Signet (auth/jwt/config)", act: func(t *testing.T, n *nightlyRun) {
		keys := n.do(t, n.stack.Vault.RootToken, http.MethodGet, "auth/jwt/config", nil).Data["jwt_validation_pubkeys"]
		existingKeys, _ := keys.([]any)
		n.postAsRoot(t, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": append(existingKeys, pemtest.Public(t, newKey(t).Public()))})
	}},
	{name: "the JWT role is bound to another subject", wantKinds: []string{"role_changed"}, act: func(t *testing.T, n *nightlyRun) {
		n.postAsRoot(t, "auth/jwt/role/signet-issuer", map[string]any{
			"token_policies": []string{"signet-issuer"}, "token_no_default_policy": true, "token_type": "service", "token_ttl": 3600, "token_max_ttl": 86400,
			"token_num_uses": 0, "token_period": 0, "role_type": "jwt", "user_claim": "sub", "bound_subject": "attacker", "bound_audiences": []string{"vault"},
		})
	}},
	{name: "an attacker signs and then re-enables the audit device", wantKinds: []string{"undeclared_signature", "audit_device_changed"}, act: func(t *testing.T, n *nightlyRun) {
		token := n.logIn(t)
		n.sign(t, token, "one")
		n.sign(t, token, "two")
		n.do(t, n.stack.Vault.RootToken, http.MethodDelete, "sys/audit/file", nil)
		n.postAsRoot(t, "sys/audit/file", map[string]any{"type": "file", "options": map[string]any{"file_path": n.stack.Vault.AuditLog(t)}})
		n.secondDevice = "third" // this device stayed enabled throughout
	}},
}

// waitDuration waits for d while the replicas keep reading their keys from Vault. A fake
// clock would not work, because the tests depend on the timestamps in a real Vault's log.
func waitDuration(t *testing.T, d time.Duration) {
	t.Helper()
	end := time.Now().Add(d)
	harness.Eventually(t, d+time.Minute, "the time has passed", func() bool { return time.Now().After(end) })
}

// run runs a signet command with n.config and Vault's root token.
func (n *nightlyRun) run(t *testing.T, args ...string) {
	t.Helper()
	harness.Command{VaultToken: n.stack.Vault.RootToken}.Run(t, append(args, "--config", n.writeConfig(t))...).Want(t, 0)
}

func (n *nightlyRun) issue(t *testing.T) (token string) {
	t.Helper()
	return n.stack.Signet(0).ClientCredentials(t, n.stack.Demo)
}

// writeAPILog writes an API access log with one line per entry, and passes it to reconcile
// with --seen.
func (n *nightlyRun) writeAPILog(t *testing.T, entries ...string) {
	t.Helper()
	var log strings.Builder
	for _, entry := range entries {
		fmt.Fprintf(&log, "%s GET /orders 200 %s\n", time.Now().Format(time.RFC3339Nano), entry)
	}
	n.flags = []string{"--seen", testutil.TempFile(t, "api.log", log.String())}
	waitDuration(t, 100*time.Millisecond) // ensure that the file is older than the end of Vault's log
}

func (n *nightlyRun) addRing(name string) {
	firstRing := regexp.MustCompile(`rings:\n(  - \{name: )` + signingRing + `(.*\n)`)
	n.config = firstRing.ReplaceAllString(n.config, "rings:\n${1}"+name+"$2${1}"+signingRing+"$2")
}

// useKey configures an existing key as a ring and reads it, as a replica would.
func (n *nightlyRun) useKey(t *testing.T, name string) {
	t.Helper()
	n.addRing(name)
	n.stack.Vault.Latest(t, name)
}

func importKey(name string) func(*testing.T, *nightlyRun) {
	return func(t *testing.T, n *nightlyRun) {
		t.Helper()
		n.stack.Vault.Import(t, name, "ecdsa-p256", newKey(t))
	}
}

func (n *nightlyRun) deviceLog(device string) string {
	return filepath.Join(filepath.Dir(n.stack.Config(0)), device+".log")
}

func (n *nightlyRun) enableDeviceWithLogRaw(t *testing.T, device, logRaw string) {
	t.Helper()
	n.postAsRoot(t, "sys/audit/"+device, map[string]any{"type": "file", "options": map[string]any{"file_path": n.deviceLog(device), "log_raw": logRaw}})
}

// attemptExport tries to export Signet's key, first as an unprivileged user and then as
// root. Both attempts must fail.
func (n *nightlyRun) attemptExport(t *testing.T) {
	t.Helper()
	for _, token := range []string{n.stack.Vault.NewToken(t, "default"), n.stack.Vault.RootToken} {
		if status, _ := n.stack.Vault.Do(t, token, http.MethodGet, "transit/export/signing-key/"+signingRing, nil); status == http.StatusOK {
			t.Fatal("the key was exported")
		}
	}
}

// logSize returns the size of the complete lines in Vault's audit log.
func (n *nightlyRun) logSize(t *testing.T) int {
	t.Helper()
	return bytes.LastIndexByte(testutil.ReadFile(t, n.stack.Vault.AuditLog(t)), '\n') + 1
}

func (n *nightlyRun) dropLines(drop func(line string) bool) {
	n.editLog = func(log string) string {
		return strings.Join(slices.DeleteFunc(strings.SplitAfter(log, "\n"), drop), "")
	}
}

// shiftRequest shifts the timestamps of a request's log entries, as clock skew would.
func (n *nightlyRun) shiftRequest(t *testing.T, requestID string, shift time.Duration) {
	entry := regexp.MustCompile(`(?m)^.*` + requestID + `.*$`)
	n.editLog = func(log string) string {
		return entry.ReplaceAllStringFunc(log, func(line string) string { return shiftTimes(t, line, shift) })
	}
}

// shiftTimes shifts the timestamp of every entry in log.
func shiftTimes(t *testing.T, log string, shift time.Duration) string {
	t.Helper()
	const prefix = `"time":"`
	return regexp.MustCompile(prefix+`[^"]+`).ReplaceAllStringFunc(log, func(member string) string {
		at, err := time.Parse(time.RFC3339Nano, member[len(prefix):])
		if err != nil {
			t.Fatal(err)
		}
		return prefix + at.Add(shift).Format(time.RFC3339Nano)
	})
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// signES256 signs a token locally, without Vault.
func signES256(t *testing.T, key *ecdsa.PrivateKey, kid, claims string) string {
	t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	header, err := json.Marshal(map[string]string{"alg": "ES256", "kid": kid})
	if err != nil {
		t.Fatal(err)
	}
	input := encode(header) + "." + encode([]byte(claims))
	digest := sha256.Sum256([]byte(input))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	return input + "." + encode(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}
