package reconcile

import (
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
)

// A logProfile accumulates facts that no single audit log entry reveals: which entries have
// the wrong timestamp, which entries belong to another Vault, and how Signet first
// authenticated. It is complete only after the last entry has been read.
type logProfile struct {
	cfg   *Config
	files map[string]*logFile

	hasResponses bool // false if a log shipper kept only the requests

	signingMounts map[string]bool // accessors of the mounts that made recorded signatures
	remounted     bool            // if true, a second mount at Signet's path may belong to the same Vault

	firstSigner       *vaultlog.Principal // who requested the first recorded signature, or nil
	firstOwnSignature time.Time           // time of the first recorded signature by a configured identity, or zero
}

func (p *logProfile) add(e *vaultlog.Entry, path string) {
	file := p.files[e.File]
	if file == nil {
		file = &logFile{mounts: map[string]bool{}}
		p.files[e.File] = file
	}
	if isAtOwnMount(e) {
		file.mounts[e.MountAccessor] = true
	}
	p.hasResponses = p.hasResponses || e.HasResponse
	unmount := e.Operation == "delete" && path == "sys/mounts/"+p.cfg.Filter.Mount
	p.remounted = p.remounted || unmount || path == "sys/remount"

	switch {
	case p.cfg.inPeriod(e.Time):
		file.addInPeriod(e.Line)
	case e.Time.After(p.cfg.Since):
		file.addLater(e.Line)
	default:
		file.lastEarlier = max(file.lastEarlier, e.Line)
	}
}

func isAtOwnMount(e *vaultlog.Entry) bool {
	return e.Verb != "" && e.Mount == "" && e.MountAccessor != ""
}

// addRecorded adds a request that has intent records.
func (p *logProfile) addRecorded(r *signRequest) {
	p.signingMounts[r.MountAccessor] = true
	if p.firstSigner == nil {
		p.firstSigner = new(r.Principal)
	}
	if p.firstOwnSignature.IsZero() && p.cfg.isOwn(&r.Principal) {
		p.firstOwnSignature = r.Time
	}
}

// isMisdated reports whether an entry dated outside the audit period actually belongs to
// the period. This is the case if the entry lies between the period's entries in the file,
// or if it follows them but is dated before the period. Clock skew and late delivery
// produce such entries, and an audit of the period in which they are dated might never see
// them.
func (p *logProfile) isMisdated(location logscan.Location, at time.Time) bool {
	file := p.files[location.File]
	nearBoundary := p.cfg.inPeriod(at.Add(p.cfg.Margin)) || p.cfg.inPeriod(at.Add(-p.cfg.Margin)) // concurrent requests are logged out of order
	if file == nil || nearBoundary || p.cfg.inPeriod(at) {                                        // the period may be shorter than the margin
		return false
	}
	if !file.inWriteOrder() || location.Line < file.first {
		return false
	}
	arrivedLate := at.Before(p.cfg.Since) && (file.end == 0 || location.Line < file.end)
	return location.Line < file.last || arrivedLate
}

// A logFile describes one audit log file.
type logFile struct {
	mounts map[string]bool // accessors of the mounts at Signet's path

	// first and last are the line numbers of the first and last entries in the audit
	// period. end is the first subsequent line that is dated after the period. Each field
	// is zero if there is no such line.
	first, last, end int

	// Entries are read in time order. The fields forwards and backwards count how often the
	// line number increased or decreased from the previous entry, which shows whether a log
	// store reordered the lines.
	previous, forwards, backwards int

	// lastEarlier is the last line dated before the audit period, and lastLater is the last
	// line dated after it. Each is zero if there is no such line.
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

// inWriteOrder reports whether the lines are in the order in which Vault wrote them. If
// they are not, a line's position in the file is meaningless.
func (f *logFile) inWriteOrder() bool {
	// Concurrent requests cause a few lines to be out of order.
	const minRatio = 3
	// Running `cat audit.log*` puts the oldest entries at the end.
	endsWithOldest := f.lastLater > 0 && f.lastEarlier > max(f.last, f.lastLater)
	return f.forwards > minRatio*f.backwards && !endsWithOldest
}
