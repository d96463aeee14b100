package setupcmd

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
)

const issuerRolePath = "auth/approle/role/signet-issuer"

// tenantVault starts a fake Vault that expects every request in the namespace org/team. It
// returns the configuration of a host with the given RoleID, and a function that reports whether
// a path was requested.
func tenantVault(t *testing.T, roleID string, routes map[string]http.Handler) (config string, requested func(path string) bool) {
	t.Helper()
	var paths sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimPrefix(r.URL.Path, "/v1/")
		paths.Store(path, true)
		route, ok := routes[path]
		if !ok {
			route = vaultData("{}")
		} else if namespace := r.Header.Get("X-Vault-Namespace"); strings.Trim(namespace, "/") != "org/team" {
			t.Errorf("%s: got the namespace %q, want org/team", path, namespace)
		}
		route.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	t.Setenv("VAULT_TOKEN", "operator-token")
	config = clitest.WriteConfig(t, map[string]string{"role_id": roleID, "signet.yaml": `issuer: https://tokens.example.com
vault: {address: "` + server.URL + `", insecure: true, namespace: org/team, auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}}
keeper: {vault: {auth: {method: approle, role_id: {file: keeper_role_id}, secret_id: {file: keeper_secret_id}}}}
rings: [{name: signet-es256}]
redis: {tls: {}}
`})
	return config, func(path string) bool { _, ok := paths.Load(path); return ok }
}

func vaultData(data string) http.Handler { return clitest.Respond(http.StatusOK, `{"data":`+data+`}`) }

func TestRevokeLoginsNoticesTheWrongRole(t *testing.T) {
	notFound := func(messages string) http.Handler {
		return clitest.Respond(http.StatusNotFound, `{"errors":[`+messages+`]}`)
	}

	var (
		none     = notFound("")
		oneToken = vaultData(`{"keys":["a"]}`)
		role     = vaultData(`{"role_id":"ours"}`)
		denied   = clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`)
	)

	const ok, failed = clitest.ExitOK, clitest.ExitFailed

	for name, c := range map[string]struct {
		roleID       string
		tokens, role http.Handler
		code         int
		want         string
	}{
		"this host's role":             {" ours\n", oneToken, role, ok, ""},
		"an operator's machine":        {"", oneToken, role, ok, ""},
		"namespace without tokens":     {"ours", none, role, ok, ""},
		"tokens of a deleted role":     {"ours", oneToken, none, ok, ""},
		"tokens of an unreadable role": {"ours", oneToken, denied, ok, ""},
		"unreadable role":              {"ours", none, denied, failed, "the hosts' Vault tokens may still be valid"},
		"another RoleID":               {"other", none, role, failed, "RoleID is not that of"},
		"another RoleID, with tokens":  {"other", oneToken, role, failed, "RoleID is not that of"},
		"missing role":                 {"", none, none, failed, "does not exist"},
		"missing mount":                {"", none, notFound(`"no handler for route"`), failed, "does not exist"},
		"mount of another method":      {"", none, notFound(`"unsupported path"`), failed, "does not exist"},
		"missing namespace":            {"", notFound(`"namespace not found"`), role, failed, "were not revoked"},
		"Kong's 404":                   {"ours", clitest.Respond(http.StatusNotFound, `{"message":"no route","request_id":"r"}`), role, failed, "were not revoked"},
		"a proxy's 404":                {"", http.NotFoundHandler(), role, failed, "were not revoked"},
	} {
		t.Run(name, func(t *testing.T) {
			config, requested := tenantVault(t, c.roleID, map[string]http.Handler{
				"auth/token/accessors":       c.tokens,
				"auth/token/lookup-accessor": vaultData(`{"path":"auth/approle/login","meta":{"role_name":"signet-issuer"}}`),
				issuerRolePath + "/role-id":  c.role,
			})

			_, stderr := signet.Run(t, c.code, "vault", "secret-id", "revoke", "--logins", "--yes", "--config", config)
			clitest.WantContains(t, stderr, c.want)
			if c.want == "" && strings.Contains(stderr, "warning:") {
				t.Errorf("got %q, want no warning", stderr)
			}
			if strings.Contains(stderr, "lease revoke") {
				t.Errorf("got %q, want no command that succeeds for the wrong mount", stderr)
			}
			if !requested("auth/token/accessors") || requested("auth/token/lookup-accessor") != requested("auth/token/revoke-accessor") {
				t.Error("the check prevented the revocation")
			}
		})
	}
}

func TestRevokeLoginsFailsWithUnreadableRoleID(t *testing.T) {
	// A link to itself stands in for a denied permission, which would not stop root.
	for target, code := range map[string]int{"role_id": clitest.ExitFailed, "absent": clitest.ExitOK} {
		t.Run(target, func(t *testing.T) {
			config, requested := tenantVault(t, "", map[string]http.Handler{issuerRolePath + "/role-id": vaultData(`{"role_id":"ours"}`)})
			file := filepath.Join(filepath.Dir(config), "role_id")
			if err := errors.Join(os.Remove(file), os.Symlink(target, file)); err != nil {
				t.Fatal(err)
			}
			_, stderr := signet.Run(t, code, "vault", "secret-id", "revoke", "--logins", "--yes", "--config", config)
			if code != clitest.ExitOK {
				clitest.WantContains(t, stderr, "RoleID could not be compared")
			}
			if !requested("auth/token/accessors") {
				t.Error("the check prevented the revocation")
			}
		})
	}
}

func TestOnlyBare404MeansNoSecretIDs(t *testing.T) {
	for messages, code := range map[string]int{``: clitest.ExitOK, `"namespace not found"`: clitest.ExitFailed} {
		config, _ := tenantVault(t, "", map[string]http.Handler{
			issuerRolePath + "/secret-id": clitest.Respond(http.StatusNotFound, `{"errors":[`+messages+`]}`),
		})
		signet.Run(t, code, "vault", "secret-id", "list", "--config", config)
	}
}

func TestRevokeFailsForUnmatchedHost(t *testing.T) {
	for host, code := range map[string]int{"app2": clitest.ExitOK, "ap2": clitest.ExitFailed} {
		t.Run(host, func(t *testing.T) {
			config, requested := tenantVault(t, "", map[string]http.Handler{
				issuerRolePath + "/secret-id":                 vaultData(`{"keys":["a"]}`),
				issuerRolePath + "/secret-id-accessor/lookup": vaultData(`{"secret_id_accessor":"a","metadata":{"host":"app2"}}`),
			})
			_, stderr := signet.Run(t, code, "vault", "secret-id", "revoke", "--for", host, "--accessor", "a", "--yes", "--config", config)
			want := code != clitest.ExitOK
			if strings.Contains(stderr, "no SecretID for host") != want || !requested(issuerRolePath+"/secret-id-accessor/destroy") {
				t.Errorf("got %q, want the accessor revoked, and a warning: %t", stderr, want)
			}
		})
	}
}

func TestUnwrapSparesTheTokenOfAnotherRole(t *testing.T) {
	withToken := clitest.Program(func() *cobra.Command {
		root := signet()
		root.SetIn(strings.NewReader("wrapping-token\n"))
		return root
	})
	from := func(path string) http.Handler { return vaultData(`{"creation_path":"` + path + `"}`) }
	of := func(role string) http.Handler { return from("auth/approle/role/" + role + "/secret-id") }

	for name, c := range map[string]struct {
		lookup http.Handler
		flags  string
		remedy string // empty if the token must be used
	}{
		"issuer":             {of("Signet-Issuer"), "", ""},
		"keeper":             {of("signet-keeper"), "--keeper", ""},
		"keeper as issuer":   {of("Signet-Keeper"), "", "add --keeper"},
		"issuer as keeper":   {of("signet-issuer"), "--keeper", "omit --keeper"},
		"custom SecretID":    {from("org/team/auth/a/b/role/signet-keeper/custom-secret-id"), "", "add --keeper"},
		"auditor":            {of("signet-auditor"), "", "vault unwrap"},
		"a tenant's auditor": {of("signet-auditor-team"), "", "vault unwrap"},
		"similar name":       {of("signet-auditorium"), "", ""},
		"another name":       {of("tokens-prod"), "", ""},
		"created with --for": {from("sys/wrapping/wrap"), "", ""},
		"failed lookup":      {clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			config, requested := tenantVault(t, "", map[string]http.Handler{
				"sys/wrapping/lookup": c.lookup,
				"sys/wrapping/unwrap": vaultData(`{"secret_id":"s","secret_id_num_uses":0}`),
			})
			code := clitest.ExitOK
			if c.remedy != "" {
				code = clitest.ExitFailed
			}

			_, stderr := withToken.Run(t, code, append(strings.Fields("vault secret-id unwrap "+c.flags), "--config", config)...)
			clitest.WantContains(t, stderr, c.remedy)
			if used := requested("sys/wrapping/unwrap"); used != (c.remedy == "") {
				t.Errorf("got used = %t, want %t", used, !used)
			}
		})
	}
}

func TestNewSecretIDSaysHowToUnwrap(t *testing.T) {
	created := vaultData(`{"secret_id":"s","secret_id_accessor":"a"}`)
	config, _ := tenantVault(t, "", map[string]http.Handler{
		issuerRolePath + "/secret-id":               created,
		"auth/approle/role/signet-keeper/secret-id": created,
		"sys/wrapping/wrap":                         clitest.Respond(http.StatusOK, `{"wrap_info":{"token":"wrapping-token"}}`),
	})
	for _, flags := range []string{"", " --keeper"} {
		_, stderr := signet.Run(t, clitest.ExitOK, append(strings.Fields("vault secret-id new --for app2"+flags), "--config", config)...)
		clitest.WantContains(t, stderr, "unwrap --config FILE"+flags+"`")
	}
}
