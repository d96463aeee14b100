package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
)

// saltChanges detects an audit device that was removed and restored without a log entry, as
// OpenBao allows for a device in its configuration file. The restored device has a new
// salt, so the hash of a constant parameter changes. If two salts overlap in time, one device
// or the other was always logging. Unless the device has skip_test, OpenBao also logs a request to
// sys/audit/test when it returns.
//
// Only requests that match Signet's records count, because other callers choose their own
// parameters.
type saltChanges struct {
	cfg      *Config
	hashes   *hashCache
	findings *findings

	uses     map[saltMarker]*saltUse
	overflow bool // a marker in the audit period exceeded maxSaltMarkers
	// recent holds recently matched requests, indexed by ID modulo its length, so that
	// their duplicates from other devices count too. A collision only loses a sample.
	recent [4096]matchedRequest
}

// maxSaltMarkers bounds memory. A device has one marker, and one more per HMAC ring.
const maxSaltMarkers = 256

// A saltMarker is the hash of a parameter that Signet never varies: marshaling_algorithm for
// signatures, or algorithm for the HMACs of one key. Only markers with the same hmacKey
// are comparable.
type saltMarker struct{ hmacKey, hash string }

type saltUse struct {
	logscan.Span

	hmacKey        string
	requestID, log string // the first request and its location
}

type matchedRequest struct {
	id uint64 // see signRequest.id
	at time.Time
}

func (c *saltChanges) slot(id uint64) *matchedRequest { return &c.recent[id%uint64(len(c.recent))] }

// addMatched adds a request that has intent records.
func (c *saltChanges) addMatched(r *signRequest) {
	*c.slot(r.id) = matchedRequest{id: r.id, at: r.Time}
	for i := range r.logged {
		c.add(&r.loggedRequest, r.logged[i].salt, r.Time)
	}
}

// addDuplicate adds another device's entry, if its request has already been matched.
func (c *saltChanges) addDuplicate(e *vaultlog.Entry, id uint64, s salt) {
	if matched := c.slot(id); matched.id == id {
		c.add(requestOf(e), s, matched.at) // each device has its own timestamp
	}
}

func (c *saltChanges) add(r *loggedRequest, s salt, at time.Time) {
	c.hashes.addSalt(s, at)
	marker := saltMarker{hash: s.marker}
	if r.Verb == "hmac" {
		marker.hmacKey = r.Key
	}
	switch use := c.uses[marker]; {
	case use != nil:
		use.Widen(at)
	case marker.hash == "":
	case len(c.uses) < maxSaltMarkers:
		c.uses[marker] = &saltUse{Span: logscan.Span{From: at, To: at}, hmacKey: marker.hmacKey, requestID: r.ID, log: r.String()}
	case c.cfg.inPeriod(at):
		c.overflow = true
	}
}

// loggedThroughout reports whether overlapping uses, sorted by start, cover an interval.
func loggedThroughout(uses []*saltUse, from, to time.Time) bool {
	for _, use := range uses {
		if !use.From.After(from) {
			from = later(from, use.To)
		}
	}
	return !from.Before(to)
}

// finish reports each interval between the end of one salt and the start of the next,
// unless it includes one of the logged interruptions, which are findings of their own.
func (c *saltChanges) finish(interruptions []time.Time) {
	byStart := func(a, b *saltUse) int { return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.hmacKey, b.hmacKey)) }
	coveredUntil := map[string]time.Time{} // by hmacKey
	var reportedUntil time.Time            // several keys can reveal the same gap
	uses := slices.SortedFunc(maps.Values(c.uses), byStart)

	for _, use := range uses {
		from, to := coveredUntil[use.hmacKey], use.From
		coveredUntil[use.hmacKey] = later(from, use.To)
		gap := !from.IsZero() && from.Before(to) && !loggedThroughout(uses, from, to)
		inGap := func(at time.Time) bool {
			return c.cfg.inPeriod(at) && at.After(from.Add(-c.cfg.Margin)) && at.Before(to.Add(c.cfg.Margin))
		}
		if !gap || from.Before(reportedUntil) || !c.cfg.overlapsPeriod(from, to) || slices.ContainsFunc(interruptions, inGap) {
			continue
		}

		reportedUntil = to
		c.findings.add(&Finding{
			Kind:      NotEvaluated,
			Time:      later(from, c.cfg.Since),
			Last:      to.UTC(),
			Log:       use.log,
			RequestID: saltPrefix + use.requestID,
			Description: fmt.Sprintf("the audit log's hash salt changed between %s and %s, so the audit device may have been removed and restored, and requests may have gone unlogged; provide the log of a device that stayed enabled, or contact the Vault administrators",
				humanize.Time(from), humanize.TimeWithZone(to)),
		})
	}

	if c.overflow {
		c.findings.add(&Finding{
			Kind:        NotEvaluated,
			Facts:       "salts_overflow",
			Description: "the audit log has too many hash salts to check that logging was continuous; provide files that cover a shorter period",
		})
	}
}
