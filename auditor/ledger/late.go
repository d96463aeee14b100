package ledger

import (
	"context"
	"os"
	"slices"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
)

// lateMisuse returns the part of the misuse in d that is new evidence. The reconciliation that saw
// it was for seenBy, which is after d's next day. So it read only those of d's entries that arrived
// late or were sent again, and perhaps not their records. Logs without dates in their paths can
// begin anywhere, so for those, seenBy can also be the next day.
func (r *Run) lateMisuse(ctx context.Context, misuse []*reconcile.Finding, d, next, seenBy *Day) (late []*reconcile.Finding) {
	hadRecords := seenBy.From.Sub(d.From) <= r.History
	misuse = slices.DeleteFunc(misuse, func(f *reconcile.Finding) bool {
		inVaultLog := f.Log != "" && f.Kind != reconcile.UnknownToken
		needsRecords := f.Kind.IndicatesMismatch() && !f.Foreign
		return !inVaultLog || (needsRecords && !hadRecords)
	})

	// The next day's files hold d's last lines, and its run has passed back any misuse in them.
	if d.Verdict == reconcile.Clean {
		misuse = r.dropEvaluated(ctx, misuse, d)
		if next.State == Clean {
			misuse = r.dropEvaluated(ctx, misuse, next)
		}
	}

	_, acceptedWhole := d.Acceptances[d.ID]
	for _, original := range misuse {
		f := *original
		f.Description += " (arrived late, in " + f.Log + ")" // d's own run may not read that far

		// A lost response can explain a replica's signature, but only d's other entries show which
		// Vault token the replica had. So d's own run decides, unless d has needed a person anyway.
		if f.Kind == reconcile.UndeclaredSignature && !f.Foreign && !d.HasMisuse() && !acceptedWhole {
			f.Kind = rechecked
		}
		late = append(late, &f)
	}
	return late
}

// dropEvaluated drops the findings about entries that a clean day's files already had at its last
// run. That run prevails, because it had their context and the configuration of their time. If a
// file cannot be read, the findings stand.
func (r *Run) dropEvaluated(ctx context.Context, misuse []*reconcile.Finding, clean *Day) []*reconcile.Finding {
	if len(misuse) == 0 {
		return nil
	}

	files, _ := r.VaultLog.Day(clean.From)
	files = slices.DeleteFunc(files, func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.ModTime().After(clean.Checked)
	})

	unseen := idSet{}
	for _, f := range misuse {
		unseen[f.RequestID] = true
	}
	_, _ = vaultlog.Scan(ctx, logscan.Source{Paths: files}, r.Filter, func(e *vaultlog.Entry) error {
		if e.HasResponse {
			delete(unseen, e.ID)
		}
		return nil
	})
	return slices.DeleteFunc(misuse, func(f *reconcile.Finding) bool { return !unseen[f.RequestID] })
}
