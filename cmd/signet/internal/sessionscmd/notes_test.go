package sessionscmd

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestMistypedRevocationEndsWithItsCause(t *testing.T) {
	const (
		login  = "clients:\n  - {id: login, grants: [issue, refresh_token], audiences: [api], subjects: [\"user:*\"]}\n"
		others = `  - {id: admin, grants: [issue], audiences: [api], subjects: ["user:*", "admin:*"]}
  - {id: portal, grants: [token_exchange], audiences: [api], users: [{issuer: okta, audience: portal}]}
  - {id: gateway, grants: [token_exchange], audiences: [api], exchanges: [api]}
  - {id: reports, grants: [client_credentials], audiences: [api], subjects: ["staff:*"]}
issuers: [{name: okta, issuer: "https://okta.example.com"}]
`
	)
	const failure = "signet: "
	var tenants strings.Builder
	for i := range 100 {
		fmt.Fprintf(&tenants, "  - {id: t%[1]d, grants: [issue], audiences: [api], subjects: [\"t%02[1]d:*\"]}\n", i)
	}
	for name, c := range map[string]struct {
		clients, flags string
		ending, cause  string // both are empty if the command must end by reporting success
	}{
		"missing prefix":        {login, "--subject bob", failure, "the clients' subject patterns are user:*"},
		"several patterns":      {login + others, "--subject bob", failure, "are admin:*, okta:*, user:*"},
		"many patterns":         {login + tenants.String(), "--subject bob", failure, "t08:*, t09:* and 91 more"},
		"no patterns":           {"clients: []", "--subject bob", failure, "no client has a subject pattern"},
		"wrong client":          {login + others, "--subject user:bob --client portal", failure, `client "portal" cannot have tokens`},
		"unknown client":        {login, "--client logn", failure, "does not remember it"},
		"rejected entry":        {login + "  - {id: x, a: b}\n", "--subject bob", failure, "not checked"},
		"unreadable clients":    {"clients: [", "--subject bob", failure, "not checked"},
		"wildcard":              {login, "--subject user:*", failure, "not a wildcard"},
		"correct":               {clients: login, flags: "--subject user:bob"},
		"no session":            {clients: login, flags: "--subject user:eve"},
		"exchanged":             {clients: login + others, flags: "--subject user:eve --client gateway"},
		"removed with sessions": {clients: "clients: []", flags: "--subject user:bob --client login"},
		"remembered":            {clients: login, flags: "--client former"},
		"remembered as subject": {clients: login, flags: "--subject former"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			cfg, err := config.Load(f.config)
			if err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, cfg.Clients.File, c.clients)
			f.stopReplicas()
			if c.cause != "not checked" {
				f.report(c.clients)
			}
			f.login("user:bob", "login", "")
			if err := f.redis.Set("signet:seen:client:former ", "1 10.0.0.1"); err != nil {
				t.Fatal(err)
			}
			wantCode := map[string]int{failure: clitest.ExitFailed}[c.ending]

			var out bytes.Buffer // both streams, in the order in which a terminal shows them
			args := append(strings.Fields("sessions revoke --yes "+c.flags), "--config", f.config)
			if code := signet.Exec(t.Context(), args, &out, &out); code != wantCode {
				t.Fatalf("got exit code %d, want %d:\n%s", code, wantCode, &out)
			}
			expect.Equal(t, "entries in the log", f.logged(), 1)
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			last := lines[len(lines)-1]
			if c.ending == "" {
				clitest.WantContains(t, out.String(), "is also revoked.")
				return
			}
			clitest.WantContains(t, last, c.ending, c.cause)
			if text := out.String(); !strings.Contains(text, "Sessions revoked: 0.\n") || strings.Count(text, c.cause) != 1 {
				t.Errorf("want only the count as the result, and the cause once:\n%s", text)
			}
		})
	}
}

func (f *sessionsFixture) removeClientsFile() {
	f.t.Helper()
	path, _ := f.clientsFile()
	if err := os.Remove(path); err != nil {
		f.t.Fatal(err)
	}
}

func TestNamesAreCheckedAgainstReports(t *testing.T) {
	withoutFiles := (*sessionsFixture).removeClientsFile
	outdatedFiles := func(f *sessionsFixture) {
		f.report(`clients: [{id: new, grants: [issue], audiences: [api], subjects: ["staff:*"]}]`)
	}
	previousRelease := func(f *sessionsFixture) {
		f.removeClientsFile()
		f.stopReplicas()
		clitest.NewReporter(f.t, f.redis)(redisstate.Report{Clients: map[string]clients.Digest{"login": {Settings: "s"}}})
	}
	nothing := func(f *sessionsFixture) {
		f.removeClientsFile()
		f.stopReplicas()
	}

	for name, c := range map[string]struct {
		prepare     func(*sessionsFixture)
		flags, want string // want is empty for a success
	}{
		"possible user":                  {withoutFiles, "--subject user:eve", ""},
		"service":                        {withoutFiles, "--subject orders", ""},
		"client":                         {withoutFiles, "--client orders", ""},
		"removed client":                 {withoutFiles, "--client former", ""},
		"misspelled client":              {withoutFiles, "--client ordres", `client "ordres" is not in`},
		"missing prefix":                 {withoutFiles, "--subject eve", "subject patterns are user:*"},
		"wrong client":                   {withoutFiles, "--subject user:eve --client orders", "cannot have tokens"},
		"only at the replica":            {outdatedFiles, "--subject staff:eve --client new", ""},
		"0.22.0 and a client":            {previousRelease, "--client login", ""},
		"0.22.0 and a misspelled client": {previousRelease, "--client logn", `client "logn" is not in`},
		"0.22.0 and a user":              {previousRelease, "--subject user:eve", "not checked"},
		"nothing to check against":       {nothing, "--subject user:eve", "not checked"},
		"revoked before":                 {nothing, "--subject old:carol", ""},
		"revoked at a wrong client":      {withoutFiles, "--subject old:carol --client logn", `client "logn" is not in`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			f.login("old:carol", "login", "")
			f.sessions(clitest.ExitOK, "revoke", "--yes", "--subject", "old:carol")
			if err := f.redis.Set("signet:seen:client:former ", "1 10.0.0.1"); err != nil {
				t.Fatal(err)
			}
			c.prepare(f)
			wantCode := clitest.ExitOK
			if c.want != "" {
				wantCode = clitest.ExitFailed
			}

			_, stderr := f.sessions(wantCode, strings.Fields("revoke --yes "+c.flags)...)

			clitest.WantContains(t, stderr, c.want)
		})
	}
}
