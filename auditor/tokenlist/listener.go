package tokenlist

import (
	"slices"

	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// A Listener is like [List], but gets the records from a reconciliation, so that the list has
// exactly the records that were checked. It implements reconcile.Listener.
type Listener struct {
	// BreaksIn lists the files whose breaks count in [Summary.Breaks]. A reconciliation may read
	// further days, and decides itself whether a break there concerns the period.
	BreaksIn []string

	search  *search
	summary *Summary // nil until all records have been listed
	err     error
}

// NewListener returns a Listener. The arguments are those of [List].
func NewListener(f Filter, period logscan.Span, emit func(*Token)) *Listener {
	return &Listener{search: newSearch(f, period, emit)}
}

func (l *Listener) listening() bool { return l.summary == nil && l.err == nil }

// Observe adds the reader's current event, if it is a record.
func (l *Listener) Observe(r *logmerge.Reader) {
	if record := r.Record(); record != nil && l.listening() {
		l.err = l.search.add(record)
	}
}

// Problem counts a break in a hash chain.
func (l *Listener) Problem(p records.Problem) {
	if slices.Contains(l.BreaksIn, p.Location.File) {
		l.search.summary.Breaks++
	}
}

// Finish emits the remaining tokens.
func (l *Listener) Finish(_ *vaultlog.Stats, read *records.Summary) {
	if l.listening() {
		l.summary = l.search.finish(read)
	}
}

// Reset does nothing. A further pass reads the same records, so the Listener ignores it.
func (l *Listener) Reset() {}

// Summary returns the summary, or nil if the list is unfinished, because the reconciliation
// failed or a record could not be decoded.
func (l *Listener) Summary() *Summary { return l.summary }

// Emitted returns the number of tokens that l has emitted so far.
func (l *Listener) Emitted() int { return l.search.summary.Tokens }
