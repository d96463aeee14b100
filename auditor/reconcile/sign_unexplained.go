package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
)

func (s *signatures) finish(ctx context.Context, log *vaultlog.Stats) {
	s.abandon(records.Forever)
	unpaired := &s.unmatched
	unpaired.expire(records.Forever)
	s.pairOld()
	s.heads.settleUnpaired()

	for _, r := range unpaired.oldRequests {
		if s.hashes.canResolveRequest(ctx, r) {
			for _, values := range r.logged {
				s.hashes.addSalt(values.salt, r.Time)
			}
		}
	}

	n := len(unpaired.oldRequests) + unpaired.oldIssued
	unrelated := n > 0 && s.paired+len(unpaired.lost) == 0
	if unrelated {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       n,
			Facts:       "nothing_in_common",
			Description: "the audit log and the records have no signature in common, so one of them is incomplete, or they come from different Vault clusters or replicas",
		})
	}
	if !unrelated || s.cfg.AllowNoRecords {
		s.evaluateUnpaired(ctx, log)
	}

	s.versions.finish(ctx) // first, so that the anchors' finding covers a failure of Vault here
	s.anchors.finish(ctx)
}

// pairOld pairs each request in oldRequests with its batch, even if the two are more than
// matchWindow apart. It leaves the remaining requests and the lost batches sorted by time.
func (s *signatures) pairOld() {
	unpaired := &s.unmatched
	slices.SortStableFunc(unpaired.oldRequests, byTime)
	unpaired.oldRequests = slices.DeleteFunc(unpaired.oldRequests, func(r *signRequest) bool {
		b := unpaired.oldBatches.Get(r.id)
		if b == nil {
			return false
		}
		s.evaluatePair(r, b)
		unpaired.oldBatches.Delete(r.id)
		return true
	})

	for i := range unpaired.lost {
		// Clock skew greater than matchWindow is discovered only by the pairing above, so
		// correct the batch's time now.
		if b := &unpaired.lost[i]; b.replica.clock.ahead.Abs() > matchWindow {
			b.at = b.replica.clock.vaultTime(b.recordedAt)
		}
	}
	slices.SortStableFunc(unpaired.lost, func(a, b lostBatch) int { return a.at.Compare(b.at) })
}

func (s *signatures) evaluateUnpaired(ctx context.Context, log *vaultlog.Stats) {
	unpaired := &s.unmatched
	for _, r := range unpaired.oldRequests {
		s.replicas.detectMissingNewer(r)
	}
	s.evaluateWeakPairs(ctx)

	// Release each request as it becomes a finding, so that memory never holds all of both.
	unpaired.requests = logscan.Queue[uint64, *signRequest]{} // a Queue retains deleted values
	for i, r := range unpaired.oldRequests {
		s.evaluateUnexplained(ctx, r)
		s.heads.forgetIfReported(r)
		unpaired.oldRequests[i] = nil
	}

	s.evaluateUncompared(ctx)
	s.evaluateAmbiguous()
	s.heads.finish(func(r *signRequest) bool {
		return unpaired.overflow+unpaired.dropped > 0 || s.followsDroppedBatch(r)
	})
	if unpaired.overflow > 0 {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       unpaired.overflow,
			Facts:       "unpaired_overflow",
			Description: "additional signatures have no issuance record, but there are too many to evaluate; either most records are missing, or the audit log files cover a longer period than the records",
		})
	}
	s.evaluateUnsigned(log)
}

const noProvidedRecord = "the provided records do not cover these signatures; "

// evaluateDerivation evaluates a request that was recorded as a key derivation. Without Vault's
// hashes, a swapped input passes, as does a changed copy of a request for the refresh token secret.
func (s *signatures) evaluateDerivation(ctx context.Context, r *signRequest, b *batch, fromReplica bool) {
	key := s.keys[r.Key]
	fixedInput := s.signedFixedInput(ctx, r)
	neverSigned := s.cfg.isOwn(&r.Principal) && len(b.replica.origins) == 0
	switch {
	// No derivation is a batch, whose inputs Vault's policy cannot restrict.
	case fixedInput == no || r.isBatch || r.Key != b.key:
		s.count(r)
		s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "the request was recorded as a key derivation, but Vault signed a different input or used a different key")
	case fromReplica && key.HMAC: // only HMAC keys are used for derivations
		s.replicas.addToken(b.replica, r.Token()) // after a login, a replica may derive before it signs
		s.countKnown(r, fixedInput)
	// The replica never signed a token, perhaps because it was waiting for its key rings,
	// so its address is unknown.
	case neverSigned && key.Secret:
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures, "the refresh token secret was derived for "+b.replica.name+", which never signed a token; confirm that this replica ran at this address")
	default:
		s.evaluateUnexplained(ctx, r)
	}
}

// countKnown counts a request that needs no intent record.
func (s *signatures) countKnown(r *signRequest, fixedInput tristate) {
	s.counts.Known += s.cfg.countInPeriod(r.Time, r.numSignatures)
	if fixedInput == unknown {
		s.uncheckedInputs += s.cfg.countInPeriod(r.Time, 1)
	}
}

// evaluateUnexplained reports a request that no record references, unless something else
// explains it.
func (s *signatures) evaluateUnexplained(ctx context.Context, r *signRequest) {
	own := s.cfg.isOwn(&r.Principal)
	key := s.keys[r.Key]
	fixedInput := s.signedFixedInput(ctx, r)
	harmless := fixedInput == yes && !key.Secret
	derived := fixedInput != no && key.Secret && own && s.replicas.explainDerivation(r)
	if harmless || derived {
		s.countKnown(r, fixedInput)
		return
	}
	s.count(r)
	if own && s.explainByLostBatch(ctx, r) {
		return
	}
	s.reportUnexplained(r, fixedInput)
}

// reportUnexplained reports a request for which no explanation was found. fixedInput is the
// result of signedFixedInput.
func (s *signatures) reportUnexplained(r *signRequest, fixedInput tristate) {
	r.reported = true
	own := s.cfg.isOwn(&r.Principal)
	key := s.keys[r.Key]
	// `signet vault check` signs a fixed input using Signet's identity. `signet keys list`
	// also signs one, to derive HS256 key IDs, and may use any identity.
	mayBeHarmless := fixedInput == unknown && (own || key.HMAC)

	gapDescription := ""
	if own { // missing records can explain only requests from Signet's own identities
		gapDescription = s.replicas.missingRecords(r)
	}
	if own && !key.Secret { // a stolen secret is too serious to be only counted
		r.missing = s.replicas.likelyMissing(r)
	}

	switch {
	case gapDescription != "":
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures, noProvidedRecord+gapDescription)
	case key.Secret && fixedInput != no:
		s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "an identity obtained the refresh token secret but does not match any replica; unless missing records explain this, that identity can forge tokens for any user if it has write access to Redis")
	case mayBeHarmless:
		s.ambiguous = append(s.ambiguous, r)
	default:
		s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "signed by Vault without an issuance record")
	}
}

// evaluateAmbiguous handles requests that may have signed one of the [Key.FixedInputs] but
// whose hashed input could not be checked with Vault. For a given salt, each input always
// has the same hash. So if an identity signed more distinct hashes than the key has fixed
// inputs, it must have signed a token.
func (s *signatures) evaluateAmbiguous() {
	type signer struct {
		token        vaultlog.Token
		address, key string
		salt         salt
	}
	signerOf := func(r *signRequest, values loggedValues) signer {
		return signer{token: r.Token(), address: r.RemoteAddress, key: r.Key, salt: values.salt}
	}

	inputs := map[signer]map[string]bool{}
	for _, r := range s.ambiguous {
		for _, values := range r.logged { // any audit device may have logged the request first
			id := signerOf(r, values)
			if inputs[id] == nil {
				inputs[id] = map[string]bool{}
			}
			inputs[id][values.input] = true
		}
	}

	for i, r := range s.ambiguous {
		s.ambiguous[i] = nil // as in evaluateUnpaired
		tooMany := func(values loggedValues) bool {
			return len(inputs[signerOf(r, values)]) > len(s.keys[r.Key].FixedInputs)
		}
		if slices.ContainsFunc(r.logged, tooMany) {
			s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "signed by Vault without an issuance record; the identity signed more distinct inputs than `signet vault check` would")
			continue
		}
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures, "these signatures have no issuance record; they may come from `signet vault check` or `signet keys list`, but this could not be confirmed because "+s.hashes.unresolvedReason())
	}
}

// A tristate is the result of comparing a possibly hashed value. A greater one is a better
// match.
type tristate int

const (
	no      tristate = iota
	unknown          // the value is hashed and Vault is unavailable
	yes
)

// signedFixedInput reports whether r signed one of the [Key.FixedInputs]. `signet vault check`
// signs these inputs without writing a record. So did replicas before 0.5.0, whose logs may still
// be reconciled.
func (s *signatures) signedFixedInput(ctx context.Context, r *signRequest) tristate {
	// Only the first input is compared. Vault signs the rest of a batch even if it rejects
	// that input, so a single signature may belong to another one.
	if r.numInputs != 1 || r.numSignatures != 1 {
		return no
	}

	inputs := s.keys[r.Key].FixedInputs
	if values := r.values(); !values.hashed {
		if slices.Contains(inputs, values.input) {
			return yes
		}
		return no
	}

	for _, input := range inputs {
		hash := s.hashes.hashOf(ctx, input)
		if slices.ContainsFunc(r.logged, func(v loggedValues) bool { return v.input == hash }) {
			return yes
		}
	}

	if s.hashes.canResolveRequest(ctx, r) {
		return no
	}
	return unknown
}

func (s *signatures) addNotCovered(at time.Time, issued int) {
	if issued > 0 {
		s.counts.NotCovered += issued
		s.notCovered.Widen(at)
	}
}

// evaluateUnsigned evaluates batches whose requests are not in the audit log. A missing
// request is a finding if the log has other entries from that time. If the log is silent at
// that time, another Vault node must have been active.
func (s *signatures) evaluateUnsigned(log *vaultlog.Stats) {
	margin := s.cfg.Margin
	outsideLog := 0                           // tokens issued outside the span of the audit log
	issuedInSilence := map[logscan.Span]int{} // tokens issued during each period without log entries

	old := &s.unmatched.oldBatches
	for id, b := old.Oldest(); b != nil; id, b = old.Oldest() {
		issued := s.cfg.countInPeriod(b.at, b.issued)
		silence, inSilence := log.Silences.Find(b.at, 0)
		nearEdge := !b.at.After(log.From.Add(margin)) || !b.at.Before(log.To.Add(-margin))
		inFlight := s.inFlight.Has(id) && b.at.After(log.To.Add(-2*margin))
		switch {
		case b.at.Before(log.From.Add(-margin)) || b.at.After(log.To.Add(margin)):
			s.addNotCovered(b.at, issued)
			outsideLog += issued
			if b.at.After(log.To.Add(s.cfg.slack())) { // two live logs are never copied at the same moment
				s.afterLog += issued
			}
		case nearEdge || inFlight || log.Gaps.Contains(b.at, margin):
			s.addNotCovered(b.at, issued)
		case inSilence:
			s.unlogged += issued
			issuedInSilence[silence] += issued
		default:
			s.findings.addUnsigned(b, b.issued)
		}

		*b = batch{} // as in evaluateUnpaired, make room for the findings
		old.Delete(id)
	}
	*old = logscan.Queue[uint64, batch]{}

	for _, silence := range log.Silences {
		if n := issuedInSilence[silence]; n > 0 {
			s.findings.add(&Finding{
				Kind:  NotEvaluated,
				Count: n,
				Facts: logscan.Facts("issued_in_silence", silence.From, silence.To),
				Description: fmt.Sprintf(
					"the records show signatures from %s to %s, but the audit log has no entries for that period, so another Vault node's log is missing",
					humanize.Time(silence.From), humanize.TimeWithZone(silence.To)),
				lostFrom: silence.From,
			})
		}
	}

	if s.unmatched.dropped > 0 && s.unmatched.lastDropped.After(log.From.Add(margin)) {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       s.unmatched.dropped,
			Facts:       "unmatched_overflow",
			Description: "additional tokens have no signature in the audit log, but there are too many to evaluate; either most of the log is missing, or the record files cover a longer period than the log",
		})
	}
	if outsideLog > 0 && !s.cfg.Until.IsZero() {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       outsideLog,
			Facts:       "issued_outside_log",
			Description: "tokens were issued in the audit period but outside the span of Vault's audit log, so part of the log is missing",
		})
	}
	if s.afterLog > 0 && s.cfg.Until.IsZero() {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       s.afterLog,
			Facts:       "log_ends_early",
			Description: "Vault's audit log ends before the records do, so later signatures were not checked; provide the rest of the log, or set --until",
		})
	}
}
