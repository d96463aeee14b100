package setupcmd

import (
	"maps"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/internal/shellword"
	"signet/testutil"
)

const keeperRolePath = "auth/approle/role/signet-keeper"

// secondHost is like tenantVault, but the configuration has no keeper section. Unless routes says
// otherwise, host app1 has a SecretID for each role, whose accessor is the role's name.
func secondHost(t *testing.T, routes map[string]http.Handler) (config string, requested func(path string) bool) {
	t.Helper()
	all := map[string]http.Handler{"sys/wrapping/wrap": clitest.Respond(http.StatusOK, `{"wrap_info":{"token":"wrapping-token"}}`)}
	for role, path := range map[string]string{"issuer": issuerRolePath, "keeper": keeperRolePath} {
		all[path+"/secret-id"] = vaultData(`{"keys":["` + role + `"],"secret_id":"s","secret_id_accessor":"new"}`)
		all[path+"/secret-id-accessor/lookup"] = secretIDOf("app1", role)
	}
	maps.Copy(all, routes)
	config, requested = tenantVault(t, "", all)
	testutil.WriteFile(t, config, regexp.MustCompile(`(?m)^keeper:.*\n`).ReplaceAll(testutil.ReadFile(t, config), nil))
	setLoginGrace(t, 0)
	return config, requested
}

func secretIDOf(host, accessor string) http.Handler {
	return vaultData(`{"secret_id_accessor":"` + accessor + `","metadata":{"host":"` + host + `"}}`)
}

func setLoginGrace(t *testing.T, d time.Duration) {
	t.Helper()
	before := loginGrace
	loginGrace = d
	t.Cleanup(func() { loginGrace = before })
}

func TestSecretIDCommandsOnHostWithoutKeeper(t *testing.T) {
	const (
		ok, failed, usage = clitest.ExitOK, clitest.ExitFailed, clitest.ExitUsage
		assumed           = "has no keeper section, so the keeper is assumed to use " + keeperRolePath
	)
	type routes = map[string]http.Handler
	denied := clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`)
	limitedUses := routes{"auth/token/lookup-self": vaultData(`{"num_uses":5}`)}

	for name, c := range map[string]struct {
		command        string
		routes         routes
		code           int
		want, unwanted string
		request        string
	}{
		"list":                 {command: "list --keeper", want: assumed, request: keeperRolePath + "/secret-id"},
		"list of the issuer":   {command: "list", unwanted: "keeper"},
		"new for another host": {command: "new --for keys1 --keeper", want: assumed, unwanted: "revoke", request: keeperRolePath + "/secret-id"},
		"new for this host":    {command: "new --keeper", code: usage, want: "has no keeper section"},
		"unwrap":               {command: "unwrap --keeper", code: usage, want: "has no keeper section"},
		"rotation":             {command: "new --for app1", want: "revoke --config CONFIG --accessor issuer\n"},
		"keeper's rotation":    {command: "new --for app1 --keeper", want: "revoke --config CONFIG --keeper --accessor keeper\n"},
		"rotation without a list": {
			command: "new --for app1", routes: routes{issuerRolePath + "/secret-id-accessor/lookup": denied},
			want: "any previous SecretIDs of the host stay valid",
		},
		"rotation in a large fleet": {
			command: "new --for app1",
			routes:  routes{issuerRolePath + "/secret-id": vaultData(`{"secret_id":"s","keys":["a"` + strings.Repeat(`,"a"`, 100) + `]}`)},
			want:    "the role has over 100", unwanted: "--accessor",
		},
		"rotation with limited uses": {
			command: "new --for app1", routes: limitedUses, want: "limited uses", unwanted: "--accessor",
		},
		"rotation with unknown uses": {
			command: "new --for app1", routes: routes{"auth/token/lookup-self": denied},
			want: "limited uses", unwanted: "--accessor",
		},
		"expired SecretID": {command: "revoke --for app2 --yes", code: failed, want: "revoke --logins --config CONFIG`"},
		"no logins":        {command: "revoke --logins --keeper --yes", code: failed, want: "the keeper may use another mount"},
		"one login": {
			command: "revoke --logins --keeper --yes",
			routes: routes{
				"auth/token/accessors":       vaultData(`{"keys":["a"]}`),
				"auth/token/lookup-accessor": vaultData(`{"path":"auth/approle/login","meta":{"role_name":"signet-keeper"}}`),
			},
			request: "auth/token/revoke-accessor",
		},
		"lost response": {
			command: "revoke --for app1 --keeper --yes",
			routes:  routes{keeperRolePath + "/secret-id-accessor/destroy": clitest.Respond(http.StatusBadGateway, "")},
			code:    failed, want: "and then run `signet vault secret-id revoke --logins --config CONFIG --keeper`",
		},
	} {
		t.Run(name, func(t *testing.T) {
			config, requested := secondHost(t, c.routes)
			_, stderr := signet.Run(t, c.code, append(strings.Fields("vault secret-id "+c.command), "--config", config)...)

			stderr = strings.ReplaceAll(stderr, shellword.Quote(config), "CONFIG")
			clitest.WantContains(t, stderr, c.want)
			if c.unwanted != "" && strings.Contains(stderr, c.unwanted) {
				t.Errorf("got %q, want no %q", stderr, c.unwanted)
			}
			if c.request != "" && !requested(c.request) {
				t.Errorf("%s was not requested", c.request)
			}
		})
	}
}

// Assuming the replicas' mount would leave the keeper's real credentials valid.
func TestKeeperSectionOverridesTheAssumption(t *testing.T) {
	const (
		ownMount  = "{method: approle, mount: keepers, role_id: {file: r}, secret_id: {file: s}}"
		tokenFile = "{method: token_file, token_file: token}"
	)
	for name, c := range map[string]struct {
		auth, command string
		code          int
		want          string
	}{
		"another mount":             {ownMount, "revoke --for app1 --keeper --yes", clitest.ExitOK, "auth/keepers/role/signet-keeper has no SecretID"},
		"another method":            {tokenFile, "revoke --for app1 --keeper --yes", clitest.ExitUsage, "uses the token_file auth method"},
		"issuer beside that method": {tokenFile, "revoke --for app1 --yes", clitest.ExitOK, ""},
	} {
		t.Run(name, func(t *testing.T) {
			config, requested := secondHost(t, nil)
			testutil.WriteFile(t, config, string(testutil.ReadFile(t, config))+"keeper: {vault: {auth: "+c.auth+"}}\n")
			_, stderr := signet.Run(t, c.code, append(strings.Fields("vault secret-id "+c.command), "--config", config)...)
			clitest.WantContains(t, stderr, c.want)
			if requested(keeperRolePath + "/secret-id") {
				t.Errorf("%s was requested, although the keeper does not use it", keeperRolePath)
			}
		})
	}
}

// Vault stores the token of a login in flight after it has destroyed the SecretID.
func TestRevokeWaitsForLoginsInFlight(t *testing.T) {
	const grace = 50 * time.Millisecond
	var destroyed atomic.Pointer[time.Time]
	config, requested := secondHost(t, map[string]http.Handler{
		issuerRolePath + "/secret-id-accessor/destroy": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			destroyed.Store(new(time.Now()))
			w.WriteHeader(http.StatusNoContent)
		}),
		"auth/token/accessors": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if waited := time.Since(*destroyed.Load()); waited < grace {
				t.Errorf("the scan began after %s, want at least %s", waited, grace)
			}
			vaultData("{}").ServeHTTP(w, r)
		}),
	})
	setLoginGrace(t, grace)
	signet.Run(t, clitest.ExitOK, "vault", "secret-id", "revoke", "--for", "app1", "--yes", "--config", config)
	if !requested("auth/token/accessors") {
		t.Error("the tokens were not scanned")
	}
}
