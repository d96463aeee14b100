package harness

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"signet/clients"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// Options configures [New]. Both the zero value and a nil pointer are valid.
type Options struct {
	// Processes.

	// Replicas is the number of replicas. The default is 1.
	Replicas int
	// Keeper enables a keeper in each replica.
	Keeper bool
	// Binary is the signet binary used for `signet vault init` and the initial replicas. By
	// default, it is built from this source tree. Replicas that are started later use
	// Stack.Binary.
	Binary string
	// ShareServersWith, if set, is an existing stack whose Vault and Redis the new stack
	// uses. Name must then be set too, because deployments on the same servers need
	// distinct names.
	ShareServersWith *Stack
	// Raft makes Vault use integrated storage, which supports snapshots. See
	// [NewRaftVault].
	Raft bool
	// TLS makes Vault also serve HTTPS with this certificate. See Vault.TLSAddr.
	TLS *redistest.PEMFiles
	// Audit enables Vault's audit log. See Vault.AuditLog.
	Audit bool
	// AuditByAPI is like Audit, but uses the API on OpenBao too. Only such a device can be
	// disabled through the API.
	AuditByAPI bool
	// RedisServers describes Redis servers that the test has started itself. If it is nil,
	// New starts a single server.
	RedisServers *RedisServers

	// Replica configuration.

	// Name, if set, is the deployment name.
	Name string
	// Rings defaults to a single ES256 ring, signet-es256.
	Rings []Ring
	// Times defaults to the shortest durations that pass Signet's configuration validation,
	// except that the rotation period is one day.
	Times *KeyTimes
	// Refresh holds settings for the refresh section, such as "grace": "0s".
	Refresh map[string]string
	// Records is the directory for issuance records. It defaults to the stack's temporary
	// directory.
	Records string
	// Fsync, if set, is the value of the audit.fsync setting.
	Fsync string
	// Clients holds additional clients.yaml entries, indented by two spaces.
	Clients string
	// EditConfig, if set, is called to modify each configuration file before it is written.
	EditConfig func(config string) string
	// InitFlags are additional flags for `signet vault init`.
	InitFlags []string
	// LogLevel is the replicas' --log-level. The default is "info". Long tests use "warn",
	// because logs are held in memory and would otherwise grow to hundreds of megabytes.
	LogLevel string

	// Test behavior.

	// BeforeServe is called after `signet vault init` and before the first replica starts.
	BeforeServe func(*Stack)
	// RetryOn503 makes the HTTP methods of [Signet] retry after a 503, as real clients do.
	// Replicas return 503 when Redis is slow, which can happen on a busy machine.
	RetryOn503 bool
}

// RedisServers describes the redis section of the replicas' configuration.
type RedisServers struct {
	// Addresses holds host:port addresses. They identify the Sentinels if MasterName is
	// set, the seed nodes if Cluster is set, and a single server otherwise.
	Addresses  []string
	MasterName string // the master that the Sentinels monitor
	Cluster    bool
}

// A Ring is a key ring in the replicas' configuration.
type Ring struct {
	Name, Algorithm string
	// RSABits is the RSA key size. Zero selects Signet's default.
	RSABits int
}

// A Stack is a running deployment: one or more replicas with their Vault and Redis.
type Stack struct {
	Vault *Vault
	Redis *Redis // nil if Options.RedisServers is set
	// VaultLink and RedisLink are the proxies through which the replicas reach Vault and
	// Redis. A test can call [Proxy.Cut] to simulate an outage. RedisLink is nil if
	// Options.RedisServers is set.
	VaultLink, RedisLink *Proxy
	// Demo is a client that may use every grant, introspect any token, and list and revoke
	// any session.
	Demo Client
	// Other is a second client that acts as a login service. It may list and revoke only
	// its own sessions.
	Other Client
	// CredentialsDir and KeeperCredentialsDir hold the role_id and secret_id files that
	// `signet vault init` wrote for the replicas and the keeper, respectively.
	CredentialsDir, KeeperCredentialsDir string

	// RevokedKIDs is the keys.revoked_kids setting. Tests may change it. A change affects
	// only replicas that are started afterward.
	RevokedKIDs []string
	// Binary is the signet binary that replicas run. Tests may change it, for example to
	// the result of [PreviousBinary]. A change affects only replicas that are started afterward.
	Binary string

	signets []*Signet
	dir     string // holds configurations, clients.yaml and credentials
	issuer  string // the first replica's URL, which all replicas use as their issuer
	options Options
}

// New starts Vault, Redis and the replicas, and waits until every replica can sign.
// Everything is stopped when the test ends.
func New(t testing.TB, options *Options) *Stack {
	t.Helper()
	// Under -short, the test must be skipped here, because startServers calls NewRedis in
	// another goroutine, where t.Skip would not end the test.
	realtest.Use(t, "real servers")
	s := &Stack{dir: t.TempDir()}
	if options != nil {
		s.options = *options
	}
	s.Binary = s.options.Binary
	if s.Binary == "" {
		s.Binary = SignetBinary(t)
	}
	if s.options.Times == nil {
		s.options.Times = &defaultTimes
	}
	if len(s.options.Rings) == 0 {
		s.options.Rings = []Ring{{Name: cmp.Or(s.options.Name, "signet") + "-es256", Algorithm: "ES256"}}
	}
	s.startServers(t)
	s.CredentialsDir = filepath.Join(s.dir, "credentials")
	s.KeeperCredentialsDir = filepath.Join(s.dir, "keeper")
	s.Demo = NewClient(t, "demo")
	s.Other = NewClient(t, "other")
	s.writeClients(t)
	s.vaultInit(t)
	if s.options.BeforeServe != nil {
		s.options.BeforeServe(s)
	}
	// Cleanups run in reverse order, so this runs after the replicas have exited.
	t.Cleanup(func() { s.checkLogs(t) })
	for range max(1, s.options.Replicas) {
		s.StartSignet(t)
	}
	for _, signet := range s.signets {
		signet.WaitReady(t)
	}
	return s
}

// startServers starts Vault and Redis concurrently, each behind a proxy. If
// Options.ShareServersWith is set, it starts only the proxies.
func (s *Stack) startServers(t testing.TB) {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait() // starting Vault can skip or fail the test, which must outlast the goroutine
	shared := s.options.ShareServersWith
	switch {
	case shared != nil:
		s.Redis = shared.Redis
	case s.options.RedisServers == nil:
		wg.Go(func() { s.Redis = NewRedis(t) })
	}
	switch {
	case shared != nil:
		s.Vault = shared.Vault
	case s.options.Raft:
		s.Vault = NewRaftVault(t)
	case s.options.TLS != nil:
		s.Vault = NewTLSVault(t, s.options.TLS)
	default:
		s.Vault = NewVault(t)
	}
	wg.Wait()
	switch {
	case s.options.AuditByAPI:
		s.Vault.enableAuditByAPI(t)
	case s.options.Audit:
		s.Vault.EnableAudit(t)
	}
	s.VaultLink = NewProxy(t, strings.TrimPrefix(s.Vault.Addr, "http://"))
	if s.Redis != nil {
		s.RedisLink = NewProxy(t, s.Redis.Addr)
	}
}

// Signet returns the replica with index i, starting at 0.
func (s *Stack) Signet(i int) *Signet { return s.signets[i] }

// Config returns the path of the i-th replica's configuration.
func (s *Stack) Config(i int) string {
	return filepath.Join(s.dir, "signet-"+strconv.Itoa(i)+".yaml")
}

// Replicas returns how many replicas were started.
func (s *Stack) Replicas() int { return len(s.signets) }

// Records returns the path of the i-th replica's issuance records.
func (s *Stack) Records(i int) string { return s.signets[i].records }

// AllRecords returns the paths of the issuance records of all replicas.
func (s *Stack) AllRecords() []string {
	all := make([]string, len(s.signets))
	for i := range s.signets {
		all[i] = s.Records(i)
	}
	return all
}

// vaultInit runs `signet vault init`, the only command that is given the root token.
func (s *Stack) vaultInit(t testing.TB) {
	t.Helper()
	// The command requires a complete configuration but ignores the issuer and the listen
	// addresses, so these are placeholders. StartSignet sets the real values.
	s.issuer = "http://" + FreeAddr(t)
	config := s.writeConfig(t, "init.yaml", FreeAddr(t), FreeAddr(t))
	args := append([]string{
		"vault", "init", "--config", config,
		"--credentials-dir", s.CredentialsDir, "--keeper-credentials-dir", s.KeeperCredentialsDir,
	}, s.options.InitFlags...)
	Command{Program: s.Binary, VaultToken: s.Vault.RootToken}.Run(t, args...).Want(t, 0)
}

// checkLogs fails the test if a replica leaked a token or secret into its log or issuance
// records, or reported a data race. It runs at the end of every test that has a Stack.
func (s *Stack) checkLogs(t testing.TB) {
	t.Helper()
	secrets := s.secrets()
	for _, signet := range s.signets {
		log := signet.Log()
		if strings.Contains(log, "WARNING: DATA RACE") {
			t.Errorf("data race in signet:\n%s", tail(log, 8000))
		}
		checkFieldTypes(t, log)
		records, err := os.ReadFile(signet.records)
		if err != nil {
			t.Errorf("reading issuance records: %v", err)
		}
		checkSecrets(t, log+string(records), secrets)
	}
}

// checkSecrets fails the test if a log contains one of the secrets.
func checkSecrets(t testing.TB, log string, secrets []string) {
	t.Helper()
	// Searching a long log for thousands of tokens is slow. Since the tokens share a few
	// common prefixes, search for a whole token only if its prefix occurs in the log.
	prefixes := map[string]bool{} // whether the log contains each prefix
	for _, secret := range secrets {
		prefix := secret[:min(8, len(secret))]
		if _, ok := prefixes[prefix]; !ok {
			prefixes[prefix] = strings.Contains(log, prefix)
		}
		if prefixes[prefix] && strings.Contains(log, secret) {
			t.Errorf("signet's log contains a secret that begins with %.12q", secret)
		}
	}
}

// secrets returns the values that must never be logged: client secrets, AppRole SecretIDs
// and issued tokens.
func (s *Stack) secrets() []string {
	all := []string{s.Demo.Secret, s.Other.Secret}
	for _, dir := range []string{s.CredentialsDir, s.KeeperCredentialsDir} {
		if secretID, err := os.ReadFile(filepath.Join(dir, "secret_id")); err == nil {
			all = append(all, strings.TrimSpace(string(secretID)))
		}
	}
	for _, signet := range s.signets {
		all = append(all, signet.issued.all()...)
	}
	return all
}

// A Client is an entry in clients.yaml.
type Client struct {
	ID, Secret string
	Hash       string // hash of Secret, as stored in clients.yaml
}

// NewClient returns a client with a new secret.
func NewClient(t testing.TB, id string) Client {
	t.Helper()
	secret, hash := clients.NewSecret()
	return Client{ID: id, Secret: secret, Hash: hash}
}
