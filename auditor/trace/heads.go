package trace

import (
	"slices"

	"signet/audit"
	"signet/auditor/reconcile"
)

// checkHeads compares the subject's records with the heads of its signatures, and sets r.Altered.
// If the heads neither confirm nor contradict a record, it only warns, because partial logs look
// the same. Without a head, there is nothing to compare.
func (r *Report) checkHeads() {
	var items []reconcile.LoggedItem
	for _, sig := range r.Signatures {
		if r.mayBeFromSignet(sig) && sig.head != (audit.Hash{}) {
			items = append(items, reconcile.LoggedItem{RequestID: sig.RequestID, Head: sig.head, Following: sig.Items - sig.Item})
		}
	}
	if len(items) == 0 {
		return
	}

	own := r.OwnRecords()
	for _, record := range own {
		for _, item := range items {
			record.check.Vouch(item)
		}
	}

	anyVouched := slices.ContainsFunc(own, func(record *Record) bool { return record.check.IsVouched() })
	for _, record := range own {
		// A later attempt to sign the token may never have reached Vault, or have had no head.
		hasHead := slices.ContainsFunc(items, func(item reconcile.LoggedItem) bool { return item.RequestID == record.BatchRequestID })
		switch {
		case slices.ContainsFunc(items, record.check.IsContradicted):
			r.Altered = true
			r.warnf("the record at %s does not match the head (record hash) that Vault logged, so it or another record of replica %s was altered; for details, run signet audit reconcile for the same days", record.Location, record.Replica)
		case !record.check.IsVouched() && (hasHead || !anyVouched):
			r.warnf("no head (record hash) in Vault's audit log confirms the record at %s, so lines are missing or out of order, or the record was altered; for details, run signet audit reconcile for the same days", record.Location)
		}
	}
}
