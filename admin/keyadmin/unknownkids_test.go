package keyadmin_test

import (
	"context"
	"testing"

	"signet/admin/keyadmin"
	"signet/redis/redisstate"
	"signet/testutil/expect"
)

func TestKIDIsCalledMistypedOnlyWithoutDoubt(t *testing.T) {
	t.Parallel()
	reports := func(kids []string, err error) func(*fixture) {
		return func(f *fixture) {
			f.cfg.KIDsInUse = func(context.Context) ([]string, error) { return kids, err }
		}
	}
	logged := func(inRedis func(*fixture)) func(*fixture) {
		return func(f *fixture) {
			f.cfg.LoggedKIDs = []string{unknownKID}
			inRedis(f)
		}
	}

	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    bool
	}{
		"no trace":               {func(*fixture) {}, true},
		"revoked as a typo":      {func(f *fixture) { f.redis.Revoked.Add(unknownKID) }, true},
		"revoked in a ring":      {func(f *fixture) { f.redis.Revoked.Set(unknownKID, redisstate.Revocation{Ring: "es"}) }, false},
		"revoked in signet.yaml": {func(f *fixture) { f.cfg.RevokedKIDs = []string{unknownKID} }, false},
		"only in the log":        {logged(func(*fixture) {}), false},
		"copied from the log":    {logged(func(f *fixture) { f.redis.Revoked.Add(unknownKID) }), false},
		"logged as a typo":       {logged(func(f *fixture) { f.redis.Revoked.Set(unknownKID, redisstate.Revocation{At: f.now}) }), true},
		"recorded":               {func(f *fixture) { f.redis.KIDs.Set("es", 2, unknownKID) }, false},
		"used":                   {func(f *fixture) { f.redis.Uses.Set(unknownKID, redisstate.KIDUse{Issued: 1}) }, false},
		"reported":               {reports([]string{unknownKID}, nil), false},
		"unreadable revocations": {func(f *fixture) { f.redis.Revoked.Fail(errDown) }, false},
		"unreadable uses":        {func(f *fixture) { f.redis.Uses.Fail(errDown) }, false},
		"unreadable reports":     {reports(nil, errDown), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			c.prepare(f)

			plan, err := f.operator().PlanRevoke(t.Context(), keyadmin.RevokeOptions{KIDs: []string{unknownKID}})
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "mistyped", len(plan.Unknown) > 0, c.want)
		})
	}
}
