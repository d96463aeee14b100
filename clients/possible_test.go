package clients_test

import (
	"testing"

	"signet/testutil/expect"
)

func TestMayHaveSubject(t *testing.T) {
	t.Parallel()
	const entries = `clients:
  - {id: login, grants: [issue], audiences: [api], subjects: ["user:*"]}
  - {id: gateway, grants: [token_exchange], audiences: [api], exchanges: [api]}
  - {id: orders, grants: [client_credentials], audiences: [api]}
`
	for name, c := range map[string]struct {
		extra, client, subject string
		want                   bool
	}{
		"user":                   {subject: "user:alice", want: true},
		"missing prefix":         {subject: "alice"},
		"at the user's client":   {client: "login", subject: "user:alice", want: true},
		"at a service":           {client: "orders", subject: "user:alice"},
		"exchanged":              {client: "gateway", subject: "user:alice", want: true},
		"nothing to exchange":    {client: "gateway", subject: "alice"},
		"a service":              {subject: "orders", want: true},
		"a service at itself":    {client: "orders", subject: "orders", want: true},
		"a service at another":   {client: "login", subject: "orders"},
		"at a removed client":    {client: "former", subject: "alice", want: true},
		"with a rejected client": {extra: "  - {id: x, a: b}\n", subject: "alice", want: true},
	} {
		t.Run(name, func(t *testing.T) {
			registry, _ := open(t, entries+c.extra) // the error is the rejected entry's
			expect.Equal(t, "possible", registry.MayHaveSubject(c.client, c.subject), c.want)
			expect.Equal(t, "possible by the roster", registry.Roster().MayHaveSubject(c.client, c.subject), c.want && c.extra == "")
		})
	}
}
