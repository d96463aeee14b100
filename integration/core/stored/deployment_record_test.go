package stored_test

import (
	"bytes"
	"compress/gzip"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil"
)

// keyTimes keeps the keeper from rotating or retiring keys, and Vault's log short.
var keyTimes = harness.KeyTimes{
	PublishDelay: 24 * time.Hour, MaxTTL: time.Hour, RotationPeriod: 2160 * time.Hour, RetireMargin: 5 * time.Minute,
	RefreshInterval: time.Second, JWKSMaxAge: 5 * time.Minute, StaleIfError: time.Hour, ClockSkew: 5 * time.Second,
}

const maxWait = 30 * time.Second

const providerURL = "https://idp.example.com"

// portalEntry continues the clients file with a client whose users log in at an identity provider.
const portalEntry = `  - id: portal
    secrets: [%q]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp, audience: portal, claims: {groups: staff}}]
    audiences: ["https://api.example.com"]
issuers: [{name: idp, issuer: %q, jwks: %s}]
`

func TestRecordDeployment(t *testing.T) {
	harness.OnlyOn(t, harness.Process) // needs Vault's audit log and raw storage
	t.Parallel()
	key, jwks := harness.NewClusterKey(t)
	r := &recorder{portal: harness.NewClient(t, "portal"), providerKey: key}
	r.stack = harness.New(t, &harness.Options{
		Audit: true, Keeper: true, RetryOn503: true, Times: &keyTimes,
		Rings:   []harness.Ring{{Name: esRing, Algorithm: "ES256"}, {Name: hsRing, Algorithm: "HS256"}},
		Clients: fmt.Sprintf(portalEntry, r.portal.Hash, providerURL, jwks),
		EditConfig: func(config string) string {
			config = regexp.MustCompile(`(?m)^issuer: .*`).ReplaceAllString(config, "issuer: "+issuerURL)
			return regexp.MustCompile(`(?m)^keys: \{`).ReplaceAllString(config, "${0}cache_file: "+cacheFile+", ")
		},
	})
	r.replica = r.stack.Signet(0)
	r.Active, r.Inactive = map[string]string{}, map[string]string{}
	r.BeforeEnd = map[string]redisKey{}

	r.revokeKey(t)
	r.logOutAll(t)
	r.changeKeys(t)
	r.revoke(t)
	r.federate(t)
	r.refreshSession(t)
	r.listFates(t)

	dir := recordingDir(t, "deployments")
	r.save(t, dir)
	checkDeployment(t, dir)
}

// A recorder uses a deployment, and notes the responses.
type recorder struct {
	deployment

	stack       *harness.Stack
	replica     *harness.Signet
	portal      harness.Client
	providerKey *ecdsa.PrivateKey
}

// run runs a command. Its record has the flags, so they must not have an absolute path.
func (r *recorder) run(t *testing.T, args ...string) string {
	t.Helper()
	dir, config := filepath.Split(r.stack.Config(0))
	command := harness.Command{VaultToken: r.stack.Vault.RootToken, Dir: dir}
	return command.Run(t, append(args, "--config", config)...).Want(t, 0).Stdout
}

// note notes that an access token was issued, and returns it.
func (r *recorder) note(t *testing.T, token string) string {
	t.Helper()
	r.JTIs = append(r.JTIs, fmt.Sprint(harness.Claims(t, token)["jti"]))
	return token
}

func (r *recorder) issue(t *testing.T, client harness.Client, subject, ring string) string {
	t.Helper()
	body := map[string]any{"subject": subject}
	if ring == esRing { // the default
		return r.note(t, r.replica.PostJSON(t, "/v1/tokens", client, body).Want(t, http.StatusOK).String(t, "access_token"))
	}
	return r.note(t, r.replica.IssueWithRing(t, client, subject, ring))
}

func (r *recorder) logIn(t *testing.T, client harness.Client, subject string) (access, refresh string) {
	t.Helper()
	access, refresh = r.replica.StartSession(t, client, subject)
	return r.note(t, access), refresh
}

func (r *recorder) refresh(t *testing.T, token string) (access, successor string) {
	t.Helper()
	return r.tokens(t, r.replica.Refresh(t, r.stack.Demo, token))
}

// tokens notes a response's access token, and returns it with any refresh token.
func (r *recorder) tokens(t *testing.T, resp harness.Response) (access, refresh string) {
	t.Helper()
	refresh, _ = resp.Want(t, http.StatusOK).JSON["refresh_token"].(string)
	return r.note(t, resp.String(t, "access_token")), refresh
}

// willEnd notes a session that is about to be ended.
func (r *recorder) willEnd(t *testing.T, how string, client harness.Client, access, refresh string) {
	t.Helper()
	r.Inactive["session ended by "+how] = access
	r.Ended = append(r.Ended, endedSession{How: how, Client: client.ID, Token: refresh})
	maps.Copy(r.BeforeEnd, r.readRedis(t, fmt.Sprint("signet:s:", harness.Claims(t, access)["sid"])))
}

// revokeKey revokes the first version of esRing.
func (r *recorder) revokeKey(t *testing.T) {
	r.Inactive["revoked key"] = r.issue(t, r.stack.Demo, "user:alice", esRing)
	r.run(t, "keys", "revoke", "--kid", harness.KID(t, r.Inactive["revoked key"]), "--yes")
}

// logOutAll logs out all users, and waits until that covers no new token or session.
func (r *recorder) logOutAll(t *testing.T) {
	r.Inactive["no session, logout of all users"] = r.issue(t, r.stack.Demo, "user:alice", esRing)
	r.run(t, "sessions", "revoke-all", "--yes")
	covered := time.Now().Add(keyTimes.ClockSkew)
	harness.Eventually(t, maxWait, "users can log in again", func() bool {
		return time.Now().Unix() > covered.Unix() && r.replica.Metric(t, "signet_mackey_version", "") == 2
	})
}

// changeKeys leaves esRing with a signing and a published version, and hsRing with a deactivated
// and a signing one.
func (r *recorder) changeKeys(t *testing.T) {
	demo, vault := r.stack.Demo, r.stack.Vault
	r.Active["deactivated HS256 version"] = r.issue(t, demo, "user:alice", hsRing)

	r.run(t, "keys", "rotate", "--ring", esRing, "--yes")
	// Vault computes no HMAC with a deactivated version, so only Redis has what its kid comes from.
	harness.Eventually(t, maxWait, "the HS256 kid is in Redis", func() bool {
		return r.stack.Redis.Client.HExists(t.Context(), "signet:kids:"+hsRing, "1.proof").Val()
	})
	vault.Rotate(t, hsRing)
	vault.Configure(t, hsRing, map[string]any{"min_encryption_version": 2})
	harness.Eventually(t, maxWait, "the replica has the new versions", func() bool {
		r.KIDs = r.replica.KIDs(t)
		return len(r.KIDs) == 2 && r.stack.Redis.Client.HExists(t.Context(), "signet:kids:"+hsRing, "2.proof").Val()
	})

	r.Active["ES256"] = r.issue(t, demo, "user:alice", esRing)
	r.Active["HS256"] = r.issue(t, demo, "user:alice", hsRing)
}

// revoke revokes tokens and sessions in each way that leaves another key in Redis.
func (r *recorder) revoke(t *testing.T) {
	demo, other := r.stack.Demo, r.stack.Other
	r.Inactive["revoked token"] = r.issue(t, demo, "user:bob", esRing)
	r.replica.Post(t, "/oauth2/revoke", demo, url.Values{"token": {r.Inactive["revoked token"]}}).Want(t, http.StatusOK)

	access, refresh := r.logIn(t, demo, "user:bob")
	r.willEnd(t, "revocation", demo, access, refresh)
	r.replica.Post(t, "/oauth2/revoke", demo, url.Values{"token": {refresh}}).Want(t, http.StatusOK)

	_, first := r.logIn(t, demo, "user:bob")
	_, refresh = r.refresh(t, first)
	access, refresh = r.refresh(t, refresh)
	r.willEnd(t, "reuse", demo, access, refresh)
	r.replica.Refresh(t, demo, first).WantError(t, http.StatusBadRequest, "invalid_grant")

	for _, logout := range []struct {
		client         harness.Client
		subject, query string
	}{
		{client: demo, subject: "user:carol", query: "subject=user:carol"},
		{client: demo, subject: "user:dave", query: "subject=user:dave&client=demo"},
		{client: other, subject: "user:erin", query: "client=other"},
	} {
		access, refresh := r.logIn(t, logout.client, logout.subject)
		r.Inactive["no session, "+logout.query] = r.issue(t, logout.client, logout.subject, esRing)
		r.willEnd(t, logout.query, logout.client, access, refresh)
		r.replica.Request(t, http.MethodDelete, "/v1/sessions?"+logout.query, demo).Want(t, http.StatusOK)
	}
}

// federate logs in two users of the identity provider, which then logs out the first.
func (r *recorder) federate(t *testing.T) {
	sign := func(user string, claims map[string]any) string {
		now := time.Now().Unix()
		maps.Copy(claims, map[string]any{"iss": providerURL, "aud": "portal", "sub": user, "iat": now, "exp": now + 600, "jti": rand.Text()})
		return harness.SignJWT(t, r.providerKey, claims)
	}
	exchange := func(user, tokenType string) (access, refresh string) {
		return r.tokens(t, r.replica.Post(t, "/oauth2/token", r.portal, url.Values{
			"grant_type":           {"urn:ietf:params:oauth:grant-type:token-exchange"},
			"subject_token":        {sign(user, map[string]any{"groups": []string{"staff"}, "email": user + "@example.com", "act": map[string]string{"sub": "support"}})},
			"subject_token_type":   {"urn:ietf:params:oauth:token-type:id_token"},
			"requested_token_type": {"urn:ietf:params:oauth:token-type:" + tokenType},
		}))
	}
	events := map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}}

	r.Inactive["no session, provider's logout"], _ = exchange("frank", "access_token")
	access, refresh := exchange("frank", "refresh_token")
	r.willEnd(t, "provider's logout", r.portal, access, refresh)
	r.replica.Post(t, "/oauth2/logout", r.portal, url.Values{"logout_token": {sign("frank", map[string]any{"events": events})}}).Want(t, http.StatusOK)

	r.Active["federated session"], r.Federated.Token = exchange("grace", "refresh_token")
	r.Federated.Logout = sign("grace", map[string]any{"events": events})
}

// refreshSession refreshes a session twice, and retries each refresh. The session keeps the ring and
// the lifetime that its login asks for.
func (r *recorder) refreshSession(t *testing.T) {
	login := map[string]any{"subject": "user:alice", "refresh": true, "ring": hsRing, "ttl": "3m"}
	_, token := r.tokens(t, r.replica.PostJSON(t, "/v1/tokens", r.stack.Demo, login))
	r.Session = []string{token}
	for range 2 {
		r.refresh(t, token)
		r.Active["session"], token = r.refresh(t, token)
		r.Session = append(r.Session, token)
	}
	r.Time = time.Now().UTC()
}

// listFates notes why the sessions ended.
func (r *recorder) listFates(t *testing.T) {
	r.Fates = map[string][]fate{}
	for _, subject := range []string{"user:alice", "user:bob", "user:carol", "idp:frank"} {
		var list struct{ Sessions []fate }
		decode(t, r.run(t, "sessions", "list", "--subject", subject, "--ended", "-o", "json"), &list)
		if len(list.Sessions) == 0 {
			t.Fatalf("%s has no session", subject)
		}
		r.Fates[subject] = list.Sessions
	}
}

// save stops the replica and writes the fixture.
func (r *recorder) save(t *testing.T, dir string) {
	decode(t, r.run(t, "keys", "list", "-o", "json"), &r.KeyList)
	stackDir := filepath.Dir(r.stack.Config(0))
	harness.Eventually(t, maxWait, "the key cache is up to date", func() bool {
		cache, _ := os.ReadFile(filepath.Join(stackDir, cacheFile)) // missing at first
		return bytes.Contains(cache, []byte(r.KIDs[0])) && bytes.Contains(cache, []byte(r.KIDs[1]))
	})
	harness.Eventually(t, maxWait, "the replica has reported both keys", func() bool {
		reports, _, err := r.stack.Redis.State().Replicas.Read(t.Context())
		return err == nil && len(reports) == 1 && len(reports[0].JWKS) == len(r.KIDs)
	})
	r.Reports = r.readRedis(t, "signet:seen:replicas*") // a replica that stops deletes its report
	r.replica.Stop(t)

	for name, source := range map[string]string{
		cacheFile:    filepath.Join(stackDir, cacheFile),
		clientsFile:  filepath.Join(stackDir, clientsFile),
		recordsFile:  r.stack.Records(0),
		commandsFile: r.stack.Records(0) + audit.CommandsSuffix,
	} {
		testutil.WriteIn(t, dir, name, testutil.ReadFile(t, source))
	}
	// Copy the log first, because reading the secrets below is misuse.
	testutil.WriteIn(t, dir, vaultLogFile, compress(t, testutil.ReadFile(t, r.stack.Vault.AuditLog(t))))
	r.readVault(t)
	r.Redis = r.readRedis(t, "*")

	text, err := json.MarshalIndent(r.deployment, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	testutil.WriteIn(t, dir, stateFile, append(text, '\n'))
}

func compress(t *testing.T, data []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(data) // Close returns the error
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// readVault reads the audit device's salt, the revocation log and a backup of each key.
func (r *recorder) readVault(t *testing.T) {
	vault := r.stack.Vault
	devices, _ := vault.Must(t, "LIST", "sys/raw/audit", nil)["keys"].([]any)
	// By default, Vault takes a leading "4" for the mark of a compressed value, and drops it.
	salt := vault.Must(t, http.MethodGet, fmt.Sprint("sys/raw/audit/", devices[0], "salt?compressed=false"), nil)
	r.AuditSalt = fmt.Sprint(salt["value"])

	r.Log = logSecrets{}
	names, _ := vault.Must(t, "LIST", logMount+"/metadata/log", nil)["keys"].([]any)
	for _, name := range names {
		r.Log[fmt.Sprint(name)] = vault.Must(t, http.MethodGet, fmt.Sprint(logMount, "/data/log/", name), nil)["data"]
	}

	r.VaultKeys = map[string]json.RawMessage{}
	for _, key := range []string{esRing, hsRing, macKey} {
		vault.Configure(t, key, map[string]any{"exportable": true, "allow_plaintext_backup": true})
		backup, err := base64.StdEncoding.DecodeString(fmt.Sprint(vault.Must(t, http.MethodGet, "transit/backup/"+key, nil)["backup"]))
		if err != nil {
			t.Fatal(err)
		}
		// Undo the settings that the backup needed, because Signet rejects such a key.
		r.VaultKeys[key] = regexp.MustCompile(`("exportable"|"allow_plaintext_backup"):true`).ReplaceAll(backup, []byte("$1:false"))
	}
}

func (r *recorder) readRedis(t *testing.T, pattern string) map[string]redisKey {
	t.Helper()
	ctx, client := t.Context(), r.stack.Redis.Client
	names, err := client.Keys(ctx, pattern).Result()
	if len(names) == 0 {
		t.Fatalf("no key matches %s: %v", pattern, err)
	}

	keys := map[string]redisKey{}
	for _, name := range names {
		var key redisKey
		switch kind := client.Type(ctx, name).Val(); kind {
		case "string":
			key.String = []byte(client.Get(ctx, name).Val())
		case "hash":
			key.Hash = client.HGetAll(ctx, name).Val()
		case "zset":
			for _, z := range client.ZRangeWithScores(ctx, name, 0, -1).Val() {
				key.SortedSet = append(key.SortedSet, member{Score: z.Score, Value: fmt.Append(nil, z.Member)})
			}
		case "none":
			continue // expired since it was listed
		default:
			t.Fatalf("cannot record %s, which is a %s", name, kind)
		}
		if ttl := client.PTTL(ctx, name).Val(); ttl > 0 {
			key.Expires = time.Now().Add(ttl).UTC()
		}
		keys[name] = key
	}
	return keys
}
