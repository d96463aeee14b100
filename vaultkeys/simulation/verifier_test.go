package simulation

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"time"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// cacheStrategy is a verifier's JWKS caching strategy.
type cacheStrategy int

const (
	honorsMaxAge          cacheStrategy = iota // caches for the response's max-age
	fixed5m                                    // caches for 5 minutes, ignoring max-age
	fixed15m                                   // caches for 15 minutes
	honorsMaxAgeRefetches                      // caches for max-age and refetches on an unknown kid
	twoHoursRefetches                          // caches for 2 hours and refetches on an unknown kid
	twoHours                                   // caches for 2 hours
	numStrategies         int           = iota
)

func (c cacheStrategy) String() string {
	return [...]string{"honors max-age", "caches 5m", "caches 15m", "honors max-age, refetches unknown kids", "caches 2h, refetches unknown kids", "caches 2h"}[c]
}

// covered reports whether a verifier with this strategy is guaranteed to accept all valid
// tokens. Signet's guarantee requires a cache lifetime that fits within the shortest
// allowed publish_delay.
func (c cacheStrategy) covered() bool { return c <= honorsMaxAgeRefetches }

// refetches reports whether the verifier refetches the JWKS on an unknown kid.
func (c cacheStrategy) refetches() bool { return c == honorsMaxAgeRefetches || c == twoHoursRefetches }

// A verifier is a busy resource server that refetches the JWKS as soon as its cached copy
// goes stale. If the fetch fails, the verifier retries every 30s and keeps using the cached
// copy for a limited time.
type verifier struct {
	w       *world
	id      int
	rng     *rand.Rand
	caching cacheStrategy
	clock   time.Duration // offset from the true time

	refetchInterval time.Duration // minimum time between refetches for unknown kids
	lastRefetch     instant

	hasJWKS     bool         // whether the cached JWKS is usable
	jwks        jwksResponse // the cached JWKS, stamped with the time of the fetch
	nextFetch   instant      // when the JWKS goes stale or the next retry is due
	usableUntil instant      // the JWKS must not be used after this time, even if fetches fail
}

// strategyMix holds the strategies that are assigned to verifiers in round-robin order.
var strategyMix = slices.Concat(
	slices.Repeat([]cacheStrategy{honorsMaxAge}, 8),
	slices.Repeat([]cacheStrategy{fixed5m}, 2),
	slices.Repeat([]cacheStrategy{fixed15m}, 3),
	slices.Repeat([]cacheStrategy{honorsMaxAgeRefetches}, 4),
	slices.Repeat([]cacheStrategy{twoHoursRefetches}, 2),
	slices.Repeat([]cacheStrategy{twoHours}, 1),
)

func newVerifier(w *world, id int) *verifier {
	rng := rand.New(rand.NewPCG(w.seed, verifierStream+uint64(id)))
	return &verifier{
		w: w, id: id, rng: rng, caching: strategyMix[id%len(strategyMix)],
		clock: between(rng, -clockSkew, clockSkew), refetchInterval: between(rng, 10*time.Second, 5*time.Minute), lastRefetch: -day,
	}
}

// accepts reports whether the verifier's JWKS contains k. The ok result is false if the
// verifier has no usable JWKS because its fetches have been failing for too long.
func (v *verifier) accepts(k *key) (accepted, ok bool) {
	v.advance()
	if !v.hasJWKS {
		return false, false
	}
	mayRefetch := v.caching.refetches() && v.w.now-v.lastRefetch >= v.refetchInterval
	if !v.jwks.keySet.has(k.index) && mayRefetch {
		v.lastRefetch = v.w.now
		v.fetch(v.w.now)
	}
	return v.jwks.keySet.has(k.index), true
}

// advance replays the fetches that have come due since the verifier was last used.
func (v *verifier) advance() {
	now := v.w.now
	// If the verifier has been idle for hours, skip ahead rather than replay every fetch.
	if !v.hasJWKS || now-v.nextFetch > 3*time.Hour {
		v.reset()
	}
	for v.hasJWKS && v.nextFetch <= now {
		v.refetch()
	}
	if now > v.usableUntil {
		v.hasJWKS = false
	}
}

// refetch performs the fetch due at nextFetch. It retries every 30s until a fetch succeeds
// or the next retry lies in the future.
func (v *verifier) refetch() {
	at := v.refetchTime()
	for at <= v.w.now {
		if v.fetch(at) { // also sets nextFetch
			return
		}
		at += 30 * time.Second
	}
	v.nextFetch = at
}

// refetchTime returns the time at which the fetch due at nextFetch actually happens. One
// time in 12, a network failure at the verifier delays the fetch. The delay ends either
// while the cached JWKS is still usable or up to two minutes after it expires.
func (v *verifier) refetchTime() instant {
	if v.nextFetch >= v.usableUntil { // the cached JWKS has already expired
		return v.nextFetch
	}
	switch v.rng.IntN(24) {
	case 0:
		return between(v.rng, v.nextFetch, v.usableUntil)
	case 1:
		return between(v.rng, v.usableUntil, v.usableUntil+2*time.Minute)
	}
	return v.nextFetch
}

// reset restarts the verifier as if it had first fetched the JWKS two to four hours ago.
// Earlier fetches do not matter, because each fetch replaces the whole JWKS.
func (v *verifier) reset() {
	v.hasJWKS = false
	v.lastRefetch = -day
	for range 5 {
		if v.fetch(max(0, v.w.now-between(v.rng, 2*time.Hour, 4*time.Hour))) {
			return
		}
	}
}

// fetch tries up to three random replicas and reports whether one served a JWKS.
func (v *verifier) fetch(at instant) bool {
	for range 3 {
		resp := v.w.replicas[v.rng.IntN(len(v.w.replicas))].serve(at)
		if !resp.ok {
			continue
		}
		v.hasJWKS = true
		v.jwks = resp
		v.jwks.at = at
		ttl := v.ttl(resp.maxAge)
		v.nextFetch = at + ttl
		v.usableUntil = at + ttl + resp.staleIfError
		// These verifiers ignore max-age, but Signet's guarantee still covers them, so they
		// must not use a JWKS for longer than verifiers that honor max-age do.
		if v.caching == fixed5m || v.caching == fixed15m {
			v.usableUntil = at + v.w.cfg.jwksMaxAge + resp.staleIfError
		}
		return true
	}
	return false
}

// ttl returns how long a fetched JWKS stays fresh.
func (v *verifier) ttl(maxAge time.Duration) time.Duration {
	switch v.caching {
	case fixed5m:
		return 5 * time.Minute
	case fixed15m:
		return 15 * time.Minute
	case twoHours, twoHoursRefetches:
		return 2 * time.Hour
	case honorsMaxAge, honorsMaxAgeRefetches:
	}
	// Replicas add jitter by reducing max-age by up to 10%.
	return maxAge - between(v.rng, 0, maxAge/10)
}

// keySet is a JWKS as a bitset of key indexes. It supports up to 512 keys per run.
type keySet [8]uint64

func (k *keySet) add(i int)     { k[i/64] |= 1 << (i % 64) }
func (k keySet) has(i int) bool { return k[i/64]>>(i%64)&1 == 1 }

// parseSet parses a JWKS and caches the result. It checks that each kid identifies only one
// key.
func (w *world) parseSet(set vaultkeys.KeySet) keySet {
	if cached, ok := w.sets[set.ETag]; ok {
		return cached
	}
	var parsed struct {
		Keys []struct{ Kid, X string }
	}
	if err := json.Unmarshal(set.Body, &parsed); err != nil {
		panic(err)
	}

	var out keySet
	for _, jwk := range parsed.Keys {
		k := w.keys[jwk.Kid]
		if k == nil {
			w.report.violation(w.now, oneKeyPerKID, "JWKS contains kid %s, which matches no key in Vault", jwk.Kid)
			continue
		}
		mismatch := k.x != "" && k.x != jwk.X
		if out.has(k.index) || mismatch {
			w.report.violation(w.now, oneKeyPerKID, "kid %s was published with two different keys", jwk.Kid)
		}
		k.x = jwk.X
		out.add(k.index)
	}

	w.sets[set.ETag] = out
	return out
}

// A key is the key material of a current or former version.
type key struct {
	index int // bit in a keySet
	kid   string
	x     string // the JWK's x member; empty until first published

	createdBy string // bySchedule or byOperator

	listed       bool
	listedSince  instant // when Vault last started listing the key
	skippedDelay bool    // may sign before publish_delay has passed, following a revocation or restore
	deleted      bool    // removed by a revocation or restore, so its tokens may be rejected
	revokedAt    instant // zero if not revoked

	tokens     int     // number of tokens signed
	lastExpiry instant // when the last token expires on the slowest clock
}

// addKey registers a new Vault key.
func (w *world) addKey(v transit.KeyVersionData, createdBy string) *key {
	public, err := vaultkeys.ParsePublic(signer.EdDSA, 0, v.PublicKey)
	if err != nil {
		panic(err)
	}
	kid, err := vaultkeys.Thumbprint(public)
	if err != nil {
		panic(err)
	}
	k := &key{index: len(w.keys), kid: kid, createdBy: createdBy}
	w.keys[kid] = k
	w.byPublicKey[v.PublicKey] = k
	return k
}

// listedKeys returns the keys that Vault lists in state s, with their version numbers.
func (w *world) listedKeys(s state) map[*key]int {
	out := map[*key]int{}
	for n, v := range s.versions {
		if k := w.byPublicKey[v.PublicKey]; n >= s.minDec && k != nil {
			out[k] = n
		}
	}
	return out
}
