package servecmd

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

const configWithVariables = `issuer: {env: T_ISSUER}
listen: {address: "127.0.0.1:0"}
ops: {address: {env: T_OPS}}
vault: {address: {env: T_VAULT}, auth: {method: token, token: {env: T_TOKEN}}}
keeper: {vault: {auth: {method: token, token: {env: T_KEEPER_TOKEN}}}}
rings: [{name: signet-es256}]
redis: {addresses: [{env: T_REDIS}], insecure: true}
audit: {replica: {env: T_REPLICA}}
`

// writeWithVariables writes a configuration file and a clients file that defines one client
// with the given settings. It also sets every environment variable that the configuration
// uses. The Vault and Redis host names never resolve.
func writeWithVariables(t *testing.T, config, client string) (path string) {
	t.Helper()
	for name, value := range map[string]string{
		"T_ISSUER": "https://tokens.example.com", "T_OPS": "127.0.0.1:0", "T_VAULT": "https://vault.invalid",
		"T_TOKEN": "a", "T_KEEPER_TOKEN": "b", "T_REDIS": "redis.invalid:6379", "T_REPLICA": "signet-0",
	} {
		t.Setenv(name, value)
	}
	path = testutil.TempFile(t, "signet.yaml", config)
	clients := "clients:\n  - {id: app, secrets: [\"sha256:" + strings.Repeat("A", 43) + "\"], grants: [client_credentials], " + client + "}\n"
	testutil.WriteFile(t, filepath.Join(filepath.Dir(path), "clients.yaml"), clients)
	return path
}

func TestEmptyVariable(t *testing.T) {
	for _, tt := range []struct {
		variable, args string
		wantCode       int
	}{
		{"T_ISSUER", "serve --check", clitest.ExitFound},
		{"T_ISSUER", "serve --check --without-secrets", clitest.ExitOK},
		{"T_REPLICA", "serve --check", clitest.ExitFound},
		{"T_REPLICA", "serve", clitest.ExitFailed},
		{"T_OPS", "keeper", clitest.ExitFailed},
		{"T_REDIS", "keeper", clitest.ExitFailed},
		{"T_VAULT", "keeper", clitest.ExitFailed},
	} {
		t.Run(tt.variable+" "+tt.args, func(t *testing.T) {
			path := writeWithVariables(t, configWithVariables, "audiences: [api]")
			t.Setenv(tt.variable, "")
			_, stderr := signet.Run(t, tt.wantCode, append(strings.Fields(tt.args), "--config", path)...)
			if got, want := strings.Contains(stderr, tt.variable+" is empty"), tt.wantCode != clitest.ExitOK; got != want {
				t.Errorf("stderr reports the empty variable = %t, want %t\n%s", got, want, stderr)
			}
		})
	}
}

func TestCheckReportsUnexpandedVariables(t *testing.T) {
	for _, tt := range []struct {
		name, replica, client string
		wantCode              int
		want                  string
	}{
		{"none", "a$b", "audiences: [api]", clitest.ExitOK, "is valid"},
		{"setting", `"${POD}"`, "audiences: [api]", clitest.ExitFound, "audit.replica: contains ${POD}"},
		{"audience", "a", `audiences: ["https://${HOST}/"]`, clitest.ExitFound, "clients[app].audiences[0]: contains ${HOST}"},
		{"claim", "a", `audiences: [api], own_claims: {home: "${user}"}`, clitest.ExitOK, "is valid"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := writeWithVariables(t, strings.Replace(configWithVariables, "{env: T_REPLICA}", tt.replica, 1), tt.client)
			stdout, stderr := signet.Run(t, tt.wantCode, "serve", "--check", "--without-secrets", "--config", path)
			if got := stdout + stderr; !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want it to contain %q", got, tt.want)
			}
		})
	}
}
