package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"signet/vaultkeys/lifecycle"
)

// These constants describe who created a key version.
const (
	bySchedule = "the schedule"
	byOperator = "an operator"
)

// checkChange runs just before Vault's state changes. It counts the change and checks that
// no key is retired while it has unexpired tokens. A restore from backup never counts as a
// deactivation or a retirement, even if it raises the minimum versions.
func (w *world) checkChange(c change) {
	if c.kind == "rotate" {
		w.checkRotation(c)
	}

	if c.kind == "trim" {
		w.report.count("trims")
	}
	if c.to.minEnc > c.from.minEnc && c.kind != "restore" {
		w.report.count("deactivations")
	}
	retirement := c.to.minDec > c.from.minDec && c.kind != "restore"
	if !retirement {
		return
	}
	w.report.count("retirements")
	after := w.listedKeys(c.to)

	for k := range w.listedKeys(c.from) {
		if _, stillListed := after[k]; stillListed {
			continue
		}

		switch {
		case w.writer == writerRevocation: // a revocation deletes keys even if they have unexpired tokens
			k.deleted = true
		case !k.deleted && k.lastExpiry > w.now:
			w.report.violation(w.now, keysOutliveTokens, "%s was retired %v before its last token expires", k.kid, k.lastExpiry-w.now)
		}
	}
}

// checkRotation registers the new key and checks the number of live versions.
func (w *world) checkRotation(c change) {
	createdBy := byOperator
	if w.writer == writerKeeper {
		createdBy = bySchedule
	}
	k := w.addKey(c.to.versions[c.to.latest], createdBy)
	k.skippedDelay = w.writer == writerRevocation || !w.canSign(c.from)
	w.report.count("rotations by " + createdBy)
	// If two keepers perform the same rotation, the second version is unscheduled.
	duplicate := w.now-w.lastRotation < time.Minute
	if duplicate {
		w.report.count("duplicate rotations")
	}
	if createdBy == byOperator || duplicate {
		w.unscheduled = append(w.unscheduled, c.to.latest)
	}
	w.lastRotation = w.now
	// The schedule allows three live versions: one retiring, one active and one published.
	live := c.to.latest - c.to.minDec + 1
	restored := w.overfull || w.minimumLowered
	if live > 3+len(w.unscheduled) && !restored {
		w.report.violation(w.now, fewLiveVersions, "%d live versions after a rotation by %s, %d of them unscheduled", live, createdBy, len(w.unscheduled))
	}
	w.report.recordMax("live versions", live)
}

// canSign reports whether Vault, in state s, lists an unrevoked version at or above
// min_encryption_version. After a restore there may be no such version, in which case the
// next version starts signing immediately.
func (w *world) canSign(s state) bool {
	for k, n := range w.listedKeys(s) {
		if n >= s.minEnc && k.revokedAt == 0 {
			return true
		}
	}
	return false
}

// updateListedKeys runs after Vault's state changes. It records which keys Vault lists and
// when it started listing them. It also tracks whether the ring has more live versions than
// the schedule allows.
func (w *world) updateListedKeys(c change) {
	before, after := w.listedKeys(c.from), w.listedKeys(c.to)
	for k := range after {
		if _, wasListed := before[k]; !wasListed {
			k.listed = true
			k.listedSince = w.now
			// A restored key may sign before verifiers have fetched it.
			k.skippedDelay = k.skippedDelay || c.kind == "restore"
		}
	}

	for k := range before {
		if _, listed := after[k]; !listed {
			k.listed = false
			// If a restore removed this key, its unexpired tokens may be rejected.
			k.deleted = k.deleted || c.kind == "restore"
		}
	}

	if c.to.minDec != c.from.minDec {
		w.minimumLowered = c.to.minDec < c.from.minDec
	}
	w.unscheduled = slices.DeleteFunc(w.unscheduled, func(n int) bool { return n < c.to.minDec || n > c.to.latest })

	// Only a restore sets w.overfull. The flag stays set until enough versions have been
	// retired.
	overfull := c.to.latest-c.to.minDec+1 > 3
	if c.kind == "restore" || !overfull {
		w.overfull = overfull
	}
}

// compareReplicas checks that all replicas serve the same JWKS and sign with the same key,
// once they have had a refresh interval to read the last change.
func (w *world) compareReplicas() {
	if w.vaultDown || w.now <= w.lastChange+refreshInterval {
		return
	}

	var first *replica
	var choices []keyChoice
	for _, r := range w.replicas {
		r.catchUp()
		pollElapsed := max(r.reconnectedAt, r.started)+refreshInterval < w.now
		if !r.up || !r.canRead() || !pollElapsed {
			continue
		}
		if !r.rings.Ready() && w.now < w.redis.recoveredAt+refreshInterval {
			continue // still waiting for the revocation list after a Redis outage
		}
		if r.polledAt < w.lastChange {
			w.report.violation(w.now, replicasAgree, "replica %d has not read Vault since the change %v ago", r.id, w.now-w.lastChange)
			continue
		}
		if first == nil {
			first = r
		}
		w.report.count("replica comparisons")
		set, firstSet := r.serve(w.now), first.serve(w.now)
		same := set.ok && set.keySet == firstSet.keySet
		if !same && w.hasSettled(r) && w.hasSettled(first) {
			w.report.violation(w.now, replicasAgree, "replicas %d and %d serve different key sets %v after the last change: %x and %x",
				r.id, first.id, w.now-w.lastChange, set.keySet, firstSet.keySet)
		}
		choices = w.compareChoice(choices, r)
	}
}

// hasSettled reports whether r should by now publish exactly the versions that Vault lists.
// Versions removed by a restore stay published for max_ttl after r notices the restore.
func (w *world) hasSettled(r *replica) bool {
	// A disconnected replica notices the restore when it reconnects. A reconnection after
	// w.missingUntil is unrelated to the restore.
	noticedAt := max(w.lastRestore, min(r.reconnectedAt, w.missingUntil))
	return w.now > noticedAt+r.policy.MaxTTL+2*refreshInterval
}

// A keyChoice records which key a replica signs with. Replicas are grouped by delay and
// sawRestore, and all replicas in a group must choose the same key.
type keyChoice struct {
	delay time.Duration
	// sawRestore is true if the replica was running at the time of the last restore, in
	// which case it quarantines the versions that went missing.
	sawRestore bool
	replica    int
	kid        string
}

// compareChoice checks that r signs with the same key as the other replicas in its group.
// The choices slice holds the first choice seen in each group. If r starts a new group, its
// choice is appended to the returned slice.
func (w *world) compareChoice(choices []keyChoice, r *replica) []keyChoice {
	if w.activatesNow(r.policy) {
		return choices // clock skew lets replicas disagree briefly
	}
	k, err := r.rings.SigningKey(ring)
	if err != nil {
		return choices
	}
	current := keyChoice{delay: r.policy.PublishDelay, sawRestore: r.started < w.lastRestore, replica: r.id, kid: k.KID}
	i := slices.IndexFunc(choices, func(c keyChoice) bool { return c.delay == current.delay && c.sawRestore == current.sawRestore })
	if i < 0 {
		return append(choices, current)
	}
	if other := choices[i]; other.kid != current.kid {
		w.report.violation(w.now, replicasAgree, "replicas %d and %d sign with different keys (%s and %s) %v after the last change",
			current.replica, other.replica, current.kid, other.kid, w.now-w.lastChange)
	}
	return choices
}

// activatesNow reports whether any version becomes active under policy p at about the
// current time.
func (w *world) activatesNow(p lifecycle.Policy) bool {
	// Make creation times non-decreasing, as lifecycle.Monotonic does.
	created := instant(-day)
	for n := 1; n <= w.vault.latest; n++ {
		v, ok := w.vault.versions[n]
		if !ok {
			continue
		}
		created = max(created, v.CreationTime.Sub(epoch))
		activation := created + p.PublishDelay
		if (w.now - activation).Abs() <= clockSkew+time.Second {
			return true
		}
	}
	return false
}

// verify presents token t to verifier v and calls checkRejection if v rejects a valid
// token. Tokens signed with deleted keys are skipped, since either outcome is allowed for
// them.
func (w *world) verify(t token, v *verifier) {
	if t.key.deleted || !t.valid(epoch.Add(w.now+v.clock)) {
		return
	}
	accepted, ok := v.accepts(t.key)
	if !ok {
		w.report.count("verifications without a JWKS")
		return
	}
	w.report.count("verifications, verifier " + v.caching.String())
	if !accepted {
		w.checkRejection(t, v)
	}
}

// checkRejection classifies v's rejection of a valid token. The rejection is a violation
// unless it happens shortly after an emergency revocation or a restore, or v caches the
// JWKS for longer than the guarantee covers.
func (w *world) checkRejection(t token, v *verifier) {
	k := t.key
	// ttl is the longest time for which v may use a cached JWKS.
	ttl := w.cfg.jwksMaxAge + w.cfg.staleIfError
	if !v.caching.covered() {
		ttl += 2 * time.Hour
	}
	switch {
	case k.skippedDelay && w.now <= k.listedSince+refreshInterval+ttl:
		w.report.count("rejected within the allowed time after a revocation or restore")
	case k.skippedDelay && v.jwks.disconnected:
		w.report.count("rejected after a revocation or restore, using a disconnected replica's JWKS")
	case v.caching.covered():
		w.reportRejection(tokensAccepted, t, v)
	case w.cfg.covers2hCaches && k.createdBy == bySchedule:
		w.reportRejection(acceptedBy2hCaches, t, v)
	default:
		w.report.count("rejected by 2h caches (not guaranteed)")
	}
}

func (w *world) reportRejection(g guarantee, t token, v *verifier) {
	w.report.violation(w.now, g, "verifier %d (%s, clock offset %v) has a JWKS from %v ago that lacks key %s, which Vault has listed for %v; the token was signed by replica %d %v ago with TTL %v",
		v.id, v.caching, v.clock, w.now-v.jwks.at, t.key.kid, w.now-t.key.listedSince, t.replica, w.now-t.signedAt, t.exp.Sub(t.iat))
}

// introspect asks replica r to introspect token t. Like signer.Verify, it reloads the ring
// if the kid is unknown.
func (w *world) introspect(t token, r *replica) {
	r.catchUp()
	if !r.up || !r.rings.Ready() || !t.valid(r.now()) {
		return
	}
	k := t.key
	_, ok := r.rings.VerificationKey(k.kid)
	if !ok {
		// age is a lower bound on the token's age, so any read of the ring that is more
		// recent than age must have seen the token's key. The bound allows for clock skew
		// between two replicas, signing latency and the truncation of iat.
		age := max(0, r.now().Sub(t.iat)-2*clockSkew-requestDeadline-time.Second)
		if err := r.rings.RefreshOlderThan(w.ctx, age); err != nil {
			w.report.count("failed introspections")
			return
		}
		r.record()
		_, ok = r.rings.VerificationKey(k.kid)
	}
	w.report.count("introspections")

	switch {
	case ok && w.revocationPropagated(k, 0):
		w.reportRevokedInUse(k, r)
	case !ok && !k.deleted && k.skippedDelay && !r.canRead():
		w.report.count("reported inactive by a disconnected replica after a revocation or restore")
	case !ok && !k.deleted:
		w.report.violation(w.now, tokensActive, "replica %d lacks key %s, which Vault has listed for %v; the token was signed by replica %d %v ago with TTL %v",
			r.id, k.kid, w.now-k.listedSince, t.replica, w.now-t.signedAt, t.exp.Sub(t.iat))
	}
}

// revocationPropagated reports whether k was revoked long enough ago that its tokens must
// be rejected. After Redis loses data, replicas need two refresh intervals: one to restore
// the revocation list and one to read it. cacheTTL is the longest time for which a verifier
// may use a cached JWKS, or 0 for a replica.
func (w *world) revocationPropagated(k *key, cacheTTL time.Duration) bool {
	if k.revokedAt == 0 {
		return false
	}
	propagatedAt := max(k.revokedAt+refreshInterval, w.redis.revokedLostAt+2*refreshInterval)
	return w.now > propagatedAt+cacheTTL
}

func (w *world) reportRevokedInUse(k *key, r *replica) {
	w.report.violation(w.now, revokedStaysRevoked, "replica %d still verifies with key %s, which was revoked %v ago", r.id, k.kid, w.now-k.revokedAt)
}

// presentForged simulates an attacker who signs a token with the revoked key k and presents
// it to verifiers and replicas.
func (w *world) presentForged(k *key) {
	for range w.cfg.verifiersPerToken {
		v := w.verifiers[w.rng.IntN(len(w.verifiers))]
		accepted, _ := v.accepts(k)
		w.report.count("forged tokens")
		mustReject := v.caching.covered() && w.revocationPropagated(k, w.cfg.jwksMaxAge+w.cfg.staleIfError)
		switch {
		case accepted && mustReject:
			w.report.violation(w.now, revokedStaysRevoked, "verifier %d (%s) still accepts key %s, which was revoked %v ago", v.id, v.caching, k.kid, w.now-k.revokedAt)
		case accepted:
			w.report.count("forged tokens accepted within the allowed time")
		}
	}
	for _, r := range w.replicas {
		r.catchUp()
		if _, ok := r.rings.VerificationKey(k.kid); ok && r.up && w.revocationPropagated(k, 0) {
			w.reportRevokedInUse(k, r)
		}
	}
}

// A guarantee is a property that must hold throughout a simulation run.
type guarantee string

const (
	tokensAccepted      guarantee = "a verifier that honors max-age never rejects a valid token"
	tokensActive        guarantee = "introspection never reports a valid token as inactive"
	keysOutliveTokens   guarantee = "no token outlives its key"
	fewLiveVersions     guarantee = "a ring has at most three live versions, excluding manual rotations"
	replicasAgree       guarantee = "replicas agree within one refresh interval"
	revokedStaysRevoked guarantee = "a revoked key is never used again"
	retiredStaysRetired guarantee = "a retired version is never usable again for more than three minutes"
	oneKeyPerKID        guarantee = "verifiers never receive two different keys with the same kid"
	acceptedBy2hCaches  guarantee = "with a long publish_delay, even 2h caches accept valid tokens after a scheduled rotation"
)

// A report counts a run's events and violations.
type report struct {
	seed       uint64
	violated   map[guarantee]int // violation counts
	violations []string          // messages for the first five violations of each guarantee
	counts     map[string]int    // event counts
}

func newReport(seed uint64) *report {
	return &report{seed: seed, violated: map[guarantee]int{}, counts: map[string]int{}}
}

func (r *report) count(name string) { r.counts[name]++ }

// violation records that a guarantee was violated.
func (r *report) violation(at instant, g guarantee, format string, args ...any) {
	r.violated[g]++
	if r.violated[g] <= 5 {
		r.violations = append(r.violations, fmt.Sprintf("seed %d, %s (%v): violated: %s: %s",
			r.seed, epoch.Add(at).Format(time.RFC3339Nano), at, g, fmt.Sprintf(format, args...)))
	}
}

// tooManyViolations reports whether there are enough violations to end the run.
func (r *report) tooManyViolations() bool {
	total := 0
	for _, n := range r.violated {
		total += n
	}
	return total >= 100
}

func (r *report) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Fprintf(&b, "  %-60s %d\n", name, r.counts[name])
	}
	return b.String()
}

// recordMax records the largest n seen for the given name.
func (r *report) recordMax(name string, n int) {
	r.counts["max "+name] = max(r.counts["max "+name], n)
}
