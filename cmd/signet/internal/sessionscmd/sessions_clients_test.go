package sessionscmd

import (
	"fmt"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestClientsAreLoadedOnlyIfNeeded(t *testing.T) {
	f := newSessionsFixture(t)
	cfg, err := config.Load(f.config)
	if err != nil {
		t.Fatal(err)
	}
	_, sid := f.login("user:bob", "login", "")
	allocations := func(clients int, command string) float64 {
		var text strings.Builder
		text.WriteString("clients:\n")
		for n := range clients {
			fmt.Fprintf(&text, "  - {id: c%d, grants: [issue], audiences: [api], subjects: ['user:*']}\n", n)
		}
		testutil.WriteFile(t, cfg.Clients.File, text.String())
		return testing.AllocsPerRun(1, func() { f.sessions(clitest.ExitOK, strings.Fields(command)...) })
	}

	const many = 2000 // loading takes over 50 allocations for each
	for _, command := range []string{"list --subject user:eve", "revoke --yes --sid=" + sid} {
		if extra := allocations(many, command) - allocations(1, command); extra > 25*many {
			t.Errorf("%s: got %v more allocations with %d clients than with one", command, extra, many)
		}
	}
}

func TestListDoesNotTrustOutdatedClientsFile(t *testing.T) {
	const disabled = "clients: [{id: login, enabled: false}]"

	for name, c := range map[string]struct{ replicaIsCurrent, wantListed bool }{
		"the replica has disabled the client too": {replicaIsCurrent: true},
		"the replica still serves the client":     {wantListed: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			f.stopReplicas()
			_, sid := f.login("user:bob", "login", "")
			path, atReplica := f.clientsFile()
			testutil.WriteFile(t, path, disabled)
			if c.replicaIsCurrent {
				atReplica = disabled
			}
			clitest.NewReplica(t, f.redis, "a")(atReplica)

			stdout, _ := f.sessions(clitest.ExitOK, "list", "--subject", "user:bob", "-o", "json")

			expect.Equal(t, "session is listed", strings.Contains(stdout, sid), c.wantListed)
		})
	}
}
