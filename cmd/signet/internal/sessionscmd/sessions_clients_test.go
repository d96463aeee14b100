package sessionscmd

import (
	"fmt"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/testutil"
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
