package redisstate_test

import (
	"testing"

	"signet/redis/redisstate"
	"signet/testutil/expect"
)

func TestForeignNeedsAnotherIssuerAndOtherKeys(t *testing.T) {
	t.Parallel()
	const own, other = "https://own", "https://other"
	ring := func(kids ...string) map[string][]string { return map[string][]string{"es": kids} }

	for name, c := range map[string]struct {
		report             redisstate.Report
		needsKIDs, foreign bool
	}{
		"another deployment": {redisstate.Report{Issuer: other, Rings: ring("x")}, true, true},
		"no keys yet":        {redisstate.Report{Issuer: other, Rings: ring()}, false, false},
		"new issuer URL":     {redisstate.Report{Issuer: other, Rings: ring("x", "b")}, true, false},
		"only cached keys":   {redisstate.Report{Issuer: other, JWKS: []string{"a"}}, true, false},
		"replaced keys":      {redisstate.Report{Issuer: own, Rings: ring("x")}, false, false},
		"0.22.0":             {redisstate.Report{Rings: ring("x")}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newReportFixture(t)
			storeReport(t, f.replicas.Reporter(), c.report)

			asked := false
			foreign, err := f.replicas.Foreign(t.Context(), own, func() []string {
				asked = true
				return []string{"a", "b"}
			})
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "foreign", len(foreign) > 0, c.foreign)
			expect.Equal(t, "asked for the kids", asked, c.needsKIDs)
		})
	}
}

func TestDeploymentThatAlreadyReportsIsNotRefused(t *testing.T) {
	t.Parallel()
	f := newReportFixture(t)
	storeReport(t, f.replicas.Reporter(), redisstate.Report{Issuer: "https://other", JWKS: []string{"x"}})
	storeReport(t, f.replicas.Reporter(), redisstate.Report{JWKS: []string{"a"}}) // of 0.22.0

	foreign, err := f.replicas.Foreign(t.Context(), "https://own", func() []string { return []string{"a"} })
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "foreign reports", len(foreign), 0)
}
