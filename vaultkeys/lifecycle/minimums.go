package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// Minimum is one of the two minimums of a ring whose rise begins a wait.
type Minimum string

// The minimums, by their names in Vault.
const (
	Encryption Minimum = "min_encryption_version" // a fence raises it
	Decryption Minimum = "min_decryption_version" // a retirement raises it
)

// Since returns since when a minimum has been at a version or above, which it must be now.
//
// A command runs only for a moment, and goes by the notes. A note can be too early: the minimum may have been lowered
// and raised again, or the key deleted and created anew. So a keeper, which acts without an operator's consent, goes by
// its own observation.
func (s *Situation) Since(minimum Minimum, version int) When {
	switch {
	case minimum == Encryption && s.Observed != nil:
		return When{At: s.observedSince(&s.Observed.MinEncryption, version)}
	case minimum == Decryption && s.Observed != nil:
		return When{At: s.observedSince(&s.Observed.MinDecryption, version)}
	case minimum == Encryption && s.Fenced != nil:
		return s.Fenced(version)
	case minimum == Decryption && !s.Retired.IsZero():
		return When{At: s.Retired}
	}
	return When{Why: fmt.Sprintf("when %s rose is not known", minimum)}
}

// RetiresAt returns when a version and all older ones may retire, because their last token has expired by then.
func (s *Situation) RetiresAt(version int) When {
	next := s.NextVersion(version)
	if next == 0 {
		return When{Why: "no newer version may sign"}
	}
	if s.MinEncryption <= version { // the wait begins when the fence is due, or now if it is overdue
		due, _ := s.FenceDue(next)
		fence := When{At: later(due, s.Now), Planned: true, Why: fmt.Sprintf("%s is to rise to %d first", Encryption, next)}
		return fence.add(s.ExpiryWait())
	}
	return s.Since(Encryption, version+1).add(s.ExpiryWait())
}

// TrimsAt returns when the retired versions may be deleted. Until then they may have live tokens, if they were retired
// by force, and a lower min_decryption_version would save these.
func (s *Situation) TrimsAt() When {
	return s.Since(Decryption, s.Lowest()).add(s.ExpiryWait())
}

// Outlived reports whether every token of the versions below v has expired. It computes that
// from the creation time of v, and assumes that the fence at v came when it was due.
func (s *Situation) Outlived(v int) bool {
	fenced, maySign := s.FenceDue(v)
	return maySign && !s.Now.Before(fenced.Add(s.ExpiryWait()))
}

// UnknownMaxTTL is the max_ttl that is assumed if no replica has reported one: the largest value
// that a configuration may have.
const UnknownMaxTTL = 12 * time.Hour

// ExpiryWait returns how long it takes until all tokens that are live now have expired: the largest max_ttl, the
// policy's own or a reported one, and the margin. Without a report it assumes [UnknownMaxTTL], and also for an
// impossible value, which must be forged.
func (s *Situation) ExpiryWait() time.Duration {
	reported := s.Policy.MaxTTL
	if s.ReportedTTL != nil {
		reported = s.ReportedTTL()
	}
	isImpossible := reported > Cryptoperiod // no key signs for so long; a very large value would also overflow the sum below
	if reported <= 0 || isImpossible {
		reported = UnknownMaxTTL
	}
	return max(s.Policy.MaxTTL, reported) + s.Policy.RetireMargin
}

// Observed has what a keeper itself has seen of a ring, by its monotonic clock. A keeper starts without observations,
// and so waits for longer at first, which is safe.
type Observed struct {
	At time.Time // when the keeper sent the request that Vault answered last
	// Latest, MinEncryption and MinDecryption say since when the keeper has seen latest_version,
	// min_encryption_version and min_decryption_version at their values.
	Latest, MinEncryption, MinDecryption Standing
}

// See notes the version numbers in an answer from Vault, with the times before and after the request.
func (o *Observed) See(r Ring, asked, answered time.Time) {
	o.At = asked
	o.Latest.See(r.Latest, answered)
	o.MinEncryption.See(r.MinEncryption, answered)
	o.MinDecryption.See(r.MinDecryption, answered)
}

// observedSince returns, on the clock of Now, since when the keeper has seen a number at v or above. It returns Now if
// the keeper has not seen that.
func (s *Situation) observedSince(number *Standing, v int) time.Time {
	stood, _ := number.For(v, s.Observed.At)
	return s.Now.Add(-stood)
}

// Standing notes since when a version number of a ring, such as min_encryption_version, has been at or above
// each of its values. A Standing is not safe for concurrent use.
type Standing struct {
	rises []rise // ascending by value and by time
}

type rise struct {
	value int
	since time.Time
}

// See notes that the number has this value. The time must be that at which Vault's answer arrived,
// because the number has had the value since then at the latest. If the number was lowered, See forgets
// the higher values.
func (s *Standing) See(value int, at time.Time) {
	s.rises = slices.DeleteFunc(s.rises, func(r rise) bool { return r.value > value })
	hasRisen := len(s.rises) == 0 || s.rises[len(s.rises)-1].value < value
	if hasRisen {
		s.rises = append(s.rises, rise{value: value, since: at})
	}
}

// For returns for how long the number has been at value or above, up to the time at. It reports false
// if the number is below value, or was never seen.
func (s *Standing) For(value int, at time.Time) (time.Duration, bool) {
	for _, r := range s.rises {
		if r.value >= value {
			return at.Sub(r.since), true
		}
	}
	return 0, false
}
