package clients_test

import (
	"strings"
	"testing"
)

func TestRulesThatNoTokenMatchesGetWarnings(t *testing.T) {
	t.Parallel()
	const (
		entra    = "https://login.microsoftonline.com/TENANT/v2.0"
		bareRef  = "clients[c].assertions[0]: matches no token of GitLab"
		anyEmail = "clients[c].users[0]: matches no token of Entra ID"
	)

	for name, c := range map[string]struct{ issuer, rules, want string }{
		"GitLab by its URL":     {"https://gitlab.example.com", `assertions: [{issuer: i, claims: {user_id: "1", ref: main}}]`, bareRef},
		"GitLab by its claim":   {"https://git.example.com", `assertions: [{issuer: i, claims: {project_path: a/b, ref: main}}]`, bareRef},
		"GitLab with ref_type":  {"https://gitlab.example.com", `assertions: [{issuer: i, claims: {project_path: a/b, ref: main, ref_type: tag}}]`, ""},
		"another product's ref": {"https://git.example.com", `assertions: [{issuer: i, claims: {repository: a/b, ref: refs/heads/main}}]`, ""},
		"address as subject":    {entra, `users: [{issuer: i, subject: "u:{email}"}]`, anyEmail},
		"address as condition":  {"https://sts.windows.net/TENANT/", `users: [{issuer: i, claims: {email: a@b}}]`, anyEmail},
		"Entra ID with oid":     {entra, `users: [{issuer: i, subject: "u:{oid}"}]`, ""},
		"rule lists the flag":   {entra, `users: [{issuer: i, subject: "u:{email}", claims: {email_verified: "true"}}]`, ""},
		"another provider":      {"https://idp.example.com", `users: [{issuer: i, subject: "u:{email}"}]`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			grant := "client_credentials"
			if strings.HasPrefix(c.rules, "users") {
				grant = "token_exchange"
			}
			r := mustOpen(t, `issuers: [{name: i, issuer: "`+c.issuer+`", audience: app}]
clients: [{id: c, audiences: [api], grants: [`+grant+`], `+c.rules+`}]`)

			got := strings.Join(r.Warnings(), "\n")

			if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("got warnings %q, want %q", got, c.want)
			}
		})
	}
}
