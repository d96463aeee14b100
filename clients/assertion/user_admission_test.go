package assertion_test

import (
	"cmp"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
)

const admissionFile = `
issuers: [%s]
clients: [{id: portal, grants: [token_exchange], audiences: [a], scopes: [read], users: [%s]}]
`

// admit logs in a member of staff and oncall under the given rules.
func admit(t *testing.T, rules string) clients.Admission {
	t.Helper()
	key := newKeyPair(t, "1")
	v, client := newUserVerifier(t, fmt.Sprintf(admissionFile, "{name: idp, issuer: 'https://idp', jwks: "+jwkSet(t, key)+"}", rules), nil)
	token := key.sign(t, claims{
		"iss":            "https://idp",
		"sub":            "42",
		"aud":            []string{signetURL, "web"},
		"iat":            time.Now().Unix(),
		"exp":            time.Now().Add(time.Hour).Unix(),
		"groups":         []string{"staff", "oncall"},
		"hd":             "acme.com",
		"email":          "a@acme.com",
		"email_verified": true,
		"scp":            "read",
	})

	user, err := v.VerifyUser(t.Context(), token, client("portal"))
	if err != nil {
		t.Fatal(err)
	}
	return user.Admission
}

func TestAdmissionUnderLaterRules(t *testing.T) {
	t.Parallel()
	const (
		anyone  = "{issuer: idp}"
		staff   = "{issuer: idp, claims: {groups: staff}}"
		oncall  = "{issuer: idp, claims: {groups: oncall}}"
		guests  = "{issuer: idp, claims: {groups: guests}}"
		limited = "{issuer: idp, scope_claim: scp}"
		byEmail = "{issuer: idp, subject: 'idp:{email}'}"
		checked = "{issuer: idp, subject: 'idp:{email}', claims: {email_verified: 'true'}}"
	)
	for name, c := range map[string]struct {
		before, after string
		issuer        string // the later entry; by default, it differs only in its key source
		want          bool
	}{
		"unchanged":                   {before: staff, after: staff, want: true},
		"reordered":                   {before: staff + "," + guests, after: guests + "," + staff, want: true},
		"loosened":                    {before: "{issuer: idp, claims: {groups: staff, hd: acme.com}}", after: staff, want: true},
		"another satisfied rule left": {before: staff + "," + oncall, after: oncall, want: true},
		"default audience written":    {before: anyone, after: "{issuer: idp, audience: '" + signetURL + "/'}", want: true},
		"scope_claim removed":         {before: limited, after: anyone, want: true},
		"email_verified written":      {before: byEmail, after: checked, want: true},
		"email_verified left out":     {before: checked, after: byEmail, want: true},
		"address loosened":            {before: "{issuer: idp, claims: {email: a@acme.com}}", after: "{issuer: idp, claims: {email_verified: 'true'}}", want: true},
		"issuer renamed":              {before: anyone, after: "{issuer: sso, subject: 'idp:{sub}'}", issuer: "{name: sso, issuer: 'https://idp/'}", want: true},

		"removed":                 {before: staff + "," + guests, after: guests},
		"tightened":               {before: anyone, after: staff},
		"another audience":        {before: anyone, after: "{issuer: idp, audience: web}"},
		"another prefix":          {before: anyone, after: "{issuer: idp, subject: 'i{sub}'}"},
		"another subject claim":   {before: anyone, after: "{issuer: idp, subject: 'idp:{oid}'}"},
		"rule of another subject": {before: "{issuer: idp, subject: 'admin:{sub}', claims: {groups: oncall}}," + staff, after: staff},
		"scope_claim added":       {before: anyone, after: limited},
		"scope_claim replaced":    {before: limited, after: "{issuer: idp, scope_claim: roles}"},
		"another provider":        {before: anyone, after: anyone, issuer: "{name: idp, issuer: 'https://other'}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			admission := admit(t, c.before)

			text := fmt.Sprintf(admissionFile, cmp.Or(c.issuer, "{name: idp, issuer: 'https://idp'}"), c.after)
			later, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", text), Issuer: signetURL, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			portal, _ := later.Lookup("portal")

			expect.Equal(t, "errors", len(later.Errors()), 0)
			expect.Equal(t, "admitted", later.Admits(portal, admission), c.want)
		})
	}
}

// Sessions store this text, so a release that changed it would log their users out.
func TestAdmissionIsStable(t *testing.T) {
	t.Parallel()
	got := admit(t, "{issuer: idp, subject: 'idp:{email}', claims: {groups: staff}, scope_claim: scp}")

	expect.Equal(t, "admission", got, "EKY9ar-XGY29awocm2MDDB7koLLskKfC")
}
