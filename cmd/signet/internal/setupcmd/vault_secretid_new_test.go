package setupcmd

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
)

const activeNode = "https://active.example.com:8200"

// A fakeNode is a node of an OpenBao cluster. It learns of a new SecretID only after lag lookups.
type fakeNode struct {
	lag       int32
	leader    string
	tokenUses string
	wrapFails bool
	onLookup  func()
	responses map[string]http.HandlerFunc // replace the usual responses, by path

	lookups, logins, destroyed atomic.Int32
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	internalError := clitest.Respond(http.StatusInternalServerError, `{"errors":["internal error"]}`)
	lagging := n.lookups.Load() < n.lag

	response := vaultData("{}")
	path := strings.TrimPrefix(r.URL.Path, "/v1/")
	switch path {
	case "sys/leader":
		if r.Header.Get("X-Vault-Namespace") == "" {
			response = clitest.Respond(http.StatusOK, `{"leader_address":"`+n.leader+`"}`)
		}
	case "auth/token/lookup-self":
		response = vaultData(`{"num_uses":` + cmp.Or(n.tokenUses, "0") + `}`)
	case issuerRolePath + "/secret-id":
		response = vaultData(`{"secret_id":"new-secret","secret_id_accessor":"new","keys":["old"]}`)
	case issuerRolePath + "/secret-id-accessor/lookup":
		response = secretIDOf("app2", "old")
	case issuerRolePath + "/secret-id/lookup":
		n.lookups.Add(1)
		if n.onLookup != nil {
			n.onLookup()
		}
		response = secretIDOf("app2", "new")
		if lagging {
			response = clitest.Respond(http.StatusNoContent, "")
		}
	case issuerRolePath + "/secret-id-accessor/destroy":
		if lagging {
			response = internalError
		} else {
			n.destroyed.Add(1)
		}
	case "auth/approle/login":
		n.logins.Add(1)
		response = clitest.Respond(http.StatusOK, `{"auth":{"client_token":"issuer-token","lease_duration":3600}}`)
		if lagging {
			response = clitest.Respond(http.StatusBadRequest, `{"errors":["invalid role or secret ID"]}`)
		}
	case "sys/wrapping/wrap":
		response = clitest.Respond(http.StatusOK, `{"wrap_info":{"token":"wrapping-token"}}`)
		if n.wrapFails {
			response = internalError
		}
	}
	if replacement := n.responses[path]; replacement != nil {
		response = replacement
	}
	response.ServeHTTP(w, r)
}

// startNode serves node, and returns a configuration for it.
func startNode(t *testing.T, node *fakeNode) (config string) {
	t.Helper()
	server := httptest.NewServer(node)
	t.Cleanup(server.Close)
	t.Setenv("VAULT_TOKEN", "operator-token")
	return clitest.WriteConfig(t, map[string]string{"role_id": "ours", "signet.yaml": `issuer: https://tokens.example.com
vault: {address: "` + server.URL + `", insecure: true, namespace: team, auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}}
rings: [{name: signet-es256}]
redis: {tls: {}}
audit: {file: records.jsonl}
`})
}

func TestNewSecretIDWaitsForStandby(t *testing.T) {
	for name, leader := range map[string]string{"known active node": activeNode, "unknown active node": ""} {
		t.Run(name, func(t *testing.T) {
			standby := &fakeNode{lag: 2, leader: leader}
			signet.Run(t, clitest.ExitOK, "vault", "secret-id", "new", "--config", startNode(t, standby))
			if got := standby.logins.Load(); got != 1 {
				t.Errorf("got %d logins, want 1", got)
			}
		})
	}
}

func TestLimitedUseTokenPausesInsteadOfLookingUp(t *testing.T) {
	node := &fakeNode{leader: activeNode, tokenUses: "5"}
	config := startNode(t, node)

	start := time.Now()
	signet.Run(t, clitest.ExitOK, "vault", "secret-id", "new", "--config", config)
	if took, lookups := time.Since(start), node.lookups.Load(); took < time.Second || lookups != 0 {
		t.Errorf("got %d lookups in %s, want only a pause of a second", lookups, took)
	}
}

func TestInterruptedWaitLeavesNoSecretID(t *testing.T) {
	for name, flags := range map[string][]string{
		"before the login":   nil,
		"during the cleanup": {"--for", "app2"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			node := &fakeNode{lag: 2, wrapFails: true, onLookup: cancel}
			config := startNode(t, node)

			var out strings.Builder
			code := signet.Exec(ctx, append([]string{"vault", "secret-id", "new", "--config", config}, flags...), &out, &out)
			if code == clitest.ExitOK || cli.Exists(filepath.Join(filepath.Dir(config), "secret_id")) {
				t.Errorf("got exit code %d, want a failure and no file:\n%s", code, &out)
			}
			if got := node.destroyed.Load(); got != 1 {
				t.Errorf("got %d destroyed SecretIDs, want 1:\n%s", got, &out)
			}
			clitest.WantContains(t, out.String(), "revoking the unused SecretID with accessor new")
		})
	}
}

func TestFailedWrappingDestroysSecretID(t *testing.T) {
	for name, c := range map[string]struct {
		node    *fakeNode
		lookups int32
	}{
		"standby":        {&fakeNode{lag: 2, leader: activeNode}, 3},
		"no active node": {&fakeNode{lag: 2}, 3},
		"limited uses":   {&fakeNode{tokenUses: "5"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c.node.wrapFails = true
			_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "secret-id", "new", "--for", "app2", "--config", startNode(t, c.node))
			if destroyed, lookups := c.node.destroyed.Load(), c.node.lookups.Load(); destroyed != 1 || lookups != c.lookups {
				t.Errorf("got %d destroyed after %d lookups, want 1 after %d", destroyed, lookups, c.lookups)
			}
			if named := strings.Contains(stderr, "active node, "+c.node.leader+": name it in a copy"); named != (c.node.leader != "") {
				t.Errorf("the active node is %q, but got %q", c.node.leader, stderr)
			}
		})
	}
}

func TestUndestroyedSecretIDIsReported(t *testing.T) {
	// A limited-use token makes no lookups, so this node never catches up.
	config := startNode(t, &fakeNode{lag: 1, tokenUses: "5", wrapFails: true})
	_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "secret-id", "new", "--for", "app2", "--config", config)
	clitest.WantContains(t, stderr, "accessor new could not be revoked and is still valid")
}

// Through `ssh -t`, a script receives both streams as one, and takes the last line.
func TestWrappingTokenIsPrintedLast(t *testing.T) {
	for name, node := range map[string]*fakeNode{
		"previous SecretID":    {},
		"unlisted SecretIDs":   {tokenUses: "5"},
		"a standby that wraps": {lag: 2, leader: activeNode},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			args := []string{"vault", "secret-id", "new", "--for", "app2", "--config", startNode(t, node)}
			if code := signet.Exec(t.Context(), args, &out, &out); code != clitest.ExitOK || !strings.HasSuffix(out.String(), "\nwrapping-token\n") {
				t.Errorf("got exit code %d and:\n%s", code, &out)
			}
			clitest.WantContains(t, out.String(), "previous SecretIDs")
		})
	}
}
