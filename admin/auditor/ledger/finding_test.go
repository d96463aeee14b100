package ledger_test

import (
	"testing"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/reconcile"
	"signet/testutil/expect"
)

// Result files hold these descriptions, so each must keep its meaning.
func TestStoredSigner(t *testing.T) {
	t.Parallel()
	const (
		plain    = "signed by Vault without an issuance record"
		other    = plain + "; the signer is none of Signet's identities"
		unlisted = other + ", unless auditor.roles lacks a replica's role"
	)
	for name, c := range map[string]struct {
		kind        reconcile.Kind
		description string
		want        reconcile.Signer
	}{
		"no suffix":    {reconcile.UndeclaredSignature, plain, reconcile.OwnSigner},
		"unlisted":     {reconcile.UndeclaredSignature, unlisted, reconcile.UnlistedSigner},
		"other":        {reconcile.UndeclaredSignature, other, reconcile.OtherSigner},
		"another kind": {reconcile.BadRecord, other, reconcile.OwnSigner},
	} {
		t.Run(name, func(t *testing.T) {
			f := ledger.Finding{Kind: c.kind, Description: c.description}
			expect.Equal(t, "signer", f.Signer(), c.want)
		})
	}
}

// Earlier releases stored no signer, and the IDs of their days must survive an upgrade.
func TestStoredSignerKeepsDayID(t *testing.T) {
	t.Parallel()
	named, unnamed, lost := forged(0, "a"), forged(0, ""), forged(0, "b")
	lost.Foreign, lost.Missing = false, "records of r1"
	named.Foreign, unnamed.Foreign = false, false
	s := newSite(t)
	s.run(named, unnamed, lost)
	s.acceptFirstDay()

	named.Foreign, unnamed.Foreign = true, true
	s.run(named, unnamed, lost)

	expect.Equal(t, "state", states(s.load()), "accepted")
}
