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

// oneClient returns a configuration whose only client, "app", has the settings.
func oneClient(settings string) tree {
	return tree{
		"signet.yaml": clitest.ValidConfig + "clients: {file: clients}\n",
		shopFile:      "issuers: [{name: idp, issuer: 'https://idp'}]\nclients:\n  - {id: app, " + settings + "}\n",
	}
}
