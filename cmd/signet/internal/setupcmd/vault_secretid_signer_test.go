package setupcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// signerVault returns the routes of a Vault with two audit devices, and the tokens "ada" and "eve".
func signerVault(t *testing.T, revoked *revocations) map[string]http.Handler {
	t.Helper()
	answer := func(respond func(body map[string]string) http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body map[string]string
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			respond(body).ServeHTTP(w, r)
		})
	}

	routes := map[string]http.Handler{
		"sys/health":                 vaultData(`{}`),
		"sys/audit":                  vaultData(`{"file/":{"type":"file"},"syslog/":{"type":"syslog"}}`),
		"auth/token/lookup-self":     vaultData(`{"accessor":"own","orphan":true,"creation_time":200}`),
		"auth/token/accessors":       vaultData(`{"keys":["ada","eve"]}`),
		"auth/token/revoke-accessor": revoked.routes(t)["auth/token/revoke-accessor"],
		"auth/token/lookup-accessor": answer(func(body map[string]string) http.Handler {
			if a := body["accessor"]; a != "ada" && a != "eve" {
				return clitest.Respond(http.StatusBadRequest, `{"errors":["invalid accessor"]}`)
			}
			return vaultData(fmt.Sprintf(`{"display_name":"userpass-%s\u001b","creation_time":100}`, body["accessor"]))
		}),
	}
	for _, device := range []string{"file", "syslog"} {
		routes["sys/audit-hash/"+device] = answer(func(body map[string]string) http.Handler {
			return vaultData(`{"hash":"hmac-sha256:` + device + "-" + body["input"] + `"}`)
		})
	}
	return routes
}

func TestRevokeSigner(t *testing.T) {
	const failed, eve = clitest.ExitFailed, "hmac-sha256:file-eve"
	type routes = map[string]http.Handler
	denied := clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`)
	own := func(data string) routes { return routes{"auth/token/lookup-self": vaultData(data)} }
	offer := []string{"ada ", "1970-01-01T00:01:40Z", "userpass-eve", "pass each one's accessor to --signer"}

	for name, c := range map[string]struct {
		flags   string
		routes  routes
		code    int
		revoked string
		want    []string
	}{
		"hashed":         {flags: eve, revoked: "eve", want: []string{"userpass-eve", "not its account's other tokens"}},
		"another device": {flags: "hmac-sha256:syslog-ada", revoked: "ada"},
		"dry run":        {flags: eve + " --dry-run", want: []string{"userpass-eve"}},
		"part of a hash": {flags: "hmac-sha256:file-", code: failed, want: []string{"no valid Vault token"}},
		"expired":        {flags: "hmac-sha256:file-bob", code: failed, want: []string{"has expired", "another namespace or cluster"}},
		"expired, plain": {flags: "bob", code: failed, want: []string{"has expired"}},

		"your own token":      {flags: eve, routes: own(`{"accessor":"eve","orphan":true}`), code: failed, want: []string{"-orphan"}},
		"a possible child":    {flags: eve, routes: own(`{"accessor":"own","creation_time":100}`), code: failed, want: []string{"-orphan", "-accessor eve"}},
		"an older token":      {flags: eve, routes: own(`{"accessor":"own","creation_time":99}`), revoked: "eve"},
		"an unreadable token": {flags: eve, routes: own(`{"orphan":"maybe"}`), code: failed, want: []string{"-accessor eve"}},

		"a tenant":                {flags: eve, routes: routes{"sys/audit": denied}, code: failed, want: offer},
		"a tenant's second run":   {flags: "eve", routes: routes{"sys/audit": denied}, revoked: "eve"},
		"an operator cannot hash": {flags: eve, routes: routes{"sys/audit-hash/file": denied}, code: failed, want: offer},
		"no list":                 {flags: eve, routes: routes{"auth/token/accessors": denied}, code: failed, want: []string{"administrator's token"}},
		"no revocation":           {flags: eve, routes: routes{"auth/token/revoke-accessor": denied}, code: failed, want: []string{"may still be valid"}},
	} {
		t.Run(name, func(t *testing.T) {
			revoked, mux := &revocations{}, http.NewServeMux()
			all := signerVault(t, revoked)
			maps.Copy(all, c.routes)
			for path, handler := range all {
				mux.Handle("/v1/"+path, handler)
			}

			args := strings.Fields("vault secret-id revoke --yes --signer " + c.flags)
			stdout, stderr := signet.Run(t, c.code, append(args, "--config", configForHandler(t, mux))...)

			expect.Equal(t, "revoked", revoked.String(), c.revoked)
			clitest.WantContains(t, stdout+stderr, c.want...)
			for _, unwanted := range []string{"operator.hcl", "signet-auditor", "\x1b"} {
				if strings.Contains(stdout+stderr, unwanted) {
					t.Errorf("the output has %q:\n%s%s", unwanted, stdout, stderr)
				}
			}
		})
	}
}
