package reconcile

import (
	"fmt"
	"os"
	"strings"
	"time"

	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
)

// checkNotEmpty returns an error if either input has no entries, so that a run on the wrong
// files does not appear to be clean.
func (r *run) checkNotEmpty() error {
	if r.recordStats.Records == 0 && r.cfg.AllowNoRecords {
		r.findings.add(&Finding{
			Kind:        NotEvaluated,
			Facts:       "no_records",
			Description: "found no issuance record in or near the period",
		})
	}
	if r.recordStats.Records == 0 && len(r.findings.counts) == 0 {
		return emptyInputError("issuance record", r.cfg.Records.Paths, nil)
	}
	if len(r.cfg.Log.Paths) > 0 && r.logStats.From.IsZero() {
		return emptyInputError("audit log entry", r.cfg.Log.Paths, logNotes(&r.logStats))
	}
	return nil
}

func emptyInputError(want string, paths, details []string) error {
	suffix := ""
	if len(details) > 0 {
		suffix = " (" + strings.Join(details, "; ") + ")"
	}
	return fmt.Errorf("found no %s in %s; check that this is the right file%s", want, strings.Join(paths, ", "), suffix)
}

// checkCoverage reports the parts of the audit period that a log does not cover.
func (r *run) checkCoverage() error {
	log := &r.logStats
	if log.From.IsZero() {
		return fmt.Errorf("%w: Vault's audit log was not provided", ErrNotCompared)
	}

	period := logscan.Span{From: r.cfg.Since, To: r.cfg.Until}
	for _, missing := range r.coverage.Shortfalls(period, r.cfg.slack(), r.cfg.Now) {
		r.findings.add(&Finding{Kind: NotEvaluated, Facts: missing.Facts, Description: missing.Message, LogStart: missing.Start})
	}

	if err := r.cfg.Skipped; err != nil {
		r.findings.add(&Finding{
			Kind:        NotEvaluated,
			Facts:       logscan.Facts("unsearched", archive.Unsearched(err)),
			Description: err.Error(),
		})
	}
	r.addDamage(log.Gaps.Overlapping(period))
	return nil
}

func damageFinding(p *vaultlog.Problem) *Finding {
	return &Finding{
		Kind:        DamagedLog,
		Log:         fmt.Sprintf("%s:%d", p.File, p.Line),
		Facts:       logscan.Facts("vault_line", p.RestOfFileLost()),
		Description: p.What,
		lostFrom:    p.At,
	}
}

func (r *run) addDamage(gaps vaultlog.Gaps) {
	log := &r.logStats
	var damage []*Finding
	for _, d := range log.FirstDamaged {
		if gaps.Contains(d.At, 0) {
			damage = append(damage, damageFinding(&d))
		}
	}

	if more := log.Damaged - len(log.FirstDamaged); more > 0 && len(gaps) > 0 {
		if len(damage) == 0 {
			damage = append(damage, &Finding{Kind: DamagedLog, Facts: "vault_lines", Description: "the audit log has damaged lines"})
		}
		damage[0].Facts = logscan.Facts(damage[0].Facts, more)
		damage[0].Description += fmt.Sprintf(" (and %s, not listed)", humanize.Plural(more, "more location", "more locations"))
	}

	for _, d := range log.Undated {
		if !d.NextEntry.IsZero() && d.NextEntry.Before(r.cfg.Since) {
			continue
		}

		// The lost lines could be from any time until the file last changed.
		info, err := os.Stat(d.File)
		if !gaps.Contains(d.At, 0) && (err != nil || info.ModTime().After(r.cfg.Since)) {
			damage = append(damage, damageFinding(&d))
		}
	}

	for _, f := range damage {
		r.findings.add(f)
	}
}

// recordedPeriod returns the period for which the records are complete, as far as the audit
// log shows. The period has a zero From if the records go back to Signet's first signature.
func (r *run) recordedPeriod() logscan.Span {
	span := logscan.Span{From: r.coverage.Records.From, To: records.Forever}
	coversFirstSignature := r.logStats.From.Before(span.From) && !r.firstSignatureTime().Before(span.From) && r.replicas.describeMissingOlder() == ""
	if coversFirstSignature {
		span.From = time.Time{}
	}

	for _, rep := range r.replicas.byName {
		if !rep.stopped && !rep.isCommand() {
			span.To = earlier(span.To, rep.end())
		}
	}

	logEnd := r.logStats.To
	if silences := r.logStats.Silences.Overlapping(logscan.Span{From: span.To}); len(silences) > 0 {
		logEnd = silences[0].From // another Vault node may have signed after this time
	}
	span.To = later(span.To, logEnd)
	return span
}
