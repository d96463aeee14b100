package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultspec"
)

func TestTicketKeepsGlobClaims(t *testing.T) {
	t.Parallel()
	const role, glob = "auth/jwt/role/signet-issuer", "bound_claims_type=glob"
	for name, c := range map[string]struct {
		stored []string
		want   int // lines with glob, including the stored one
	}{
		"correct role":  {stored: []string{glob}, want: 1},
		"repaired":      {stored: []string{glob, "token_type=batch"}, want: 2},
		"bound again":   {stored: []string{glob, "bound_subject=other"}, want: 2},
		"without globs": {stored: []string{"bound_claims_type=string", "token_type=batch"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			jwt := func(cfg *vaultinit.Config) {
				cfg.Issuer, cfg.Keeper = vaultspec.Login{Method: vaultspec.JWT, Bound: "app", Audience: "vault"}, vaultspec.Login{}
			}
			v.run(t, "", jwt)
			v.set(t, role, append(c.stored, "bound_audiences=[vault]")...)

			out, failed := runDenied(t, string(v), "", "REBIND=true\n"+storingCLI+ticket(t, jwt), "sh")

			if failed {
				t.Fatal(out)
			}
			expect.Equal(t, "lines with "+glob, strings.Count(v.get(role), glob), c.want)
		})
	}
}
