package replicas

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"signet/config"
	"signet/internal/humanize"
	"signet/redis/redisstate"
	"signet/signer"
)

// Sites combines the reports of sites that each have their own Redis.
type Sites []Source

// Read implements [Source].
func (s Sites) Read(ctx context.Context) (reports []redisstate.Report, complete bool, err error) {
	complete = true
	for _, site := range s {
		more, siteComplete, err := site.Read(ctx)
		if err != nil {
			return nil, false, err
		}
		reports, complete = append(reports, more...), complete && siteComplete
	}
	return reports, complete, nil
}

// Limits says how long [AwaitDrop] waits. The zero value reads the reports once.
type Limits struct {
	Incomplete time.Duration // while a replica may be missing from the reports
	Using      time.Duration // while a replica reports one of the kids
}

// AwaitDrop reads the reports until they show that no replica uses any of kids, or the limits are
// reached. It returns the last reports.
func AwaitDrop(ctx context.Context, source Source, kids []string, limits Limits) (*Comparison, error) {
	return poll(ctx, source, Files{}, func(c *Comparison, waited time.Duration) bool {
		if c.Using(kids) != "" {
			return waited >= limits.Using
		}
		return c.complete || waited >= limits.Incomplete
	})
}

// Using names the replicas that may still use one of kids, or returns "" if there are none.
func (c *Comparison) Using(kids []string) string {
	var names []string
	for _, r := range c.Replicas {
		if slices.ContainsFunc(kids, r.mayUse) {
			names = append(names, c.name(r))
		}
	}
	return strings.Join(names, ", ")
}

func (r *Replica) mayUse(kid string) bool {
	damaged := r.Rings == nil
	return damaged || slices.Contains(r.KIDs(), kid) || slices.Contains(r.JWKS, kid)
}

// KIDs returns the kids of the replica's rings and profiles.
func (r *Replica) KIDs() (kids []string) {
	for _, ring := range r.Rings {
		kids = append(kids, ring...)
	}
	for _, profile := range r.Profiles {
		if profile.KID != "" {
			kids = append(kids, profile.KID)
		}
	}
	return kids
}

// RingKIDs returns the sorted kids that any replica accepts for a ring. It skips malformed kids,
// which anyone with write access to Redis could have added.
func (c *Comparison) RingKIDs(ring string) (kids []string) {
	for _, r := range c.Replicas {
		kids = append(kids, r.Rings[ring]...)
	}
	slices.Sort(kids)
	return slices.DeleteFunc(slices.Compact(kids), func(kid string) bool { return !signer.IsKID(kid) })
}

// OtherSigningKeys describes the keys of rings and profiles that the replicas have and cfg lacks,
// or returns "" if there are none.
func (c *Comparison) OtherSigningKeys(cfg *config.Config) string {
	configured := cfg.RingNames()
	for _, profile := range cfg.JWTs {
		configured = append(configured, profile.Key)
	}

	return c.otherKeys(configured, func(r *Replica) []string {
		keys := slices.Collect(maps.Keys(r.Rings))
		for _, profile := range r.Profiles {
			keys = append(keys, profile.Key)
		}
		return keys
	})
}

// OtherMACKeys is like [Comparison.OtherSigningKeys], but for the refresh token MAC key.
func (c *Comparison) OtherMACKeys(cfg *config.Config) string {
	return c.otherKeys([]string{cfg.Refresh.MACKey}, func(r *Replica) []string { return []string{r.MACKey} })
}

// otherKeys returns "KEY (at REPLICA, ...)" for each reported key that is not configured.
func (c *Comparison) otherKeys(configured []string, reported func(*Replica) []string) string {
	users := map[string][]string{}
	for _, r := range c.Replicas {
		for _, key := range reported(r) {
			if !slices.Contains(configured, key) {
				users[key] = append(users[key], c.name(r))
			}
		}
	}

	var keys []string
	for _, key := range slices.Sorted(maps.Keys(users)) {
		keys = append(keys, quote(key)+" (at "+humanize.List(slices.Compact(users[key]), maxListed)+")")
	}
	return strings.Join(keys, ", ")
}
