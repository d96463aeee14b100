package sessionscmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
)

// setLoginSettings adds settings to the entry of the client "login".
func (f *sessionsFixture) setLoginSettings(settings string) {
	f.t.Helper()
	cfg, err := config.Load(f.config)
	if err != nil {
		f.t.Fatal(err)
	}
	entries := string(testutil.ReadFile(f.t, cfg.Clients.File))
	testutil.WriteFile(f.t, cfg.Clients.File, strings.Replace(entries, "id: login,", "id: login, "+settings+",", 1))
}

// The client started three sessions: one two hours ago, one that is logged out, and one more.
func TestListShowsQuota(t *testing.T) {
	for name, c := range map[string]struct {
		settings, wantCell, wantJSON string
	}{
		"a logout frees nothing": {"session_quota: 5", "3 of 5", `{"used":3,"limit":5}`},
		"only within idle":       {"session_quota: 5, idle: 1h", "2 of 5", `{"used":2,"limit":5}`},
		"exceeded":               {"session_quota: 2", "3 of 2", `{"used":3,"limit":2}`},
		"suspended client":       {"session_quota: 5, enabled: false", "3 of 5", `{"used":3,"limit":5}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			f.setLoginSettings(c.settings)
			f.redis.SetTime(time.Now().Add(-2 * time.Hour))
			f.login("user:alice", "login", "")
			f.redis.SetTime(time.Now())
			f.login("user:alice", "login", "")
			_, sid := f.login("user:bob", "login", "")
			if _, err := f.store.Revoke(t.Context(), sid, refresh.Owner{}); err != nil {
				t.Fatal(err)
			}

			table, _ := f.sessions(clitest.ExitOK, "list")
			text, _ := f.sessions(clitest.ExitOK, "list", "-o", "json")

			var lastColumn []string
			for line := range strings.Lines(table) {
				lastColumn = append(lastColumn, strings.TrimSpace(line[strings.LastIndex(line, "  "):]))
			}
			expect.Equal(t, "last column", lastColumn, []string{"QUOTA USED", c.wantCell, "-"})

			var result struct{ Clients []map[string]json.RawMessage }
			if err := json.Unmarshal([]byte(strings.Join(strings.Fields(text), "")), &result); err != nil || len(result.Clients) != 2 {
				t.Fatalf("got %v, want two clients:\n%s", err, text)
			}
			expect.Equal(t, "login's session_quota", string(result.Clients[0]["session_quota"]), c.wantJSON)
			expect.Equal(t, "orders' session_quota", string(result.Clients[1]["session_quota"]), "")
		})
	}
}

// Only a client with a quota costs a count, whose failure must not be shown as an unused quota.
func TestListCountsOnlyForQuotas(t *testing.T) {
	f := newSessionsFixture(t)
	f.redis.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
		if command == "ZCOUNT" {
			peer.WriteError("ERR cannot count")
		}
		return command == "ZCOUNT"
	})

	table, _ := f.sessions(clitest.ExitOK, "list")
	header, _, _ := strings.Cut(table, "\n")
	expect.Equal(t, "header without quotas", strings.Fields(header), []string{"CLIENT", "SESSIONS", "LAST", "USED"})

	f.setLoginSettings("session_quota: 5")
	_, stderr := f.sessions(clitest.ExitFailed, "list")
	clitest.WantContains(t, stderr, "redis at "+f.redis.Addr(), "cannot count")
}
