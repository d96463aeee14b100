package setupcmd

import (
	"encoding/json"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestRevokeHost(t *testing.T) {
	const ok, failed = clitest.ExitOK, clitest.ExitFailed
	type routes = map[string]http.Handler
	var (
		none    = clitest.Respond(http.StatusNotFound, `{"errors":[]}`)
		denied  = clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`)
		noRole  = clitest.Respond(http.StatusBadRequest, `{"errors":["role \"signet-keeper\" does not exist"]}`)
		noToken = routes{keeperRolePath + "/secret-id": none, "auth/token/accessors": none}
	)

	for name, c := range map[string]struct {
		flags      string
		routes     routes
		withKeeper bool // whether this host has a keeper section and a SecretID for it
		code       int
		revoked    string // the accessors of SecretIDs and then ROLE/HOST of tokens
		want       string
	}{
		"both roles":       {flags: "--for app1", revoked: "issuer keeper issuer/app1 keeper/app1"},
		"only the keeper":  {flags: "--for app1 --keeper", revoked: "keeper keeper/app1"},
		"dry run":          {flags: "--for app1 --dry-run", want: "the keepers running there"},
		"with an accessor": {flags: "--for app1 --accessor issuer", revoked: "issuer keeper issuer/app1 keeper/app1"},
		"with all logins":  {flags: "--for app1 --logins", revoked: "issuer keeper issuer/app1 keeper/app1 issuer/app2"},
		"unknown host":     {flags: "--for app3", code: failed, want: "no SecretID for host app3"},
		"already revoked":  {flags: "--for app1 --keeper", routes: noToken, want: `has no SecretID for host "app1"`},
		"all logins without a SecretID": {
			flags: "--for app3 --logins", code: failed, revoked: "issuer/app1 issuer/app2", want: "unless its SecretID has expired",
		},
		"mistyped keeper": {
			flags: "--for ap1 --keeper", code: failed, want: "may still log in under another name",
		},
		"mistyped keeper in a dry run": {
			flags: "--for ap1 --keeper --dry-run", code: failed, want: "may still log in under another name",
		},
		"mistyped keeper that has only a token": {
			flags: "--for ap1 --keeper", routes: routes{keeperRolePath + "/secret-id": none},
			code: failed, want: "may still log in under another name",
		},
		"host without a replica": {
			flags: "--for app1", routes: routes{issuerRolePath + "/secret-id": none},
			revoked: "keeper issuer/app1 keeper/app1",
		},
		"keeper's SecretID has expired": {
			flags: "--for app1", routes: routes{keeperRolePath + "/secret-id": none},
			revoked: "issuer issuer/app1 keeper/app1",
		},
		"deployment without a keeper": {
			flags: "--for app1", routes: routes{keeperRolePath + "/secret-id": noRole},
			revoked: "issuer issuer/app1 keeper/app1",
		},
		"--keeper without that role": {
			flags: "--for app1 --keeper", routes: routes{keeperRolePath + "/secret-id": noRole},
			code: failed, want: "does not exist",
		},
		"unreadable keeper role": {
			flags: "--for app1", routes: routes{keeperRolePath + "/secret-id": denied},
			code: failed, revoked: "issuer issuer/app1", want: "may still log in as the keeper",
		},
		"this host's keeper": {
			flags: "--for app1", withKeeper: true, routes: routes{keeperRolePath + "/secret-id/lookup": secretIDOf("app1", "keeper")},
			code: failed, revoked: "issuer issuer/app1", want: "this host uses it",
		},
	} {
		t.Run(name, func(t *testing.T) {
			vault := &revocations{}
			all := vault.routes(t)
			maps.Copy(all, c.routes)
			config, _ := secondHost(t, all)
			if c.withKeeper {
				const keeper = "keeper: {vault: {auth: {method: approle, role_id: {file: r}, secret_id: {file: s}}}}\n"
				testutil.WriteFile(t, config, string(testutil.ReadFile(t, config))+keeper)
				testutil.WriteIn(t, filepath.Dir(config), "s", "secret")
			}

			stdout, stderr := signet.Run(t, c.code, append(strings.Fields("vault secret-id revoke --yes "+c.flags), "--config", config)...)

			expect.Equal(t, "revoked", vault.String(), c.revoked)
			clitest.WantContains(t, stdout+stderr, c.want)
			if c.want == "" && strings.Contains(stderr, "warning:") {
				t.Errorf("got %q, want no warning", stderr)
			}
		})
	}
}

// revocations is the part of a fake Vault in which app1 and app2 have a token of each role.
type revocations struct {
	mu        sync.Mutex
	accessors []string
}

func (v *revocations) routes(t *testing.T) map[string]http.Handler {
	t.Helper()
	accessor := func(r *http.Request) string {
		var body map[string]string
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		return body["accessor"] + body["secret_id_accessor"]
	}
	revoke := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.accessors = append(v.accessors, accessor(r))
		w.WriteHeader(http.StatusNoContent)
	})

	return map[string]http.Handler{
		issuerRolePath + "/secret-id-accessor/destroy": revoke,
		keeperRolePath + "/secret-id-accessor/destroy": revoke,

		"auth/token/revoke-accessor": revoke,
		"auth/token/accessors":       vaultData(`{"keys":["issuer/app1","keeper/app1","issuer/app2","keeper/app2"]}`),
		"auth/token/lookup-accessor": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			role, host, _ := strings.Cut(accessor(r), "/")
			vaultData(`{"path":"auth/approle/login","meta":{"role_name":"signet-`+role+`","host":"`+host+`"}}`).ServeHTTP(w, r)
		}),
	}
}

func (v *revocations) String() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return strings.Join(v.accessors, " ")
}
