package reconcile

import (
	"signet/audit"
	"signet/auditor/records"
)

// A RecordCheck applies the rule of [heads] to one intent record, for a caller that searches the
// logs instead of reconciling them. The record is authentic if the head of a request is the hash of
// its batch's last record, and the hash chain between the two is unbroken.
type RecordCheck struct {
	link       records.Link
	chain      int
	batch, seq uint64
	requestID  string // from the batch's outcome
	// heads has the checked record and the later ones of its batch. Any may be the last, because
	// lines can be late, and two replicas with one name can have batches with one number.
	heads []head
}

// CheckRecord starts to check an intent record.
func CheckRecord(r *records.Record) *RecordCheck {
	c := &RecordCheck{link: r.Link, chain: r.Chain, batch: r.Batch, seq: r.Seq}
	c.keep(r)
	return c
}

func (c *RecordCheck) keep(r *records.Record) {
	var h head
	h.add(r)
	c.heads = append(c.heads, h)
}

// Add must be called for each later record.
func (c *RecordCheck) Add(r *records.Record) {
	if r.Chain != c.chain || r.Batch != c.batch {
		return
	}
	switch r.Event { //nolint:exhaustive // no other event belongs to a batch
	case audit.EventToken, audit.EventCanary:
		if r.Seq > c.seq {
			c.keep(r)
		}
	case audit.EventBatch:
		c.requestID = string(r.RequestID)
	}
}

// A LoggedItem is what Vault logged about the signature of a checked record's token.
type LoggedItem struct {
	RequestID string
	Head      audit.Hash // zero if the request has none
	Following int        // number of later items in the request
}

// Vouch lets the item's head vouch for the record, if it matches. All records must have been added.
// The head also vouches for earlier records, such as those of failed attempts to sign the token.
func (c *RecordCheck) Vouch(item LoggedItem) {
	for i := range c.heads {
		h := &c.heads[i]
		h.close(nil)
		if h.matches(&signRequest{head: item.Head}) {
			h.link.Vouch()
		}
	}
}

// IsVouched reports whether a head shows that the record is authentic.
func (c *RecordCheck) IsVouched() bool { return c.link.IsVouched() }

// IsContradicted reports whether the item's head shows that records were altered: the checked one,
// a later one of its batch, or an earlier one whose hash they cover. Call it after all calls to Vouch.
//
// A head proves nothing if it may be the hash of a record that was not provided. So the batch's
// outcome must name the request, and the rest of the batch must be there.
func (c *RecordCheck) IsContradicted(item LoggedItem) bool {
	paired := c.requestID != "" && c.requestID == item.RequestID
	complete := len(c.heads) > item.Following
	return item.Head != audit.Hash{} && paired && complete && !c.IsVouched()
}
