package clients_test

import (
	"testing"

	"signet/testutil/expect"
)

func TestAddressCountsOnlyIfVerified(t *testing.T) {
	t.Parallel()
	r := mustOpen(t, ciIssuer+`
clients:
  - {id: named, grants: [token_exchange], audiences: [api], users: [{issuer: ci, audience: app, subject: "u:{email}"}]}
  - {id: listed, grants: [token_exchange], audiences: [api], users: [{issuer: ci, audience: app, claims: {email: a@b}}]}
  - {id: other, grants: [token_exchange], audiences: [api], users: [{issuer: ci, audience: app}]}
  - {id: job, grants: [client_credentials], audiences: [api], assertions: [{issuer: ci, claims: {email: "*@b"}}], workload_claims: {email: account}}
`)

	for flag, want := range map[string]struct{ user, workload bool }{
		`true`: {true, true}, `"true"`: {true, true}, ``: {false, true},
		`false`: {}, `"False"`: {}, `"True"`: {}, `1`: {}, `null`: {}, `["true"]`: {},
	} {
		t.Run("email_verified "+flag, func(t *testing.T) {
			text := `{"sub": "7", "email": "a@b"}`
			if flag != "" {
				text = `{"sub": "7", "email": "a@b", "email_verified": ` + flag + ` }`
			}
			token := parseClaims(t, text)

			for id, admitted := range map[string]bool{"named": want.user, "listed": want.user, "other": true} {
				client, _ := r.Lookup(id)
				subject, _ := client.UserRules("https://ci")[0].Subject(token)
				expect.Equal(t, id+" admits the user", subject != "", admitted)
			}

			job, _ := r.Lookup("job")
			_, err := job.CopyClaims(token)
			expect.Equal(t, "the workload matches", len(r.MatchAssertions(r.Issuers("https://ci")[0], token)) > 0, want.workload)
			expect.Equal(t, "the address is copied", err == nil, want.workload)
		})
	}
}
