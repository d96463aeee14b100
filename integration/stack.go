package integration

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

// Options are the options of New. Their zero values are valid, and so is a nil *Options.
type Options struct {
	// What runs:

	// Replicas is the number of replicas; 0 = 1.
	Replicas int
	// Keeper runs a keeper inside each replica.
	Keeper bool
	// Binary is the path of the signet program that runs `signet vault init` and the first
	// replicas; "" = the one of this tree. Replicas that start later run Stack.Binary.
	Binary string
	// ServersOf is another stack, whose Vault and Redis this one shares; nil = this stack has
	// its own. Stacks that share servers need different names, so Name is then required.
	ServersOf *Stack
	// Raft gives Vault integrated storage, which has snapshots: see NewRaftVault.
	Raft bool
	// TLS makes Vault serve https too, with this certificate: see Vault.TLSAddr.
	TLS *redistest.PEMFiles
	// Audit makes Vault keep an audit log: see Vault.AuditLog.
	Audit bool
	// RedisServers are servers that the test has started for the replicas; nil = New starts a
	// single one.
	RedisServers *RedisServers

	// The configuration of the replicas:

	// Name is the name of the deployment; "" = the default.
	Name string
	// Rings are the key rings; nil = one ring for ES256, named signet-es256 by default.
	Rings []Ring
	// Times are the key times; nil = the shortest that the guards allow, but with a rotation
	// period of a day.
	Times *KeyTimes
	// Refresh has keys and values of the section refresh, such as "grace": "0s".
	Refresh map[string]string
	// Records is the directory for the issuance records; "" = the stack's own directory.
	Records string
	// Fsync is audit.fsync; "" = the default.
	Fsync string
	// Clients are more entries for the list `clients:` in clients.yaml, indented by two.
	Clients string
	// EditConfig changes the text of each configuration before it is written; nil = no change.
	EditConfig func(config string) string
	// InitFlags are more flags for `signet vault init`.
	InitFlags []string
	// LogLevel is the replicas' --log-level; "" = info. Long tests set "warn": the harness keeps
	// the whole log in memory, and at info a long test logs hundreds of megabytes.
	LogLevel string

	// What the test does:

	// BeforeServe runs after `signet vault init`, and before the first replica starts.
	BeforeServe func(*Stack)
	// Patient makes the methods of Signet repeat requests that are answered 503, as clients do. A
	// replica answers 503 if Redis takes too long, which happens on a busy machine.
	Patient bool
}

// RedisServers says how the replicas find several Redis servers: the section redis of their
// configuration.
type RedisServers struct {
	// Addresses are the addresses, host:port, of the Sentinels if MasterName is set, of some nodes
	// of the cluster if Cluster is set, and otherwise of a single server.
	Addresses  []string
	MasterName string // of the master that the Sentinels watch
	Cluster    bool
}

// Ring is a key ring in the configuration of the replicas.
type Ring struct {
	Name, Algorithm string
	// RSABits is the size of an RSA key; 0 = Signet's default.
	RSABits int
}

// Stack is a running deployment of Signet: one or more replicas with their Vault and Redis.
type Stack struct {
	Vault *Vault
	Redis *Redis // nil with Options.RedisServers
	// VaultLink and RedisLink are the proxies through which the replicas reach Vault and Redis.
	// A test cuts one to simulate an outage. RedisLink is nil with Options.RedisServers.
	VaultLink, RedisLink *Proxy
	// Demo may use every grant, introspect all tokens, and list and end all sessions.
	Demo Client
	// Other is a second login service. It may list and end only its own sessions.
	Other Client
	// CredentialsDir holds the files role_id and secret_id that `signet vault init` wrote for
	// the replicas, KeeperCredentialsDir those for a keeper.
	CredentialsDir, KeeperCredentialsDir string

	// RevokedKIDs is keys.revoked_kids of replicas that start later. Tests may change it.
	RevokedKIDs []string
	// Binary is the path of the signet program for replicas that start later. Tests may change
	// it, for example to that of SignetAt.
	Binary string

	signets []*Signet
	dir     string // contains the configurations, clients.yaml and the credentials
	issuer  string // the issuer of all replicas, which is the URL of the first replica
	options Options
}

// New starts Vault, Redis and the replicas, and returns when every replica can sign.
// Everything ends with the test.
func New(t testing.TB, options *Options) *Stack {
	t.Helper()
	// With -short this skips the test. startServers could not: it calls NewRedis in another
	// goroutine, where t.Skip does not end the test.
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
	// Cleanups run in reverse order, so this one runs when all replicas have ended.
	t.Cleanup(func() { s.checkLogs(t) })
	for range max(1, s.options.Replicas) {
		s.StartSignet(t)
	}
	for _, signet := range s.signets {
		signet.WaitReady(t)
	}
	return s
}

// startServers starts Vault and Redis at the same time, and a proxy in front of each. With
// Options.ServersOf it starts only the proxies.
func (s *Stack) startServers(t testing.TB) {
	t.Helper()
	var starting sync.WaitGroup
	shared := s.options.ServersOf
	switch {
	case shared != nil:
		s.Redis = shared.Redis
	case s.options.RedisServers == nil:
		starting.Go(func() { s.Redis = NewRedis(t) })
	}
	switch {
	case shared != nil:
		s.Vault = shared.Vault
	case s.options.Raft:
		s.Vault = NewRaftVault(t)
	case s.options.TLS != nil:
		s.Vault = newTLSVault(t, s.options.TLS)
	default:
		s.Vault = NewVault(t)
	}
	starting.Wait()
	if s.options.Audit {
		s.Vault.EnableAudit(t)
	}
	s.VaultLink = NewProxy(t, strings.TrimPrefix(s.Vault.Addr, "http://"))
	if s.Redis != nil {
		s.RedisLink = NewProxy(t, s.Redis.Addr)
	}
}

// Signet returns the i-th replica, counted from 0.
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

// vaultInit runs `signet vault init`, as an operator does to prepare Vault. Only this command
// gets the root token.
func (s *Stack) vaultInit(t testing.TB) {
	t.Helper()
	// The command needs a complete configuration, but uses neither the issuer nor the addresses.
	// StartSignet writes the real ones.
	s.issuer = "http://" + FreeAddr(t)
	config := s.writeConfig(t, "init.yaml", FreeAddr(t), FreeAddr(t))
	args := append([]string{
		"vault", "init", "--config", config,
		"--credentials-dir", s.CredentialsDir, "--keeper-credentials-dir", s.KeeperCredentialsDir,
	}, s.options.InitFlags...)
	Command{Program: s.Binary, VaultToken: s.Vault.RootToken}.Run(t, args...).Want(t, 0)
}

// checkLogs runs at the end of every test that has a Stack. It fails the test if the log or
// the issuance records of a replica contain a token or a secret, or if the race detector has
// found a race in a replica.
func (s *Stack) checkLogs(t testing.TB) {
	t.Helper()
	secrets := s.secrets()
	for _, signet := range s.signets {
		log := signet.Log()
		if strings.Contains(log, "WARNING: DATA RACE") {
			t.Errorf("data race in signet:\n%s", tail(log, 8000))
		}
		if s.options.Binary == "" { // in the logs of older releases, members had different types
			checkMemberTypes(t, log)
		}
		records, err := os.ReadFile(signet.records)
		if err != nil {
			t.Errorf("the issuance records: %v", err)
		}
		checkSecrets(t, log+string(records), secrets)
	}
}

// checkSecrets fails the test if a log contains one of the secrets.
func checkSecrets(t testing.TB, log string, secrets []string) {
	t.Helper()
	// Searching a long log for thousands of tokens would take too long. All tokens have the same
	// few prefixes, so the log is searched for each prefix once, and for a whole token only if the
	// log contains its prefix.
	prefixes := map[string]bool{} // by prefix, whether the log contains it
	for _, secret := range secrets {
		prefix := secret[:min(8, len(secret))]
		if _, known := prefixes[prefix]; !known {
			prefixes[prefix] = strings.Contains(log, prefix)
		}
		if prefixes[prefix] && strings.Contains(log, secret) {
			t.Errorf("signet's log contains a secret that begins with %.12q", secret)
		}
	}
}

// secrets returns what must not be in any log: the clients' secrets, the secret ids for Vault,
// and the tokens that the replicas have issued.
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

// Client is a client in clients.yaml.
type Client struct {
	ID, Secret string
	Hash       string // of the secret, for the client's entry in clients.yaml
}

// NewClient returns a client with a new secret.
func NewClient(t testing.TB, id string) Client {
	t.Helper()
	secret, hash := clients.NewSecret()
	return Client{ID: id, Secret: secret, Hash: hash}
}
