package reconcile

import (
	"fmt"
	"time"

	"signet/internal/humanize"
)

func (s *signatures) evaluatePair(r *signRequest, b *batch) {
	s.paired++
	s.markRecorded(r)
	s.checkResponse(r)
	s.heads.addPair(r, b)

	// No replica sent a planned signature, so a token whose record names it is forged. The findings
	// below can be of the accepted kind, unlike one that rests only on a record.
	if s.isPlanned(r) {
		s.findings.addUnsigned(b, b.issued)
	}
	if b.derivation || b.incomplete {
		s.weakPairs = append(s.weakPairs, weakPair{request: r, batch: *b})
		return
	}

	s.replicas.addSigned(b.replica, r, s.cfg.countInPeriod(r.Time, r.numSignatures))
	if b.head.matches(r) {
		b.head.link.Attest()
	}
	s.profile.addRecorded(r)
	s.salts.addMatched(r)
	s.count(r)
	s.compareTimes(r, b)

	// The request succeeded, so the identity has Signet's permissions, regardless of what
	// its policies are named.
	s.identities.evaluateHolder(&r.loggedRequest, r.numSignatures, "a non-Signet identity used Signet's key to create a signature that appears in the records of "+b.replica.name+"; unless the identity is yours, those records are forged")
	if s.compareBatch(r, b, len(b.intents)) {
		s.anchors.check(r, b)
	}
}

// isPlanned reports whether an auditor has accepted r as a signature that no replica requested.
func (s *signatures) isPlanned(r *signRequest) bool {
	return !r.likeReplica() && s.cfg.mayAccept(r.ID) && s.cfg.accepts(r.finding(UndeclaredSignature, ""))
}

// compareBatch reports whether Vault signed what b says, and adds a finding otherwise. recorded is
// the number of b's intent records.
func (s *signatures) compareBatch(r *signRequest, b *batch, recorded int) bool {
	planned := s.isPlanned(r)
	if !planned {
		s.heads.require(r)
	}
	s.hashed = s.hashed || (r.values().hashed && s.cfg.inPeriod(r.Time))

	switch {
	case r.Key != b.key:
		s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "the record for this request names a different key, "+b.key)
	case r.numSignatures > recorded:
		s.findings.addSignatures(r, r.numSignatures-recorded, ExtraItem, fmt.Sprintf("Vault signed %s in this request, but the records cover %d", humanize.Plural(r.numSignatures, "input", "inputs"), recorded))
	case r.numInputs > recorded, r.values().inputs != b.inputs && !r.values().hashed:
		s.findings.addSignatures(r, r.numSignatures, UndeclaredSignature, "the record for this request has a different input")
	case r.numSignatures < b.issued && !planned:
		s.findings.addUnsigned(b, b.issued-r.numSignatures)
	case r.version > 0 && r.version != b.version:
		s.findings.addSignatures(r, r.numSignatures, WrongVersion, fmt.Sprintf("signed with key version %d but recorded with version %d", r.version, b.version))
	default:
		if !planned && !r.hasHead() && s.wasUnrecorded(r) { // anyone who can write records could have added b
			s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures,
				"a signature that was accepted without a record now has one, which no head in Vault's audit log confirms; compare the record with the replica's own file")
		}
		if r.version == 0 {
			s.versions.add(r, b.version)
		}
		return true
	}
	return false
}

// wasUnrecorded reports whether an auditor accepted r as a signature without a record.
func (s *signatures) wasUnrecorded(r *signRequest) bool {
	if !s.cfg.mayAccept(r.ID) {
		return false
	}
	_, ok := s.cfg.Accepted[ScopeOf(r.ID, UndeclaredSignature, r.Time)]
	return ok
}

// markRecorded updates the [Sighting] of r, if it is sought. A record that merely names r is not
// enough, because anyone who can write records can add one, and no check would contradict it.
func (s *signatures) markRecorded(r *signRequest) {
	if sought := s.sightings[r.ID]; sought != nil {
		sought.Recorded = true
	}
}

// checkResponse reports a paired request whose response is not in the log. A replica learns
// a request's ID from the response, which Vault logs before sending it, so not even a killed
// node explains the loss. Whatever dropped that line may have dropped both lines of other
// requests. A file that ends within a second may only have been copied too early. Config.Margin
// does not apply, because both times are Vault's.
func (s *signatures) checkResponse(r *signRequest) {
	if !r.HasResponse && r.fileEnd.After(r.Time.Add(time.Second)) {
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, 1, "the records show responses from Vault that are missing from "+r.File+", so other lines may be missing too; provide the original log, and check whether the log shipper drops long lines")
	}
}

// count adds the signatures in r to the total number of signatures that require a record.
func (s *signatures) count(r *signRequest) {
	if s.firstSignedAt.IsZero() || r.Time.Before(s.firstSignedAt) {
		s.firstSignedAt = r.Time
	}
	s.counts.Signatures += s.cfg.countInPeriod(r.Time, r.numSignatures)
}

func (s *signatures) compareTimes(r *signRequest, b *batch) {
	var lateFinding *Finding
	if delay := b.recordedAt.Sub(r.Time); delay > s.cfg.Margin {
		lateFinding = r.finding(DeclaredLate, "the intent record was written "+delay.Round(time.Second).String()+" after the signature instead of before it")
	}
	b.replica.clock.compare(b.recordedAt, r.Time, s.cfg.Margin, lateFinding)
}
