package ledger

import (
	"strings"

	"signet/auditor/reconcile"
)

// This file reads the results of 0.21.0 and earlier, which kept some facts only in a description.

// recoverSigners sets each [Finding.Signer] that was stored as the end of a description.
func (d *Day) recoverSigners() {
	const other = "; the signer is none of Signet's identities"
	for _, findings := range [][]Finding{d.Findings, d.Earlier} {
		for i := range findings {
			switch f := &findings[i]; {
			case f.Signer != reconcile.OwnSigner:
			case f.Kind != reconcile.UndeclaredSignature: // other descriptions can end with text from a log
			case strings.HasSuffix(f.Description, other):
				f.Signer = reconcile.OtherSigner
			case strings.HasSuffix(f.Description, other+", unless auditor.roles lacks a replica's role"):
				f.Signer = reconcile.UnlistedSigner
			}
		}
	}
}

// renewDigests replaces the stored digests that cover the description of one of the findings, so that
// the finding does not count as new. If its text has changed since, the stored digest cannot show that
// it is the same finding, and the day needs a new acceptance.
func (h *history) renewDigests(findings []*reconcile.Finding) {
	renewed := map[key]string{}
	released, current := numbering{}, numbering{}
	for _, f := range findings {
		if !needsDigest(f) || f.Seq != 0 {
			continue
		}
		description := strings.ReplaceAll(f.Description, " UTC", "") // those releases named no zone
		old := key{kind: f.Kind, digest: released.next(digest(f.Kind, f.Replica, f.Count, f.Time.Unix(), description))}
		if sum := current.next(contentDigest(f)); h.shown[old] {
			renewed[old] = sum
		}
	}

	for old, sum := range renewed {
		delete(h.shown, old)
		h.shown[key{kind: old.kind, digest: sum}] = true
	}
	for _, listed := range [][]Finding{h.Findings, h.Earlier} {
		for i := range listed {
			if sum, ok := renewed[listed[i].key()]; ok {
				listed[i].Digest = sum
			}
		}
	}
}
