package sessionscmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/testutil"
)

func TestMistypedRevocationEndsWithWarning(t *testing.T) {
	const (
		login  = "clients:\n  - {id: login, grants: [issue, refresh_token], audiences: [api], subjects: [\"user:*\"]}\n"
		others = `  - {id: admin, grants: [issue], audiences: [api], subjects: ["user:*", "admin:*"]}
  - {id: portal, grants: [token_exchange], audiences: [api], users: [{issuer: okta, audience: portal}]}
  - {id: gateway, grants: [token_exchange], audiences: [api], exchanges: [api], subjects: ["staff:*"]}
issuers: [{name: okta, issuer: "https://okta.example.com"}]
`
	)
	var tenants strings.Builder
	for i := range 100 {
		fmt.Fprintf(&tenants, "  - {id: t%[1]d, grants: [issue], audiences: [api], subjects: [\"t%02[1]d:*\"]}\n", i)
	}
	for name, c := range map[string]struct {
		clients, flags string
		warning        string // empty if the command must end by reporting success
	}{
		"missing prefix":        {login, "--subject bob", "the clients' subject patterns are user:*"},
		"several patterns":      {login + others, "--subject bob", "are admin:*, okta:{sub}, user:*"},
		"many patterns":         {login + tenants.String(), "--subject bob", "t08:*, t09:* and 91 more"},
		"no patterns":           {"clients: []", "--subject bob", "no client has a subject pattern"},
		"rejected entry":        {login + "  - {id: x, a: b}\n", "--subject bob", "rejected entries were not checked"},
		"unreadable clients":    {"clients: [", "--subject bob", "not checked"},
		"wildcard":              {login, "--subject user:*", "not a wildcard"},
		"wrong client":          {login + others, "--subject user:bob --client portal", `client "portal" cannot have tokens`},
		"unknown client":        {login, "--client logn", "if you removed the client"},
		"correct":               {login, "--subject user:bob", ""},
		"removed with sessions": {"clients: []", "--subject user:bob --client login", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			cfg, err := config.Load(f.config)
			if err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, cfg.Clients.File, c.clients)
			f.login("user:bob", "login", "")

			var out bytes.Buffer // both streams, in the order in which a terminal shows them
			args := append(strings.Fields("sessions revoke --yes "+c.flags), "--config", f.config)
			if code := signet.Exec(t.Context(), args, &out, &out); code != clitest.ExitOK {
				t.Fatalf("got exit code %d, want 0:\n%s", code, &out)
			}
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			last := lines[len(lines)-1]
			if c.warning == "" {
				clitest.WantContains(t, last, "is also revoked.")
				return
			}
			clitest.WantContains(t, last, "warning: ", c.warning)
			if text := out.String(); !strings.Contains(text, "Sessions revoked: 0.\n") || strings.Count(text, c.warning) != 1 {
				t.Errorf("want only the count as the result, and the warning once:\n%s", text)
			}
		})
	}
}
