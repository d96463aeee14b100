package setupcmd

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
)

// The lookup reaches the active node, and the login reaches a standby. The cluster also redacts its
// addresses.
func TestNewSecretIDBehindLoadBalancer(t *testing.T) {
	var lookedUp atomic.Int64
	node := &fakeNode{onLookup: func() { lookedUp.Store(time.Now().UnixMilli()) }}
	node.responses = map[string]http.HandlerFunc{
		"sys/leader": clitest.Respond(http.StatusOK, `{"ha_enabled":true,"leader_address":""}`),
		"auth/approle/login": func(w http.ResponseWriter, r *http.Request) {
			standby := &fakeNode{}
			if time.Since(time.UnixMilli(lookedUp.Load())) < 900*time.Millisecond {
				standby.lag = 1
			}
			standby.ServeHTTP(w, r)
		},
	}

	stdout, _ := signet.Run(t, clitest.ExitOK, "vault", "secret-id", "new", "--config", startNode(t, node))

	clitest.WantContains(t, stdout, "written")
}

func TestRejectedNewSecretIDNamesStandby(t *testing.T) {
	// A limited-use token makes no lookups, so this node never catches up.
	config := startNode(t, &fakeNode{lag: 1, tokenUses: "5"})

	_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "secret-id", "new", "--config", config)

	clitest.WantContains(t, stderr, "a standby has not received the SecretID")
}

func TestSpentTokenIsNotBlamedOnStandby(t *testing.T) {
	node := &fakeNode{leader: activeNode}
	node.responses = map[string]http.HandlerFunc{
		"sys/wrapping/wrap": clitest.Respond(http.StatusForbidden, `{"errors":["permission denied","invalid token"]}`),
	}

	_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "secret-id", "new", "--for", "app2", "--config", startNode(t, node))

	clitest.WantContains(t, stderr, "wrapping the SecretID")
	if strings.Contains(stderr, "standby") {
		t.Errorf("the error blames a standby: %s", stderr)
	}
}
