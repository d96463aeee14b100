package reconcile

import (
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
)

// A logProfile accumulates what no single audit log entry shows: which entries are misdated,
// which belong to another Vault, and how Signet first authenticated. It is final only after
// the last entry.
type logProfile struct {
	cfg   *Config
	files map[string]*logFile

	hasResponses bool // false if a shipper kept only requests

	signingMounts map[string]bool // accessors of the mounts that made recorded signatures
	remounted     bool            // so another mount at Signet's path may belong to the same Vault

	firstSigner *vaultlog.Principal // of the first recorded signature, or nil
	firstByOwn  time.Time           // first recorded signature by a configured identity, or zero
}

func (w *logProfile) add(e *vaultlog.Entry, path string) {
	file := w.files[e.File]
	if file == nil {
		file = &logFile{mounts: map[string]bool{}}
		w.files[e.File] = file
	}
	if isAtOwnMount(e) {
		file.mounts[e.MountAccessor] = true
	}
	w.hasResponses = w.hasResponses || e.HasResponse
	unmount := e.Operation == "delete" && path == "sys/mounts/"+w.cfg.Filter.Mount
	w.remounted = w.remounted || unmount || path == "sys/remount"

	switch {
	case w.cfg.inPeriod(e.Time):
		file.addInPeriod(e.Line)
	case e.Time.After(w.cfg.Since):
		file.addLater(e.Line)
	default:
		file.lastEarlier = max(file.lastEarlier, e.Line)
	}
}

func isAtOwnMount(e *vaultlog.Entry) bool {
	return e.Verb != "" && e.Mount == "" && e.MountAccessor != ""
}

// addRecorded adds a request that has intent records.
func (w *logProfile) addRecorded(r *signRequest) {
	w.signingMounts[r.MountAccessor] = true
	if w.firstSigner == nil {
		w.firstSigner = new(r.Principal)
	}
	if w.firstByOwn.IsZero() && w.cfg.isOwn(&r.Principal) {
		w.firstByOwn = r.Time
	}
}

// isMisdated reports whether an entry dated outside the audit period belongs to it: the entry
// lies among the period's entries, or follows them with an earlier time. After clock skew or
// late delivery, the run for its own date might never see it.
func (w *logProfile) isMisdated(place logscan.Location, at time.Time) bool {
	file := w.files[place.File]
	nearBoundary := w.cfg.inPeriod(at.Add(w.cfg.Margin)) || w.cfg.inPeriod(at.Add(-w.cfg.Margin)) // concurrent requests are logged out of order
	if file == nil || nearBoundary {
		return false
	}
	if !file.inWriteOrder() || place.Line < file.first {
		return false
	}
	cameLate := at.Before(w.cfg.Since) && (file.end == 0 || place.Line < file.end)
	return place.Line < file.last || cameLate
}

// A logFile describes one audit log file.
type logFile struct {
	mounts map[string]bool // accessors of the mounts at Signet's path

	// first and last are the line numbers that bound the audit period, and end is the next line
	// with a later time. Zero means none.
	first, last, end int

	// Entries are read in time order, so the direction of their line numbers shows whether a
	// log store reordered them.
	previous, forwards, backwards int

	// The last lines dated before and after the audit period, or zero.
	lastEarlier, lastLater int
}

func (f *logFile) addInPeriod(line int) {
	if f.first == 0 || line < f.first {
		f.first = line
	}
	f.last = max(f.last, line)
	if f.end < f.last {
		f.end = 0
	}
	if f.previous > 0 && line > f.previous {
		f.forwards++
	}
	if line < f.previous {
		f.backwards++
	}
	f.previous = line
}

func (f *logFile) addLater(line int) {
	f.lastLater = max(f.lastLater, line)
	if line > f.last && (f.end == 0 || line < f.end) {
		f.end = line
	}
}

// inWriteOrder reports whether the lines are in the order Vault wrote them. Otherwise their
// position is meaningless.
func (f *logFile) inWriteOrder() bool {
	const mostly = 3                                                              // allows for concurrent requests
	endsWithOldest := f.lastLater > 0 && f.lastEarlier > max(f.last, f.lastLater) // as produced by cat audit.log*
	return f.forwards > mostly*f.backwards && !endsWithOldest
}
