package replicas_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/replicas"
	"signet/redis/redisstate"
	"signet/testutil/expect"
)

// A changingSource returns the reports for the time that has passed since start.
type changingSource struct {
	start         time.Time
	before, after []redisstate.Report
	changeAt      time.Duration
}

func (s changingSource) Read(context.Context) ([]redisstate.Report, bool, error) {
	if time.Since(s.start) < s.changeAt {
		return s.before, s.before != nil, nil
	}
	return s.after, s.after != nil, nil
}

func TestAwaitDrop(t *testing.T) {
	t.Parallel()
	limits := replicas.Limits{Incomplete: 13 * time.Second, Using: 40 * time.Second}
	dropped := []redisstate.Report{{Name: "app1", Rings: map[string][]string{"es": {"new"}}}}
	inRing := []redisstate.Report{{Name: "app1", Rings: map[string][]string{"es": {"new", "revoked"}}}}
	inJWKS := []redisstate.Report{{Name: "app1", Rings: map[string][]string{"es": {}}, JWKS: []string{"revoked"}}}
	inProfile := []redisstate.Report{{Name: "app1", Rings: map[string][]string{}, Profiles: map[string]redisstate.ProfileKey{"bot": {KID: "revoked"}}}}

	for name, c := range map[string]struct {
		source changingSource
		waited time.Duration
		using  string
	}{
		"already dropped":  {source: changingSource{after: dropped}},
		"dropped later":    {source: changingSource{before: inRing, after: dropped, changeAt: 20 * time.Second}, waited: 20 * time.Second},
		"kept in a ring":   {source: changingSource{after: inRing}, waited: limits.Using, using: "app1"},
		"kept in profile":  {source: changingSource{after: inProfile}, waited: limits.Using, using: "app1"},
		"kept in the JWKS": {source: changingSource{after: inJWKS}, waited: limits.Using, using: "app1"},
		"damaged report":   {source: changingSource{after: []redisstate.Report{{Name: "app1"}}}, waited: limits.Using, using: "app1"},
		"no reports":       {waited: limits.Incomplete},
		"reports are back": {source: changingSource{after: inRing, changeAt: 2 * time.Second}, waited: limits.Using, using: "app1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				kids := []string{"revoked"}
				c.source.start = time.Now()

				reports, err := replicas.AwaitDrop(t.Context(), replicas.Sites{c.source}, kids, limits)
				if err != nil {
					t.Fatal(err)
				}

				expect.Equal(t, "time waited", time.Since(c.source.start), c.waited)
				expect.Equal(t, "Using()", reports.Using(kids), c.using)
			})
		})
	}
}
