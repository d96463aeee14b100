package auditing_test

import (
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

	"signet/integration"
	"signet/testutil/filetest"
	"signet/testutil/pemtest"
)

const innocentHost = "innocent"

// honestNights accuse nobody.
var honestNights = []nightCase{
	{name: "a second audit device", says: "enabled another audit device", act: func(t *testing.T, n *night) {
		enableDevice(t, n.stack.Vault, "second", filepath.Join(t.TempDir(), "second.log"))
	}},
	{name: "a third, with log_raw=false", act: func(t *testing.T, n *night) { n.enableRaw(t, "third", "false") }},
	{name: "a ring is added at the first place, before vault init", act: func(_ *testing.T, n *night) {
		n.addRing("signet-added")
		n.begin = time.Time{} // the first vault init is judged too
	}},
	{name: "vault init runs again", act: func(t *testing.T, n *night) { n.run(t, "vault", "init") }},
	{name: "vault check runs", act: func(t *testing.T, n *night) {
		integration.Command{VaultToken: n.stack.Vault.RootToken}.Run(t, "vault", "check", "--config", n.writeConfig(t))
	}},
	{name: "a key is rotated", says: "a root token changed the key " + ring + " (rotated)", act: func(t *testing.T, n *night) { n.stack.Vault.Rotate(t, ring) }},
	{name: "a replica restarts", act: func(t *testing.T, n *night) { n.stack.Restart(t, n.stack.Signet(1)) }},
	{name: "a snapshot is saved", says: "saved a snapshot", act: func(t *testing.T, n *night) { n.stack.Vault.Snapshot(t) }},
	{name: "the operators change their policy", says: "changed the policy signet-key-operator", act: func(t *testing.T, n *night) {
		n.root(t, "sys/policies/acl/signet-key-operator", map[string]any{"policy": `path "transit/keys/*" { capabilities = ["read"] }`})
	}},
	{name: "another team exports a key of its own", act: func(t *testing.T, n *night) {
		n.root(t, "transit/keys/billing", map[string]any{"type": "ecdsa-p256", "exportable": true})
		n.root(t, "transit/sign/billing", signRequest(1, signItem{Input: madeUpInput("billing")}))
		n.do(t, n.stack.Vault.RootToken, http.MethodGet, "transit/export/signing-key/billing", nil)
	}},
	{name: "a login without rights is refused", act: func(t *testing.T, n *night) { n.beRefused(t) }},
	{name: "the log has only requests", kinds: []string{"not_judged"}, says: "has only requests", act: func(t *testing.T, n *night) {
		n.beRefused(t)
		n.flags = []string{"--margin", margin.String()}
		passTime(t, margin) // for so long before the end of the log, an answer may still follow
		n.dropLines(func(line string) bool { return strings.Contains(line, `"type":"response"`) })
	}},
	{name: "numbers are written as 1.0", act: func(_ *testing.T, n *night) {
		n.editLog = func(log string) string { return regexp.MustCompile(`(":\d+)([,}])`).ReplaceAllString(log, "$1.0$2") }
	}},
	{name: "Google's Ops Agent ships the log", act: func(_ *testing.T, n *night) {
		n.editLog = func(log string) string {
			return regexp.MustCompile(`(?m)^(.*)"time":("[^"]+"),("type":"\w+"\})$`).ReplaceAllString(log, `{"jsonPayload":$1$3,"timestamp":$2}`)
		}
	}},
	{name: "a test Vault's log is among the files", says: "are of another Vault", act: func(t *testing.T, n *night) {
		other := integration.New(t, &integration.Options{Audit: true, LogLevel: "error"})
		other.Signet(0).ClientCredentials(t, other.Demo)
		other.Vault.Configure(t, ring, map[string]any{"exportable": true})
		other.Signet(0).Stop(t)
		n.flags = []string{"--vault-log", other.Vault.AuditLog(t)}
	}},
	{name: "an API has seen Signet's tokens and the former issuer's", says: "a token of another issuer", act: func(t *testing.T, n *night) {
		n.see(t, n.issue(t), signToken256(t, newKey(t), "former", `{"jti":"old"}`), "jti="+claimsOf(t, n.issue(t)).JTI)
	}},
	{name: "an auditor has accepted an imported key", before: importKey("accepted"), act: func(t *testing.T, n *night) {
		n.useKey(t, "accepted")
		n.flags = []string{"--accept", filetest.New(t, "accept", "# accepted by Ada\nimport:accepted, the move of 2025\n")}
	}},
	{
		name: "a theft of an earlier night is in the log", says: "undeclared_signature by a root token from " + insiderAddress,
		before: func(t *testing.T, n *night) { n.sign(t, n.stack.Vault.RootToken, "earlier") },
		act:    func(*testing.T, *night) {},
	},
}

// misusedNights have findings.
var misusedNights = []nightCase{
	{name: "a token with a host's name in its metadata", kinds: []string{"undeclared_signature", "other_login"}, act: func(t *testing.T, n *night) {
		made := n.root(t, "auth/token/create", map[string]any{
			"policies": []string{"signet-issuer"}, "display_name": "approle", "meta": map[string]string{"role_name": "signet-issuer", "host": innocentHost},
		})
		n.sign(t, made.Auth.ClientToken, "by hand")
	}},
	{
		name: "a key that was imported long ago", kinds: []string{"import"}, before: importKey("imported"),
		act: func(t *testing.T, n *night) { n.useKey(t, "imported") },
	},
	{
		name: "a key that was backed up long ago", kinds: []string{"backup", "key_config"},
		before: func(t *testing.T, n *night) { n.backUpNewKey(t, "saved") },
		act:    func(t *testing.T, n *night) { n.useKey(t, "saved") },
	},
	{
		name: "a key that was restored long ago, from one of another name", kinds: []string{"backup", "restore", "key_config"},
		before: func(t *testing.T, n *night) {
			n.root(t, "transit/restore/restored", map[string]any{"backup": n.backUpNewKey(t, "origin")})
		},
		act: func(t *testing.T, n *night) { n.useKey(t, "restored") },
	},
	{
		name: "a key that was exportable from the start", kinds: []string{"key_config"},
		before: func(t *testing.T, n *night) {
			n.root(t, "transit/keys/loose", map[string]any{"type": "ecdsa-p256", "exportable": true})
		},
		act: func(t *testing.T, n *night) { n.useKey(t, "loose") },
	},
	{name: "a signature whose line is a day back", kinds: []string{"undeclared_signature"}, says: "has another date", act: func(t *testing.T, n *night) {
		n.misdate(n.sign(t, n.stack.Vault.RootToken, "back"), -24*time.Hour)
	}},
	{name: "a signature whose line is a year ahead", kinds: []string{"undeclared_signature"}, says: "has another date", act: func(t *testing.T, n *night) {
		n.misdate(n.sign(t, n.stack.Vault.RootToken, "ahead"), 365*24*time.Hour)
		n.issue(t)
		n.flags = []string{"--until", time.Now().Format(time.RFC3339Nano)}
	}},
	{name: "a root token whose line is a day back", kinds: []string{"root_token_made"}, act: func(t *testing.T, n *night) {
		n.misdate(n.root(t, "auth/token/create", map[string]any{}).RequestID, -24*time.Hour)
	}},
	{name: "a line is removed amid others", kinds: []string{"unsigned_record"}, act: func(t *testing.T, n *night) {
		n.issue(t)
		all := readRecords(t, n.stack.Records(0))
		last := slices.IndexFunc(all, func(r record) bool {
			return r.Event == "batch" && r.Time > n.begin.UTC().Format("2006-01-02T15:04:05.000000Z")
		})
		n.dropLines(func(line string) bool { return strings.Contains(line, all[last].RequestID) })
		n.flags = []string{"--margin", "2s"}
		passTime(t, 4*time.Second) // so that it is not at the end of the log
	}},
	{name: "a device with log_raw is enabled", kinds: []string{"audit_device_changed"}, says: "logs secrets in the clear", act: func(t *testing.T, n *night) {
		n.enableRaw(t, "raw", "true")
	}},
	{name: "it is still there, and its log is not given", kinds: []string{"audit_device_changed"}, says: "its audit device raw/", act: func(*testing.T, *night) {}},
	{
		name: "its log is given", kinds: []string{"audit_device_changed"}, says: "raw.log logs secrets",
		act: func(_ *testing.T, n *night) { n.secondDevice = "raw" },
		after: func(t *testing.T, n *night) {
			n.do(t, n.stack.Vault.RootToken, http.MethodDelete, "sys/audit/raw", nil)
		},
	},
	{name: "a token is signed outside Vault", kinds: []string{"unknown_token"}, says: "api.log:2", act: func(t *testing.T, n *night) {
		forged := signToken256(t, newKey(t), n.stack.Signet(0).KIDs(t)[0], `{"jti":"forged"}`)
		n.see(t, n.issue(t), forged, n.issue(t))
	}},
	{name: "another, under an honest jti", kinds: []string{"unknown_token"}, says: "is not what was signed", act: func(t *testing.T, n *night) {
		n.see(t, replaceInClaims(t, n.issue(t), `"demo"`, `"root"`))
	}},
	{name: "another, of which an API has logged only jti and kid", kinds: []string{"unknown_token"}, act: func(t *testing.T, n *night) {
		n.see(t, "jti="+claimsOf(t, n.issue(t)).JTI, "jti=forged kid="+n.stack.Signet(0).KIDs(t)[0])
	}},
	{name: "a theft beside a test Vault's log", kinds: []string{"undeclared_signature"}, says: "are of another Vault", act: func(t *testing.T, n *night) {
		other := integration.New(t, &integration.Options{Audit: true, LogLevel: "error"})
		other.Signet(0).Stop(t)
		n.sign(t, n.stack.Vault.RootToken, "beside")
		n.flags = []string{"--vault-log", other.Vault.AuditLog(t)}
	}},
}

// lastNights change Vault or Signet for good.
var lastNights = []nightCase{
	{name: "the log of the active node is missing", kinds: []string{"not_judged"}, says: "the log of another node is missing", act: func(t *testing.T, n *night) {
		passTime(t, 2*time.Second)
		before := len(filetest.Read(t, n.stack.Vault.AuditLog(t)))
		n.issue(t)
		passTime(t, 62*time.Second)
		after := len(filetest.Read(t, n.stack.Vault.AuditLog(t)))
		n.editLog = func(log string) string {
			return log[:strings.LastIndexByte(log[:before], '\n')+1] + log[strings.LastIndexByte(log[:after], '\n')+1:]
		}
	}},
	{name: "Signet moves from an AppRole to a workload's login", says: "prepared Signet's new login", act: func(t *testing.T, n *night) {
		key := newKey(t)
		n.root(t, "sys/auth/jwt", map[string]any{"type": "jwt"})
		n.root(t, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, key.Public())})
		claims := fmt.Sprintf(`{"sub":"signet","aud":"vault","iat":%d,"exp":%d}`, time.Now().Unix(), time.Now().Add(time.Hour).Unix())
		jwtFile := filetest.New(t, "jwt", signToken256(t, key, "cluster", claims))
		n.config = regexp.MustCompile(`auth: \{method: approle.*`).ReplaceAllString(n.config, "auth: {method: jwt, role: signet-issuer, jwt_file: "+jwtFile+"}")
		n.run(t, "vault", "init", "--bound-to", "signet", "--bound-audience", "vault")
		filetest.Write(t, n.stack.Config(0), n.config)
		n.stack.Restart(t, n.stack.Signet(0))
	}},
	{name: "a second key for logins", says: "can log in as Signet (auth/jwt/config)", act: func(t *testing.T, n *night) {
		keys := n.do(t, n.stack.Vault.RootToken, http.MethodGet, "auth/jwt/config", nil).Data["jwt_validation_pubkeys"]
		known, _ := keys.([]any)
		n.root(t, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": append(known, pemtest.Public(t, newKey(t).Public()))})
	}},
	{name: "the workload's role is written for another one", kinds: []string{"role_changed"}, act: func(t *testing.T, n *night) {
		n.root(t, "auth/jwt/role/signet-issuer", map[string]any{
			"token_policies": []string{"signet-issuer"}, "token_no_default_policy": true, "token_type": "service", "token_ttl": 3600, "token_max_ttl": 86400,
			"token_num_uses": 0, "token_period": 0, "role_type": "jwt", "user_claim": "sub", "bound_subject": "mine", "bound_audiences": []string{"vault"},
		})
	}},
	{name: "a thief signs, and the device gets a new salt", kinds: []string{"undeclared_signature", "audit_device_changed"}, act: func(t *testing.T, n *night) {
		token := n.logIn(t)
		n.sign(t, token, "one")
		n.sign(t, token, "two")
		n.do(t, n.stack.Vault.RootToken, http.MethodDelete, "sys/audit/file", nil)
		n.root(t, "sys/audit/file", map[string]any{"type": "file", "options": map[string]any{"file_path": n.stack.Vault.AuditLog(t)}})
		n.secondDevice = "third" // which went on
	}},
}

// passTime waits while the replicas read their keys. What is tested is a distance in the logs of a real Vault.
func passTime(t *testing.T, d time.Duration) {
	t.Helper()
	end := time.Now().Add(d)
	integration.Eventually(t, d+time.Minute, "the time has passed", func() bool { return time.Now().After(end) })
}

// run runs a command of Signet's with the night's configuration and Vault's root token.
func (n *night) run(t *testing.T, args ...string) {
	t.Helper()
	integration.Command{VaultToken: n.stack.Vault.RootToken}.Run(t, append(args, "--config", n.writeConfig(t))...).Want(t, 0)
}

func (n *night) issue(t *testing.T) (token string) {
	t.Helper()
	return n.stack.Signet(0).ClientCredentials(t, n.stack.Demo)
}

// see writes the log of an API, with a line for each text.
func (n *night) see(t *testing.T, texts ...string) {
	t.Helper()
	var log strings.Builder
	for _, text := range texts {
		fmt.Fprintf(&log, "%s GET /orders 200 %s\n", time.Now().Format(time.RFC3339Nano), text)
	}
	n.flags = []string{"--seen", filetest.New(t, "api.log", log.String())}
	passTime(t, 100*time.Millisecond) // the file is older than the last line of Vault's log
}

func (n *night) addRing(name string) {
	first := regexp.MustCompile(`rings:\n(  - \{name: )` + ring + `(.*\n)`)
	n.config = first.ReplaceAllString(n.config, "rings:\n${1}"+name+"$2${1}"+ring+"$2")
}

// useKey makes a key that exists a ring of Signet's, and reads it as replicas do.
func (n *night) useKey(t *testing.T, name string) {
	t.Helper()
	n.addRing(name)
	n.stack.Vault.Latest(t, name)
}

func importKey(name string) func(*testing.T, *night) {
	return func(t *testing.T, n *night) {
		t.Helper()
		n.stack.Vault.Import(t, name, "ecdsa-p256", newKey(t))
	}
}

func (n *night) backUpNewKey(t *testing.T, name string) (backup any) {
	t.Helper()
	n.root(t, "transit/keys/"+name, map[string]any{"type": "ecdsa-p256", "exportable": true, "allow_plaintext_backup": true})
	return n.do(t, n.stack.Vault.RootToken, http.MethodGet, "transit/backup/"+name, nil).Data["backup"]
}

func (n *night) deviceLog(device string) string {
	return filepath.Join(filepath.Dir(n.stack.Config(0)), device+".log")
}

func (n *night) enableRaw(t *testing.T, device, logRaw string) {
	t.Helper()
	n.root(t, "sys/audit/"+device, map[string]any{"type": "file", "options": map[string]any{"file_path": n.deviceLog(device), "log_raw": logRaw}})
}

// beRefused has a login without rights ask for Signet's key, and root too, who cannot export it.
func (n *night) beRefused(t *testing.T) {
	t.Helper()
	for _, token := range []string{n.stack.Vault.NewToken(t, "default"), n.stack.Vault.RootToken} {
		if status, _ := n.stack.Vault.Do(t, token, http.MethodGet, "transit/export/signing-key/"+ring, nil); status == http.StatusOK {
			t.Fatal("the key was exported")
		}
	}
}

func (n *night) dropLines(isDropped func(line string) bool) {
	n.editLog = func(log string) string {
		return strings.Join(slices.DeleteFunc(strings.SplitAfter(log, "\n"), isDropped), "")
	}
}

// misdate gives the lines of a request the time that a wrong clock would have.
func (n *night) misdate(requestID string, shift time.Duration) {
	lineOf := regexp.MustCompile(`(?m)^(.*` + requestID + `.*"time":")[^"]+`)
	n.editLog = func(log string) string {
		return lineOf.ReplaceAllString(log, "${1}"+time.Now().Add(shift).UTC().Format(time.RFC3339Nano))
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

// signToken256 returns a token that is signed by ES256, without Vault.
func signToken256(t *testing.T, key *ecdsa.PrivateKey, kid, claims string) string {
	t.Helper()
	part := base64.RawURLEncoding.EncodeToString
	header, err := json.Marshal(map[string]string{"alg": "ES256", "kid": kid})
	if err != nil {
		t.Fatal(err)
	}
	input := part(header) + "." + part([]byte(claims))
	digest := sha256.Sum256([]byte(input))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	return input + "." + part(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}
