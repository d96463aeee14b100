package keyadmin_test

import (
	"testing"
	"time"

	"signet/admin/keyadmin"
)

func (f *fixture) wantRevokedAt(kid string, want time.Time) {
	f.t.Helper()
	list, err := f.redis.Revoked.List(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	// Vault's clock is known only to the second, and Revoke pauses between its steps.
	if got := list[kid].At; got.Sub(want).Abs() > 10*time.Second {
		f.t.Errorf("kid %s: got revocation time %v, want %v", kid, got, want)
	}
}

// planAndHesitate plans a revocation, and returns a function that confirms it ten minutes later.
func (f *fixture) planAndHesitate(opts keyadmin.RevokeOptions) (confirm func()) {
	f.t.Helper()
	o := f.operator()
	p, err := o.PlanRevoke(f.t.Context(), opts)
	if err != nil {
		f.t.Fatal(err)
	}
	return func() {
		f.t.Helper()
		f.advance(10 * time.Minute)
		if _, err := o.Revoke(f.t.Context(), p); err != nil {
			f.t.Fatal(err)
		}
	}
}

func TestRevocationIsDatedAtItsWrite(t *testing.T) {
	t.Parallel()
	for name, vaultAhead := range map[string]time.Duration{"same clocks": 0, "operator's clock is behind": time.Hour, "operator's clock is ahead": -time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			if _, err := f.vault.Write(t.Context(), "transit/keys/es/rotate", map[string]string{}, nil); err != nil {
				t.Fatal(err)
			}
			f.advance(time.Hour)
			f.vault.Skew(vaultAhead)
			older, suspect := f.kid("es", 1), f.kid("es", 2)
			f.planAndHesitate(keyadmin.RevokeOptions{KIDs: []string{suspect, unknownKID}})()
			for _, kid := range []string{older, suspect, unknownKID} {
				f.wantRevokedAt(kid, f.now.Add(vaultAhead))
			}
		})
	}
}

func TestRepeatedRevocationKeepsItsDate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	opts := keyadmin.RevokeOptions{KIDs: []string{unknownKID}}
	first, second := f.planAndHesitate(opts), f.planAndHesitate(opts)
	first()
	want := f.now
	second()
	f.planAndHesitate(opts)()
	f.wantRevokedAt(unknownKID, want)
}
