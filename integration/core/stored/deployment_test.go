package stored_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/audit"
	"signet/config"
	"signet/integration/harness"
	"signet/testutil"
)

const (
	issuerURL = "https://tokens.example.com"

	esRing = "signet-es256"
	hsRing = "signet-hs256"
	macKey = "signet-refresh"

	logMount = "signet-revocations"
)

// The files of a recorded deployment.
const (
	stateFile    = "state.json" // a deployment
	cacheFile    = "jwks.json"
	clientsFile  = "clients.yaml"
	recordsFile  = "records.jsonl"
	commandsFile = recordsFile + audit.CommandsSuffix
	vaultLogFile = "vault.log.gz"
)

// A deployment holds what a release responded, and what it left in Vault and Redis.
type deployment struct {
	Time time.Time `json:"time"` // just after the last response

	Session  []string          `json:"session"`  // the refresh tokens of a live session, oldest first
	Ended    []endedSession    `json:"ended"`    // sessions that must stay ended
	Active   map[string]string `json:"active"`   // access tokens, by description
	Inactive map[string]string `json:"inactive"` // likewise
	JTIs     []string          `json:"jtis"`     // of all access tokens, in order
	KIDs     []string          `json:"kids"`     // in the JWKS
	KeyList  keyList           `json:"key_list"`

	Redis     map[string]redisKey        `json:"redis"`
	VaultKeys map[string]json.RawMessage `json:"vault_keys"` // as transit/backup returns them, but decoded
	AuditSalt string                     `json:"audit_salt"`

	// Recordings before 0.22.0 lack these members.
	Log       logSecrets          `json:"revocation_log"`
	BeforeEnd map[string]redisKey `json:"before_end"` // the record of each session in Ended, while it was live
	Federated federatedSession    `json:"federated"`

	// Recordings before 0.23.0 lack these.
	Fates   map[string][]fate   `json:"fates"`   // by subject
	Reports map[string]redisKey `json:"reports"` // the running replica's report and clients
}

// A fate is a session in `signet sessions list --ended -o json`.
type fate struct {
	SID       string    `json:"sid"`
	ClientID  string    `json:"client_id"`
	CreatedAt time.Time `json:"created_at"`
	EndedAt   time.Time `json:"ended_at"`
	Ending    string    `json:"ending"`
}

// logSecrets holds the data of the revocation log's secrets, by name.
type logSecrets map[string]any

// A federatedSession is a live session that an identity provider's token started.
type federatedSession struct {
	Token  string `json:"token"`  // the refresh token
	Logout string `json:"logout"` // the provider's logout token, which has not been sent
}

type endedSession struct {
	How    string `json:"how"`
	Client string `json:"client"`
	Token  string `json:"token"` // the newest refresh token
}

// A keyList is the part of `signet keys list -o json` that does not change with time.
type keyList struct {
	Rings []struct {
		Ring     string `json:"ring"`
		Versions []struct {
			Version   int       `json:"version"`
			KID       string    `json:"kid"`
			CreatedAt time.Time `json:"created_at"`
		} `json:"versions"`
	} `json:"rings"`
	Revoked []struct {
		KID     string `json:"kid"`
		Ring    string `json:"ring"`
		Version int    `json:"version"`
	} `json:"revoked"`
}

// A redisKey has one of three kinds of value.
type redisKey struct {
	String    []byte            `json:"string,omitempty"`
	Hash      map[string]string `json:"hash,omitempty"`
	SortedSet []member          `json:"members,omitempty"`
	TextSet   []redis.Z         `json:"zset,omitempty"` // a sorted set in recordings before 0.23.0
	Expires   time.Time         `json:"expires,omitzero"`
}

// A member of a sorted set can be binary, which a JSON string cannot hold.
type member struct {
	Score float64 `json:"score"`
	Value []byte  `json:"value"`
}

func TestDeployments(t *testing.T) {
	harness.OnlyOn(t, harness.Process) // each release needs a Vault of its own
	t.Parallel()
	forEachRelease(t, "deployments", checkDeployment)
}

func checkDeployment(t *testing.T, dir string) {
	s := restore(t, dir)
	type check struct {
		name string
		run  func(*testing.T)
	}
	checks := []check{
		{"keys", s.checkKeys},
		{"key list", s.checkKeyList},
		{"key cache", s.checkKeyCache},
		{"shared state", s.checkSharedState},
		{"access tokens", s.checkAccessTokens},
		{"ended sessions", s.checkEndedSessions},
		{"session list", s.checkSessionList},
		{"refresh", s.checkRefresh},
		{"retry", s.checkRetry},
		{"reuse", s.checkReuse},
		{"reconcile", s.checkReconcile},
		{"reformatted records", s.checkReformattedRecords},
		{"edited records", s.checkEditedRecords},
		{"token list", s.checkTokenList},
		{"report", s.checkReport},
		{"fingerprint", s.checkFingerprint},
	}
	if s.Log != nil {
		checks = append(checks,
			check{"either store alone", s.checkEitherStore},
			check{"federated session", s.checkFederatedSession},
			check{"trace", s.checkTrace},
		)
	}
	if s.Fates != nil {
		checks = append(checks,
			check{"fates", s.checkFates},
			check{"email address", s.checkAddress},
			check{"replica's report", s.checkReplicaReport},
		)
	}

	for _, c := range checks {
		s.reset(t, s.Redis, s.Log)
		t.Run(c.name, c.run)
	}
}

// A site is a recorded deployment that has been restored. Its Redis is always miniredis, whose
// clock can stand at the time of the recording.
type site struct {
	deployment

	dir    string // a copy of the recording, with a signet.yaml
	cfg    *config.Config
	vault  *harness.Vault
	server *miniredis.Miniredis
}

func restore(t *testing.T, dir string) *site {
	t.Helper()
	s := &site{dir: copyDir(t, dir), server: miniredis.RunT(t)}
	decode(t, s.read(t, stateFile), &s.deployment)
	slices.Sort(s.KIDs) // their order in the JWKS has changed

	vault := harness.NewVault(t)
	s.vault = vault
	vault.EnableAudit(t)
	vault.Must(t, http.MethodPost, "sys/mounts/transit", map[string]string{"type": "transit"})
	for name, backup := range s.VaultKeys {
		vault.Must(t, http.MethodPost, "transit/restore/"+name, map[string][]byte{"backup": backup})
	}
	vault.Must(t, http.MethodPost, "sys/mounts/"+logMount, map[string]string{"type": "kv-v2"})
	harness.Eventually(t, maxWait, "the new engine accepts requests", func() bool {
		status, _ := vault.Do(t, vault.RootToken, http.MethodGet, logMount+"/config", nil)
		return status == http.StatusOK
	})

	testutil.WriteIn(t, s.dir, "secret", "unused") // commands use the root token
	path := testutil.WriteIn(t, s.dir, "signet.yaml", `issuer: `+issuerURL+`
vault:
  address: `+testutil.Intercept(t, vault.Addr, s.hashWithRecordedSalt)+`
  insecure: true
  auth: {method: approle, role_id: {file: secret}, secret_id: {file: secret}}
keeper: {vault: {auth: {method: approle, role_id: {file: keeper/role_id}, secret_id: {file: keeper/secret_id}}}}
rings: [{name: `+esRing+`, algorithm: ES256}, {name: `+hsRing+`, algorithm: HS256}]
redis: {addresses: ["`+s.server.Addr()+`"], insecure: true}
`)
	var err error
	s.cfg, err = config.Load(path)
	must(t, err)
	return s
}

// hashWithRecordedSalt serves sys/audit-hash, because Vault has no way to restore a salt.
func (s *site) hashWithRecordedSalt(w http.ResponseWriter, r *http.Request, forward http.Handler) {
	if r.URL.Path != "/v1/sys/audit-hash/file" {
		forward.ServeHTTP(w, r)
		return
	}
	var request struct{ Input string }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	mac := hmac.New(sha256.New, []byte(s.AuditSalt))
	mac.Write([]byte(request.Input))
	_, _ = fmt.Fprintf(w, `{"data": {"hash": "hmac-sha256:%x"}}`, mac.Sum(nil))
}

func (s *site) connectRedis(t *testing.T) *redis.Client {
	// refresh.Config requires a client that honors context deadlines and does not retry.
	client := redis.NewClient(&redis.Options{Addr: s.server.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// reset replaces the contents of Redis and the revocation log, and gives Redis the recorded time.
func (s *site) reset(t *testing.T, keys map[string]redisKey, log logSecrets) {
	t.Helper()
	s.vault.Must(t, http.MethodDelete, logMount+"/metadata/log/head", nil)
	for name, data := range log {
		s.vault.Must(t, http.MethodPost, logMount+"/data/log/"+name, map[string]any{"data": data})
	}

	s.server.FlushAll()
	s.server.SetTime(s.Time)
	ctx, pipeline := t.Context(), s.connectRedis(t).Pipeline()
	for name, key := range keys {
		switch {
		case key.Hash != nil:
			pipeline.HSet(ctx, name, key.Hash)
		case key.SortedSet != nil:
			for _, m := range key.SortedSet {
				pipeline.ZAdd(ctx, name, redis.Z{Score: m.Score, Member: m.Value})
			}
		case key.TextSet != nil:
			pipeline.ZAdd(ctx, name, key.TextSet...)
		default:
			pipeline.Set(ctx, name, key.String, 0)
		}
		if !key.Expires.IsZero() {
			pipeline.PExpireAt(ctx, name, key.Expires)
		}
	}
	_, err := pipeline.Exec(ctx)
	must(t, err)
}

// has reports whether the release wrote a file. Release 0.1.0 had no key cache, and its commands
// wrote no records.
func (s *site) has(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return err == nil
}

func (s *site) read(t *testing.T, name string) []byte {
	t.Helper()
	return testutil.ReadFile(t, filepath.Join(s.dir, name))
}

// run runs a command of the current binary, which must exit with the given code.
func (s *site) run(t *testing.T, code int, args ...string) (stdout string) {
	t.Helper()
	command := harness.Command{Program: harness.SignetForCommands(t), VaultToken: s.vault.RootToken, Dir: s.dir}
	return command.Run(t, args...).Want(t, code).Stdout
}
