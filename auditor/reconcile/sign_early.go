package reconcile

import (
	"time"

	"signet/auditor/logscan"
)

// earlyRequests bounds memory if one log begins long before the other.
//
// For example, a run audits Tuesday. Vault's log begins on Monday, but the records begin on
// Tuesday, so none of Monday's million signing requests can be paired with a batch of records.
//
//   - Those requests are early, because they are too long before the period to affect it.
//   - An unpaired request first waits for its batch, and is then held until the end of the run.
//   - Once 5,000 are held, further early requests are skipped, which means that only their IDs
//     and last line are remembered. A sample of each sender's requests is still held, as are
//     those of identities other than Signet's, so that the notes can name them.
//
// Batches are skipped likewise if the records begin first.
//
// Now suppose that Vault's clock was a day behind, so that Monday's requests were really sent on
// Tuesday. One of Tuesday's batches then claims a skipped request by naming its ID. That request
// was needed after all, so the logs are read again with keepAll set.
type earlyRequests struct {
	cfg      *Config
	replicas *replicas
	keepAll  bool // skip nothing

	bySender  map[sender]int // the size of each sender's sample
	skipped   int
	ids       logscan.RecentSet // see signRequest.id
	lastLines map[string]int    // the last skipped line of each file
	claimed   bool              // the other log has a skipped request, so some clock is far off
}

// isFull reports whether enough unpaired entries are being held to skip further ones. By
// default, that is 5,000.
func (e *earlyRequests) isFull(held int) bool { return !e.keepAll && held >= e.cfg.MaxUnmatched/40 }

// isEarly reports whether an entry is too old to affect the period. Once records have been read,
// a request within matchWindow of the period may use up a lost batch.
func (e *earlyRequests) isEarly(at time.Time) bool {
	reach := matchWindow
	if len(e.replicas.byName) == 0 {
		reach = e.cfg.Margin
	}
	return !at.IsZero() && at.Add(reach).Before(e.cfg.Since)
}

// needNotWait reports whether r may stop waiting for its batch before matchWindow has passed,
// because the records have not begun. A busy Vault logs too many requests in that time.
func (e *earlyRequests) needNotWait(r *signRequest, now time.Time, waiting int) bool {
	beforeRecords := len(e.replicas.byName) == 0 && now.Sub(r.Time) > logscan.MaxSilence
	return beforeRecords && e.isEarly(r.Time) && e.isFull(waiting)
}

// claim notes that a request from one log is still unpaired. If its entry in the other log was
// skipped, [earlyRequests.skippedTooMuch] then reports true.
func (e *earlyRequests) claim(id uint64) { e.claimed = e.claimed || e.ids.Has(id) }

// skipBatch is like skipRequest for a batch.
func (e *earlyRequests) skipBatch(id uint64, b *batch, held int) bool {
	if !e.isEarly(b.at) || !e.isFull(held) {
		return false
	}
	e.skipped++
	e.ids.Add(id)
	return true
}

// skipRequest reports whether to forget r, given the number of unpaired requests that are being
// held.
func (e *earlyRequests) skipRequest(r *signRequest, held int) bool {
	const sample = 8 // more than any key has fixed inputs; see evaluateAmbiguous
	if !e.isEarly(r.Time) || !e.isFull(held) || !e.cfg.isOwn(&r.Principal) {
		return false
	}
	// Each login is a new sender, so the samples need a limit too.
	if e.bySender[r.sender()] < sample && !e.isFull(held/2) {
		e.bySender[r.sender()]++
		return false
	}
	e.skipped++
	e.ids.Add(r.id)
	e.lastLines[r.File] = max(e.lastLines[r.File], r.Line)
	return true
}

// skippedTooMuch reports whether a skipped request is in both logs or may have been written
// during the period; see [logProfile.isMisdated].
func (e *earlyRequests) skippedTooMuch(profile *logProfile, held []*signRequest) bool {
	for _, r := range held {
		e.claim(r.id)
	}
	for name, line := range e.lastLines {
		if file := profile.files[name]; file.inWriteOrder() && line > file.first {
			return true
		}
	}
	return e.claimed
}
