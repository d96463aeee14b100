package clients_test

import (
	"fmt"
	"testing"

	"signet/testutil"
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

func TestWhichFlagsLetAClaimNameAUser(t *testing.T) {
	t.Parallel()
	r := mustOpen(t, `
issuers: [{name: okta, issuer: "https://okta", verifies_email: true}]
clients:
  - {id: email-named, grants: [token_exchange], audiences: [api], users: [{issuer: okta, subject: "u:{email}"}]}
  - {id: email-listed, grants: [token_exchange], audiences: [api], users: [{issuer: okta, claims: {email: a@b}}]}
  - {id: phone_number-named, grants: [token_exchange], audiences: [api], users: [{issuer: okta, subject: "u:{phone_number}"}]}
  - {id: phone_number-listed, grants: [token_exchange], audiences: [api], users: [{issuer: okta, claims: {phone_number: "+1"}}]}
  - {id: other, grants: [token_exchange], audiences: [api], users: [{issuer: okta}]}
`)

	for _, name := range []string{"email", "phone_number"} {
		for flag, want := range map[string]bool{``: true, `true`: true, `"true"`: true, `false`: false, `"false"`: false} {
			t.Run(name+"_verified "+flag, func(t *testing.T) {
				text := `{"sub": "7", "email": "a@b", "phone_number": "+1"`
				if flag != "" {
					text += fmt.Sprintf(`, "%s_verified": %s`, name, flag)
				}
				token := parseClaims(t, text+"}")

				for id, admitted := range map[string]bool{name + "-named": want, name + "-listed": want, "other": true} {
					client, _ := r.Lookup(id)
					subject, _ := client.UserRules("https://okta")[0].Subject(token)
					expect.Equal(t, id+" admits the user", subject != "", admitted)
				}
			})
		}
	}
}

func TestEntraIDCannotDeclareVerifiedAddresses(t *testing.T) {
	t.Parallel()
	for iss, want := range map[string]bool{
		"https://login.microsoftonline.com/TENANT/v2.0": false,
		"https://Login.MicrosoftOnline.com/TENANT/v2.0": false,
		"https://login.microsoftonline.us/TENANT/v2.0":  false,
		"https://sts.windows.net/TENANT/":               false,
		"https://acme.ciamlogin.com/TENANT/v2.0":        false,
		"https://acme.okta.com":                         true,
	} {
		t.Run(iss, func(t *testing.T) {
			r := openAt(t, testutil.TempFile(t, "clients.yaml", `issuers: [{name: i, issuer: "`+iss+`", verifies_email: true}]`))

			expect.Equal(t, "the entry is active", len(r.Issuers(iss)) > 0, want)
		})
	}
}

// Declaring that addresses are verified loosens a rule, and taking that back tightens it.
func TestSessionsFollowVerifiesEmail(t *testing.T) {
	t.Parallel()
	const file = `issuers: [{name: i, issuer: "https://i", verifies_email: %t}]
clients: [{id: c, grants: [token_exchange], audiences: [api], users: [{issuer: i, subject: "u:{email}"}]}]`
	strict, trusting := mustOpen(t, fmt.Sprintf(file, false)), mustOpen(t, fmt.Sprintf(file, true))
	strictClient, _ := strict.Lookup("c")
	trustingClient, _ := trusting.Lookup("c")

	expect.Equal(t, "admitted after adding it", trusting.Admits(trustingClient, strict.Admissions(strictClient)[0]), true)
	expect.Equal(t, "admitted after removing it", strict.Admits(strictClient, trusting.Admissions(trustingClient)[0]), false)
	expect.Equal(t, "the trusting rule covers the strict", trustingClient.Users()[0].Covers(strictClient.Users()[0]), true)
	expect.Equal(t, "the strict rule covers the trusting", strictClient.Users()[0].Covers(trustingClient.Users()[0]), false)
}
