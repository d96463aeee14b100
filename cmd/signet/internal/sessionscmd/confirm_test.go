package sessionscmd

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/testutil"
	"signet/testutil/expect"
)

const staleClients = "clients: [{id: login}]"

// clientsFile returns the path and the text of this host's clients file.
func (f *sessionsFixture) clientsFile() (path, text string) {
	f.t.Helper()
	cfg, err := config.Load(f.config)
	if err != nil {
		f.t.Fatal(err)
	}
	return cfg.Clients.File, string(testutil.ReadFile(f.t, cfg.Clients.File))
}

func TestRevokingClientSaysThatFetchedKeysWereNotCompared(t *testing.T) {
	f := newSessionsFixture(t)
	const text = "clients: [{id: remote, keys: {url: 'https://remote.example.com/keys'}}, {id: local}]"
	f.deploy(text)

	for id, want := range map[string]bool{"remote": true, "local": false} {
		stdout, _ := f.sessions(clitest.ExitOK, "revoke", "--client", id, "--yes")
		expect.Equal(t, id+": the output names the limit", strings.Contains(stdout, "were not compared"), want)
	}
}

func TestRevokingClientChecksReplicas(t *testing.T) {
	remove := func(t *testing.T, path string) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	damage := func(t *testing.T, path string) { testutil.WriteFile(t, path, "clients: [") }

	for name, c := range map[string]struct {
		current, stale         []string // the replicas' names
		change                 func(t *testing.T, path string)
		code                   int
		wantStdout, wantStderr string
	}{
		"all current":         {current: []string{"a", "b"}, wantStdout: "have this host's clients. No other replica was checked:\n  a, b\n"},
		"one stale":           {current: []string{"a"}, stale: []string{"b"}, code: clitest.ExitFailed, wantStderr: "these replicas:\n  b runs 1.0"},
		"no reports":          {code: clitest.ExitFailed, wantStderr: "signet: no replica reports"},
		"no files":            {stale: []string{"a", "b"}, change: remove, wantStdout: "this host has no clients files"},
		"stale without files": {current: []string{"a"}, stale: []string{"b"}, change: remove, code: clitest.ExitFailed, wantStderr: "differs from another replica"},
		"invalid file":        {current: []string{"a"}, change: damage, code: clitest.ExitFailed, wantStderr: "unreadable or invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			token, _ := f.login("user:alice", "login", "")
			path, text := f.clientsFile()
			f.stopReplicas()
			for _, name := range c.current {
				clitest.NewReplica(t, f.redis, name)(text)
			}
			for _, name := range c.stale {
				clitest.NewReplica(t, f.redis, name)(staleClients)
			}
			if c.change != nil {
				c.change(t, path)
			}

			stdout, stderr := f.sessions(c.code, "revoke", "--client", "login", "--yes")

			expect.Equal(t, "session is active", f.isActive(token), false)
			clitest.WantContains(t, stdout, c.wantStdout)
			clitest.WantContains(t, stderr, c.wantStderr)
			expect.Equal(t, "stderr says to repeat the command", strings.Contains(stderr, "this command again"), c.wantStderr != "")
		})
	}
}

func TestOtherRevocationsIgnoreReplicas(t *testing.T) {
	for _, flags := range []string{"--subject user:alice --yes", "--client login --subject user:alice --yes", "--client login --dry-run"} {
		t.Run(flags, func(t *testing.T) {
			f := newSessionsFixture(t)
			clitest.NewReplica(t, f.redis, "a")(staleClients)

			f.sessions(clitest.ExitOK, append([]string{"revoke"}, strings.Fields(flags)...)...)
		})
	}
}

// onWait calls hook when the command begins to wait for the replicas. If no session matched, it has
// read their reports once before its revocation, and twice after. If hook returns true, it has
// answered the read.
func (f *sessionsFixture) onWait(hook func(*server.Peer) bool) {
	var reads atomic.Int32
	f.redis.Server().SetPreHook(func(peer *server.Peer, command string, args ...string) bool {
		return command == "EVALSHA" && slices.Equal(args[1:], []string{"1", "signet:seen:replicas"}) && reads.Add(1) == 4 && hook(peer)
	})
}

func TestRevokingClientCoversTheWait(t *testing.T) {
	replicaPatience = time.Minute
	defer func() { replicaPatience = 0 }()
	f := newSessionsFixture(t)
	_, text := f.clientsFile()
	report := clitest.NewReplica(t, f.redis, "a")
	report(staleClients)

	started := make(chan string, 1)
	f.onWait(func(*server.Peer) bool {
		token, _ := f.login("user:ceo", "login", "") // with the leaked secret
		expect.Equal(t, "session is active at first", f.isActive(token), true)
		started <- token
		report(text)
		return false
	})
	stdout, _ := f.sessions(clitest.ExitOK, "revoke", "--client", "login", "--yes")

	expect.Equal(t, "session is active", f.isActive(<-started), false)
	clitest.WantContains(t, stdout, "Further sessions revoked: 1.")
}

func TestRevokingClientFailsIfReportsCannotBeRead(t *testing.T) {
	f := newSessionsFixture(t)
	f.report(staleClients)
	f.onWait(func(peer *server.Peer) bool {
		peer.WriteError("ERR broken")
		return true
	})

	_, stderr := f.sessions(clitest.ExitFailed, "revoke", "--client", "login", "--yes")

	clitest.WantContains(t, stderr, "the revocation is stored, but the replicas' clients were not checked")
}

func TestStaleReplicaAtOneSiteSparesNoOther(t *testing.T) {
	first, second := newSessionsFixture(t), newSessionsFixture(t)
	clitest.NewReplica(t, first.redis, "a")(staleClients)
	token, _ := second.login("user:alice", "login", "")
	first.onWait(func(*server.Peer) bool {
		expect.Equal(t, "session at the second site is active during the wait", second.isActive(token), false)
		return false
	})

	_, stderr := second.sessions(clitest.ExitFailed, "revoke", "--client", "login", "--yes", "--config", first.config)

	clitest.WantContains(t, stderr, first.config+": the revocation is in effect")
}

func TestRevokingClientFailsIfReplicaMayBeMissing(t *testing.T) {
	f := newSessionsFixture(t)
	token, _ := f.login("user:alice", "login", "")
	_, text := f.clientsFile()
	clitest.NewReplica(t, f.redis, "a")(text)
	f.redis.HDel("signet:seen:replicas", "since")

	_, stderr := f.sessions(clitest.ExitFailed, "revoke", "--client", "login", "--yes")

	expect.Equal(t, "session is active", f.isActive(token), false)
	clitest.WantContains(t, stderr, "the revocation is in effect", "a replica may be missing")
}
