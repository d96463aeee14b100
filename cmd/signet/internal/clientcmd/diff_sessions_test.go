package clientcmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestDiffSaysThatExistingSessionsAreAffected(t *testing.T) {
	t.Parallel()
	const (
		login  = "grants: [issue, refresh_token], subjects: ['user:*']"
		portal = "grants: [token_exchange, refresh_token], users: [{issuer: idp}]"
		both   = "grants: [issue, token_exchange, refresh_token], subjects: ['user:*'], users: [{issuer: idp}]"
	)

	for name, c := range map[string]struct {
		before, after, config string
		want                  bool
	}{
		"shorter absolute":           {before: login, after: login + ", absolute: 8h", want: true},
		"shorter idle":               {before: login, after: login + ", idle: 1h", want: true},
		"shorter refresh.absolute":   {before: login, after: login, config: "refresh: {absolute: 200h}", want: true},
		"shorter refresh.idle":       {before: portal, after: portal, config: "refresh: {idle: 2h}", want: true},
		"shorter federated absolute": {before: portal, after: portal + ", absolute: 8h", want: true},
		"longer limits":              {before: login + ", absolute: 8h, idle: 1h", after: login},
		"longer federated absolute":  {before: portal, after: portal + ", absolute: 24h"},
		"back to the federated 12h":  {before: portal + ", absolute: 24h", after: portal},
		"new users rule":             {before: login, after: both},
		"no more sessions":           {before: login, after: "grants: [client_credentials], idle: 1h"},
		"first sessions":             {before: "grants: [client_credentials]", after: login + ", idle: 1h"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before, after := oneClient("audiences: [a], "+c.before), oneClient("audiences: [a], "+c.after)
			after["signet.yaml"] += c.config

			args := []string{"diff", before.write(t), after.write(t)}
			if got := runClient(t, clitest.ExitOK, args...); strings.Contains(got, "affects existing sessions") != c.want {
				t.Errorf("want the notice = %t:\n%s", c.want, got)
			}
			if got := runClient(t, clitest.ExitOK, append(args, "-o", "json")...); strings.Contains(got, "shortens_sessions") != c.want {
				t.Errorf("want shortens_sessions = %t:\n%s", c.want, got)
			}
		})
	}
}

const narrowedSessions = "Sessions that cover several audiences lose"

func TestDiffSaysThatSessionsLoseScopes(t *testing.T) {
	t.Parallel()
	const login = "grants: [issue, refresh_token], subjects: ['user:*'], "
	plain := func(scopes string) string { return "audiences: [x://a, b], scopes: [" + scopes + "]" }
	own := func(a, b string) string {
		return "audiences: [{audience: x://a, scopes: [" + a + "]}, {audience: b, scopes: [" + b + "]}]"
	}

	for name, c := range map[string]struct {
		client, before, after string
		want                  bool
	}{
		"nothing stays shared":       {login, plain("r, w"), own("r", "w"), true},
		"something stays shared":     {login, plain("r, w"), own("r, w", "r"), true},
		"federated users":            {"grants: [token_exchange, refresh_token], users: [{issuer: idp}], ", plain("r, w"), own("r", "w"), true},
		"removed from one list":      {login, own("r, w, x", "r, w"), own("r, w, x", "r"), true},
		"a wildcard is split":        {login, plain("'*:r'"), own("'a:*'", "'b:*'"), true},
		"a wildcard is narrowed":     {login, own("'*'", "r"), own("w", "r"), true},
		"a literal star":             {login, plain(`r, 'q:\*'`), own(`r, 'q:\*'`, "r"), true},
		"an audience gains a slash":  {login, plain("r, w"), strings.Replace(own("r", "w"), "x://a", "x://a/", 1), true},
		"no sessions":                {"grants: [issue], subjects: ['user:*'], ", plain("r, w"), own("r", "w"), false},
		"one audience gains a scope": {login, plain("r"), own("r, w", "r"), false},
		"a wildcard is widened":      {login, plain("'a:*'"), own("'*:*'", "'a:*'"), false},
		"the scope was never shared": {login, own("r, w, x", "r"), own("r, w", "r"), false},
		"the second audience is new": {login, "audiences: [b], scopes: [r, w]", own("r", "w"), false},
		"an audience is replaced":    {login, "audiences: [c, b], scopes: [w]", own("r", "w"), false},
		"all sessions lose alike":    {login, plain("r, w"), plain("r"), false},
		"sessions are new":           {"", plain("r, w"), login + own("r", "w"), false},
		"sessions end":               {"", login + plain("r, w"), own("r", "w"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"diff", oneClient(c.client + c.before).write(t), oneClient(c.client + c.after).write(t)}
			if got := runClient(t, clitest.ExitOK, args...); strings.Contains(got, narrowedSessions) != c.want {
				t.Errorf("want the notice = %t:\n%s", c.want, got)
			}
			if got := runClient(t, clitest.ExitOK, append(args, "-o", "json")...); strings.Contains(got, "narrows_sessions") != c.want {
				t.Errorf("want narrows_sessions = %t:\n%s", c.want, got)
			}
		})
	}
}

func TestGroupingKeepsNoticeAboutSessions(t *testing.T) {
	t.Parallel()
	write := func(audiences string) string {
		entry := "subjects: ['user:*'], scopes: [r, w], audiences: " + audiences
		files := oneClient("grants: [issue], " + entry)
		files[shopFile] += "  - {id: login, grants: [issue, refresh_token], " + entry + "}\n"
		return files.write(t)
	}
	got := runClient(t, clitest.ExitOK, "diff", write("[a, b]"), write("[a, {audience: b, scopes: [r]}]"))
	clitest.WantContains(t, got, "client login: changed", narrowedSessions)
}

// oneClient returns a configuration whose only client, "app", has the settings.
func oneClient(settings string) tree {
	return tree{
		"signet.yaml": clitest.ValidConfig + "clients: {file: clients}\n",
		shopFile:      "issuers: [{name: idp, issuer: 'https://idp'}]\nclients:\n  - {id: app, " + settings + "}\n",
	}
}
