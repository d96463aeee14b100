package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"signet/audit"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// heads enforces one rule: every head on a request that signed in the audit period is the hash
// of a provided record. That record vouches for all earlier ones, back to the nearest break or
// gap in the hash chain. Those are findings too, and are dated by a record that the head
// vouches for.
//
// Only Vault's log decides which heads are due, so no edit of the records can exempt one. Anyone
// who can read the records can compute a head, so it never explains a request.
//
// A batch without a head is inconclusive, because nothing that Vault logged for it vouches for
// its records.
//
// Records before a chain's first head in the period, or after its last, are left to the adjacent
// period's run. That run checks them only if the same chain signed then.
type heads struct {
	cfg      *Config
	replicas *replicas
	findings *findings

	due      map[uint64]*signRequest // by signRequest.id, until the record is found
	overflow int                     // signatures in the requests beyond Config.MaxUnmatched
	unpaired map[audit.Hash]*head    // the heads of batches that name no request

	recorded int // recorded batches of the period that have a request
	verified int // those whose request has a matching head
	absent   int // those whose request has no head

	absentOn map[string]*Finding // by ID; see require

	// Only a head after the period can vouch for the period's last records.
	sentLater  map[sender]bool
	namedLater map[*replica]*signRequest // the first such request that each replica recorded
}

func newHeads(cfg *Config, replicas *replicas, findings *findings) *heads {
	return &heads{
		cfg:        cfg,
		replicas:   replicas,
		findings:   findings,
		due:        map[uint64]*signRequest{},
		unpaired:   map[audit.Hash]*head{},
		absentOn:   map[string]*Finding{},
		sentLater:  map[sender]bool{},
		namedLater: map[*replica]*signRequest{},
	}
}

// A sender tells replicas apart, as far as Vault's log can.
type sender struct {
	token   vaultlog.Token
	address string
}

func (r *signRequest) sender() sender { return sender{r.Token(), r.RemoteAddress} }

func (r *signRequest) hasHead() bool { return r.head != audit.Hash{} }

// expect makes the head of r due, which means that a record must match it. That applies to the
// requests in the period, and to each sender's first request after the period.
func (h *heads) expect(r *signRequest) {
	switch {
	case !r.hasHead():
	case len(h.due) >= h.cfg.MaxUnmatched:
		h.overflow += h.cfg.countInPeriod(r.Time, r.numSignatures)
	case h.cfg.inPeriod(r.Time):
		h.due[r.id] = r
	case h.cfg.afterPeriod(r.Time) && !h.sentLater[r.sender()]:
		h.due[r.id], h.sentLater[r.sender()] = r, true
	}
}

// addRecorded counts r, the request of a recorded batch. Its head may be settled before or after.
func (h *heads) addRecorded(r *signRequest) {
	if r.recorded || !h.cfg.inPeriod(r.Time) {
		return
	}
	r.recorded = true
	h.recorded++
	switch {
	case r.settled:
		h.verified++
	case !r.hasHead():
		h.absent++
	}
}

// headsPrefix and a date form the ID of that day's batches without a head. Accept files hold it.
const headsPrefix = "heads:"

// require reports r, which a batch explains, if it has no head. The ID names a day instead of r, so
// that every period has the same ID, and accepting it hides nothing else about r.
func (h *heads) require(r *signRequest) {
	if r.hasHead() || !h.cfg.inPeriod(r.Time) {
		return
	}

	id := headsPrefix + r.Time.UTC().Format(time.DateOnly)
	f := h.absentOn[id]
	if f == nil {
		f = &Finding{
			Kind:      NotEvaluated,
			Time:      r.Time,
			Log:       r.String(),
			RequestID: id,
			Description: "Vault logged batches without a head (record hash), so their records may have been edited; " +
				"have proxies pass and Vault log the X-Correlation-Id header (docs/deploy/vault.md#make-vault-log-heads)",
		}
		h.absentOn[id] = f
	}

	f.Count++
	f.Time, f.Last = earlier(f.Time, r.Time), later(f.Last, r.Time).UTC()
}

// addPair settles the head of r if it is the hash of b's last intent record.
func (h *heads) addPair(r *signRequest, b *batch) {
	if b.derivation {
		return
	}
	h.addRecorded(r)
	complete := len(b.intents) >= r.numInputs
	switch {
	case b.head.matches(r):
		h.settle(r, &b.head)
	case r.hasHead() && complete && h.cfg.afterPeriod(r.Time) && h.namedLater[b.replica] == nil:
		h.due[r.id], h.namedLater[b.replica] = r, r
	}
}

// addUnpaired adds the head of a batch that names no request.
func (h *heads) addUnpaired(last head) {
	h.unpaired[last.raw], h.unpaired[last.canonical] = &last, &last
}

func (h *heads) settle(r *signRequest, last *head) {
	delete(h.due, r.id)
	r.settled = true
	if r.recorded {
		h.verified++
	}
	last.link.Vouch()
	last.replica.sendsHeads = true
	last.replica.confirm(h.cfg, last.seq, last.at, r.Time)
}

// settleUnpaired settles the heads of failed attempts. All records must have been read.
func (h *heads) settleUnpaired() {
	for _, r := range h.due {
		if last := h.unpaired[r.head]; last != nil {
			h.settle(r, last)
		}
	}
}

// forgetIfReported releases r if finish would ignore it.
func (h *heads) forgetIfReported(r *signRequest) {
	if r.reported && h.due[r.id] == r && !h.cfg.afterPeriod(r.Time) {
		delete(h.due, r.id)
	}
}

// finish reports the heads that are still due. mayBeDropped reports whether a request's records
// may have been read, but not kept.
func (h *heads) finish(mayBeDropped func(*signRequest) bool) {
	const unknownHead = "no provided record has the hash that Signet sent to Vault with these signatures"
	byTimeAndID := func(a, b *signRequest) int { return cmp.Or(byTime(a, b), cmp.Compare(a.ID, b.ID)) }
	for _, r := range slices.SortedFunc(maps.Values(h.due), byTimeAndID) {
		switch {
		case h.cfg.afterPeriod(r.Time):
			if h.closesPeriod(r, mayBeDropped(r)) {
				h.findings.keep(r.finding(BrokenAnchor, unknownHead+", so the last records of the period may have been altered"))
			}
		case r.reported:
		case r.atStart.IsVouched(): // an authentic record shows that the files begin during r
		case !r.atStart.IsZero() || r.otherAttempt || mayBeDropped(r) || h.replicas.missingRecords(r) != "":
			h.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures, unknownHead+"; provide the missing records")
		default:
			h.findings.aggregateRequest(BrokenAnchor, &r.loggedRequest, r.numSignatures, unknownHead+", so records were altered or removed")
		}
	}

	for _, id := range slices.Sorted(maps.Keys(h.absentOn)) {
		h.findings.keep(h.absentOn[id])
	}
	if h.overflow > 0 {
		h.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       h.overflow,
			Facts:       "heads_overflow",
			Description: "too many signatures lack a matching record to check their record hashes; provide the missing records, or reconcile a shorter period",
		})
	}
}

// closesPeriod reports whether the head of r, which follows the period, should have vouched for
// a replica's last records in the period. No record matches that head, so true means a finding.
//
// A replica's last records in the period are covered only by the first head that it sends afterward.
// Anyone who edits those records therefore leaves that head without a match. But so do records that
// have yet to arrive, and Vault's log does not name the replica. There are two cases:
//
//   - A replica's complete batch names r, so the sender is known and its records have arrived. The
//     head was needed if that replica ran in the period, and no earlier head has confirmed it.
//   - No such batch names r, so the sender is inferred from r's address and Vault token. The head
//     was needed if a replica with both ran in the period, and nothing after the period has
//     confirmed it. It counts only if the matching record cannot be late, lost or dropped.
func (h *heads) closesPeriod(r *signRequest, mayBeDropped bool) bool {
	needed := false
	for _, rep := range h.replicas.byName {
		ranInPeriod := !h.cfg.afterPeriod(rep.begin())
		if h.namedLater[rep] == r {
			return ranInPeriod && !rep.isConfirmedBefore(r.Time)
		}
		sent := rep.isAt(r.RemoteAddress) && rep.tokens[r.Token()]
		needed = needed || (sent && ranInPeriod && rep.confirmedAt.IsZero())
	}
	return needed && !mayBeDropped && h.recordsReachPast(r)
}

// recordsReachPast reports whether the records of every replica that could have sent r reach past
// it without a break. After the period, records may be yet to arrive, or lost in a crash.
func (h *heads) recordsReachPast(r *signRequest) bool {
	for _, rep := range h.replicas.byName {
		if !rep.isCommand() && rep.predatesRecords(r.Time) { // its address is unknown
			return false
		}
		mayBeAt := rep.isAt(r.RemoteAddress) || (len(rep.origins) == 0 && !rep.isCommand())
		mayHaveSent := mayBeAt && (rep.tokens[r.Token()] || !rep.stopped)
		startedLater := rep.begin().After(r.Time.Add(h.cfg.Margin))
		reaches := rep.isUnbrokenAround(r.Time, h.cfg.Margin) && !rep.crashedNear(r.Time, h.cfg.Margin)
		if mayHaveSent && !startedLater && !reaches {
			return false
		}
	}
	return true
}

// A head identifies the last intent record of a batch. A replica sends that record's hash with
// the request.
type head struct {
	replica        *replica
	seq            uint64
	at             time.Time
	link           records.Link
	raw, canonical audit.Hash // they differ if a log shipper has re-encoded the record
	text           []byte     // the record, until the batch is closed
	asWritten      bool       // the next record shows that this one was not re-encoded
}

func (h *head) add(r *records.Record) {
	if r.Seq > h.seq { // a log store may reorder records that have the same time
		h.seq, h.at, h.link, h.raw = r.Seq, r.Time, r.Link, r.Hash
		h.text = append(h.text[:0], r.Text...)
	}
}

// close releases and returns the text. The canonical hash is slow to compute, and unnecessary
// if the batch's request r has already been read and either matches or has no head.
func (h *head) close(r *signRequest) (text []byte) {
	decided := r != nil && (!r.hasHead() || h.matches(r))
	if h.text != nil && !decided && !h.asWritten {
		h.canonical = records.CanonicalHash(h.text)
	}
	text, h.text = h.text, nil
	return text
}

func (h *head) matches(r *signRequest) bool {
	return r.hasHead() && (r.head == h.raw || r.head == h.canonical)
}
