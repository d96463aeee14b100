package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"signet/vaultkeys/lifecycle"
)

// Who created a version.
const (
	bySchedule = "the schedule"
	byOperator = "an operator"
)

// checkChange runs just before Vault's state changes. It counts the change and checks that no
// key is retired with unexpired tokens. Minimums raised by a restore count as neither a
// deactivation nor a retirement.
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
		case w.writer == writerRevocation: // revocation deletes keys regardless of their tokens
			k.deleted = true
		case !k.deleted && k.lastExpiry > w.now:
			w.report.violation(w.now, keysOutliveTokens, "%s is retired %v before its last token expires", k.kid, k.lastExpiry-w.now)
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
	restored := w.overfull || w.lowered
	if live > 3+len(w.unscheduled) && !restored {
		w.report.violation(w.now, fewLiveVersions, "%d live versions after a rotation by %s, %d of them unscheduled", live, createdBy, len(w.unscheduled))
	}
	w.report.recordMax("live versions", live)
}

// canSign reports whether s lists an unrevoked version at or above min_encryption_version.
// After a restore there may be none, in which case the next version signs immediately.
func (w *world) canSign(s state) bool {
	for k, n := range w.listedKeys(s) {
		if n >= s.minEnc && k.revokedAt == 0 {
			return true
		}
	}
	return false
}

// updateListedKeys runs after Vault's state changes. It tracks which keys are listed and
// since when, and whether the ring has more live versions than the schedule allows.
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
			// The backup lacks this key, so its unexpired tokens may be rejected.
			k.deleted = k.deleted || c.kind == "restore"
		}
	}
	if c.to.minDec != c.from.minDec {
		w.lowered = c.to.minDec < c.from.minDec
	}
	w.unscheduled = slices.DeleteFunc(w.unscheduled, func(n int) bool { return n < c.to.minDec || n > c.to.latest })
	// Only a restore sets overfull, which lasts until enough versions are retired.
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
	var choices []choice
	for _, r := range w.replicas {
		r.catchUp()
		pollElapsed := max(r.reconnectedAt, r.started)+refreshInterval < w.now
		if !r.up || !r.canRead() || !pollElapsed {
			continue
		}
		if !r.rings.Ready() && w.now < w.redis.recoveredAt+refreshInterval {
			continue // still waiting for the revocation list after a Redis outage
		}
		if r.polled < w.lastChange {
			w.report.violation(w.now, replicasAgree, "replica %d has not read Vault since the change %v ago", r.id, w.now-w.lastChange)
			continue
		}
		if first == nil {
			first = r
		}
		w.report.count("replica comparisons")
		set, firstSet := r.serve(w.now), first.serve(w.now)
		same := set.ok && set.keySet == firstSet.keySet
		if !same && w.settled(r) && w.settled(first) {
			w.report.violation(w.now, replicasAgree, "replicas %d and %d serve different sets, %v after the last change: %x %x",
				r.id, first.id, w.now-w.lastChange, set.keySet, firstSet.keySet)
		}
		choices = w.compareChoice(choices, r)
	}
}

// settled reports whether r publishes exactly the versions Vault lists. Versions removed by
// a restore stay published for max_ttl after r notices the restore.
func (w *world) settled(r *replica) bool {
	// A disconnected replica notices the restore when it reconnects. Reconnections after
	// missingUntil are unrelated.
	noticed := max(w.lastRestore, min(r.reconnectedAt, w.missingUntil))
	return w.now > noticed+r.policy.MaxTTL+2*refreshInterval
}

// A choice is a replica's signing key. Replicas with equal delay and sawRestore must agree.
type choice struct {
	delay      time.Duration
	sawRestore bool // was running at the last restore, so it quarantines the versions that went missing
	replica    int
	kid        string
}

// compareChoice checks that r signs with the same key as its group. choices holds each group's
// first choice, and r's is appended if it starts a new group.
func (w *world) compareChoice(choices []choice, r *replica) []choice {
	if w.activatesNow(r.policy) {
		return choices // clock skew lets replicas disagree briefly
	}
	k, err := r.rings.SigningKey(ring)
	if err != nil {
		return choices
	}
	own := choice{delay: r.policy.PublishDelay, sawRestore: r.started < w.lastRestore, replica: r.id, kid: k.KID}
	i := slices.IndexFunc(choices, func(c choice) bool { return c.delay == own.delay && c.sawRestore == own.sawRestore })
	if i < 0 {
		return append(choices, own)
	}
	if other := choices[i]; other.kid != own.kid {
		w.report.violation(w.now, replicasAgree, "replicas %d and %d sign with %s and %s, %v after the last change",
			own.replica, other.replica, own.kid, other.kid, w.now-w.lastChange)
	}
	return choices
}

// activatesNow reports whether a version activates under policy p at about the current time.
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

// verify presents t to v and checks any rejection of a valid token. Tokens of deleted keys
// are skipped, since either outcome is allowed.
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

// checkRejection classifies v's rejection of a valid token. It is a violation unless it
// closely follows an emergency or a restore, or v caches for longer than the guarantee covers.
func (w *world) checkRejection(t token, v *verifier) {
	k := t.key
	// The longest time v may use a JWKS.
	ttl := w.cfg.jwksMaxAge + w.cfg.staleIfError
	if !v.caching.covered() {
		ttl += 2 * time.Hour
	}
	switch {
	case k.skippedDelay && w.now <= k.listedSince+refreshInterval+ttl:
		w.report.count("rejected after an emergency or restore, within the bound")
	case k.skippedDelay && v.set.disconnected:
		w.report.count("rejected after an emergency or restore, using a disconnected replica's JWKS")
	case v.caching.covered():
		w.reportRejection(tokensAccepted, t, v)
	case w.cfg.covers2hCaches && k.createdBy == bySchedule:
		w.reportRejection(acceptedBy2hCaches, t, v)
	default:
		w.report.count("rejected by 2h caches (not guaranteed)")
	}
}

func (w *world) reportRejection(g guarantee, t token, v *verifier) {
	w.report.violation(w.now, g, "verifier %d (%s, clock offset %v) has a JWKS fetched %v ago without %s, listed for %v; token signed by replica %d %v ago with TTL %v",
		v.id, v.caching, v.clock, w.now-v.set.at, t.key.kid, w.now-t.key.listedSince, t.replica, w.now-t.signed, t.exp.Sub(t.iat))
}

// introspect has r introspect t. Like signer.Verify, it reloads the ring for an unknown kid.
func (w *world) introspect(t token, r *replica) {
	r.catchUp()
	if !r.up || !r.rings.Ready() || !t.valid(r.now()) {
		return
	}
	k := t.key
	_, ok := r.rings.VerificationKey(k.kid)
	if !ok {
		// age is a lower bound on the token's age, so any newer read must include its key. It
		// allows for skew between two replicas, signing latency and the truncation of iat.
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
		w.report.count("inactive at a disconnected replica after an emergency or restore")
	case !ok && !k.deleted:
		w.report.violation(w.now, tokensActive, "replica %d does not know %s, listed for %v; token signed by replica %d %v ago with TTL %v",
			r.id, k.kid, w.now-k.listedSince, t.replica, w.now-t.signed, t.exp.Sub(t.iat))
	}
}

// revocationPropagated reports whether k was revoked long enough ago that its tokens must be
// rejected. After Redis loses data, replicas need two refresh intervals: one to restore the
// list and one to read it. cached is a verifier's longest use of a JWKS, or 0 for a replica.
func (w *world) revocationPropagated(k *key, cached time.Duration) bool {
	if k.revokedAt == 0 {
		return false
	}
	knownToReplicas := max(k.revokedAt+refreshInterval, w.redis.revokedLostAt+2*refreshInterval)
	return w.now > knownToReplicas+cached
}

func (w *world) reportRevokedInUse(k *key, r *replica) {
	w.report.violation(w.now, revokedStaysRevoked, "replica %d verifies with %s, revoked %v ago", r.id, k.kid, w.now-k.revokedAt)
}

// presentForged presents verifiers and replicas with a token that an attacker signed using
// the revoked key k.
func (w *world) presentForged(k *key) {
	for range w.cfg.verifiersPerToken {
		v := w.verifiers[w.rng.IntN(len(w.verifiers))]
		accepted, _ := v.accepts(k)
		w.report.count("forged tokens")
		mustReject := v.caching.covered() && w.revocationPropagated(k, w.cfg.jwksMaxAge+w.cfg.staleIfError)
		switch {
		case accepted && mustReject:
			w.report.violation(w.now, revokedStaysRevoked, "verifier %d (%s) accepts %s, revoked %v ago", v.id, v.caching, k.kid, w.now-k.revokedAt)
		case accepted:
			w.report.count("forged tokens accepted, within the bound")
		}
	}
	for _, r := range w.replicas {
		r.catchUp()
		if _, ok := r.rings.VerificationKey(k.kid); ok && r.up && w.revocationPropagated(k, 0) {
			w.reportRevokedInUse(k, r)
		}
	}
}

// A guarantee must hold throughout a run.
type guarantee string

const (
	tokensAccepted      guarantee = "a verifier that honors max-age never rejects a valid token"
	tokensActive        guarantee = "introspection never reports a valid token as inactive"
	keysOutliveTokens   guarantee = "no token outlives its key"
	fewLiveVersions     guarantee = "a ring has at most three live versions, excluding manual rotations"
	replicasAgree       guarantee = "replicas agree within one refresh interval"
	revokedStaysRevoked guarantee = "a revoked key is never used again"
	retiredStaysRetired guarantee = "a retired version never returns for more than three minutes"
	oneKeyPerKID        guarantee = "verifiers are never shown two keys for one kid"
	acceptedBy2hCaches  guarantee = "with a long publish_delay, even 2h caches accept valid tokens after a scheduled rotation"
)

// A report counts a run's events and violations.
type report struct {
	seed       uint64
	violated   map[guarantee]int // violation counts
	violations []string          // the first five per guarantee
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

// full reports whether there are enough violations to end the run.
func (r *report) full() bool {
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

// recordMax tracks the maximum of n.
func (r *report) recordMax(name string, n int) {
	r.counts["max "+name] = max(r.counts["max "+name], n)
}
