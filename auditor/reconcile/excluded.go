package reconcile

import "signet/auditor/vaultlog"

// An audit device of Vault Enterprise, or a log shipper, can exclude fields from entries. A
// change that only the missing field would reveal is inconclusive. A finding that the missing
// field may have caused stands, because a caller can leave out request data too.

const maybeExcluded = " (possibly because the log has no request data for it; check whether the audit device excludes fields)"

// newExcludedFinding returns the finding for a change that cannot be evaluated without the
// data of the given part, which is "request" or "response".
func newExcludedFinding(e *vaultlog.Entry, part, change string) *Finding {
	f := newFinding(NotEvaluated, e, change+", but the log has no "+part+" data that shows whether this was harmless; "+
		"use the log of an audit device that excludes no fields, or confirm the change and accept it")
	f.Key = e.Key
	return f
}
