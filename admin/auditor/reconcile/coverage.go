package reconcile

import (
	"fmt"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
)

// Without checkNotEmpty, a comparison of the wrong files would have no findings, and so look clean.
func (r *run) checkNotEmpty() error {
	const nothing = "there is no %s in %s: was the right file named? %s"
	if r.recordStats.Records == 0 && len(r.summary.Findings) == 0 {
		return fmt.Errorf(nothing, "issuance record", strings.Join(r.cfg.Records.Paths, ", "), "")
	}
	if len(r.cfg.Log.Paths) > 0 && r.logStats.From.IsZero() {
		return fmt.Errorf(nothing, "line of an audit device", strings.Join(r.cfg.Log.Paths, ", "), strings.Join(logNotes(&r.logStats), "; "))
	}
	return nil
}

// checkCoverage adds findings for the judged time that a log lacks, because signatures may be missing there.
func (r *run) checkCoverage() error {
	log := &r.logStats
	if log.From.IsZero() {
		return fmt.Errorf("%w: Vault's log was not given", ErrNotCompared)
	}
	asked := logscan.Span{From: r.cfg.Since, To: r.cfg.Until}
	for _, missing := range r.summary.Coverage.Missing(asked, max(logscan.MaxSilent, r.cfg.Margin)) {
		r.findings.add(&Finding{Kind: NotEvaluated, Description: missing})
	}
	r.addDamage(log.Gaps.In(asked))
	return nil
}

func (r *run) addDamage(gaps vaultlog.Gaps) {
	log := &r.logStats
	var found []*Finding
	for _, d := range log.FirstDamaged {
		if gaps.Contains(d.At, 0) {
			found = append(found, &Finding{Kind: DamagedLog, Log: fmt.Sprintf("%s:%d", d.File, d.Line), Description: d.What})
		}
	}
	if more := log.Damaged - len(log.FirstDamaged); more > 0 && len(gaps) > 0 {
		if len(found) == 0 {
			found = append(found, &Finding{Kind: DamagedLog, Description: "lines are damaged"})
		}
		found[0].Description += fmt.Sprintf(" (and %d more places, which are not listed)", more)
	}
	for _, f := range found {
		r.findings.add(f)
	}
}

// recordedTime returns the time of which the given records have every token, as far as Vault's log does not show otherwise.
// Its beginning is zero if they begin with Signet's first signature.
func (r *run) recordedTime() logscan.Span {
	span := logscan.Span{From: r.summary.Coverage.Records.From, To: records.Forever}
	isFirstStart := r.logStats.From.Before(span.From) && !r.firstSigned().Before(span.From) && r.replicas.older() == ""
	if isFirstStart {
		span.From = time.Time{}
	}
	for _, by := range r.replicas.byName {
		if !by.hasStopped && !by.isCommand() {
			span.To = earlier(span.To, by.end())
		}
	}
	logEnd := r.logStats.To
	if silences := r.logStats.Silences.In(logscan.Span{From: span.To}); len(silences) > 0 {
		logEnd = silences[0].From // another node may have signed from then on
	}
	span.To = later(span.To, logEnd)
	return span
}
