// Package logmerge merges the issuance records and Vault's audit log. Its [Reader] returns each record and each request to
// Vault exactly once, in the order of time, from however many replicas, nodes, audit devices and files the lines came. A
// request comes with its answer. So requests whose answer is not in the log come last.
package logmerge

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
)

// Logs are the open files of both logs. They can be read more than once.
type Logs struct {
	records *logscan.Files
	vault   *vaultlog.Log // without files if no log of Vault was given
}

// Open opens the issuance records and, if vault has files, Vault's log.
//
// Signet and Vault may still write to the files, and new parts are not read. Signet writes a record before it asks Vault
// to sign. So Open opens Vault's log first: then the records include that of each signature in the log.
func Open(issued, vault logscan.Source, interest vaultlog.Interest) (*Logs, error) {
	l := &Logs{vault: &vaultlog.Log{Files: &logscan.Files{}}}
	var logErr, recordsErr error
	if len(vault.Paths) > 0 {
		l.vault, logErr = vaultlog.Open(vault, interest)
	}
	l.records, recordsErr = records.Open(issued)
	if err := errors.Join(recordsErr, logErr); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Close closes the files.
func (l *Logs) Close() {
	if l.records != nil {
		l.records.Close()
	}
	if l.vault != nil {
		l.vault.Close()
	}
}

// CanReadAgain is false if one of the files is a pipe that was not copied.
func (l *Logs) CanReadAgain() bool { return l.records.Size() > 0 && l.vault.Size() > 0 }

// Reader reads both logs. Each call of [Reader.More] goes to the next fact: a record, or a request to Vault.
type Reader struct {
	records *records.Reader
	vault   *vaultlog.Reader

	// The readers of both logs are one step ahead: each is at a record or a request that was not returned yet, or at the
	// end of its log. The earlier of the two is the current fact.
	hasRecord  bool
	hasRequest bool
	isRecord   bool // the current fact is the record
	started    bool // More was called
}

// Read returns a Reader that begins at the beginning of both logs. It calls problem for each problem of the records; nil
// = problems are not reported.
func (l *Logs) Read(ctx context.Context, problem func(records.Problem)) *Reader {
	return &Reader{records: records.NewReader(ctx, l.records, problem), vault: l.vault.Read(ctx)}
}

// Close stops the reading.
func (r *Reader) Close() {
	r.records.Close()
	r.vault.Close()
}

// More goes to the next fact. It returns false after the last one, and at an error.
func (r *Reader) More() bool {
	switch {
	case !r.started:
		r.started = true
		r.hasRecord = r.records.More()
		r.hasRequest = r.vault.More()
	case r.isRecord:
		r.hasRecord = r.records.More()
	default:
		r.hasRequest = r.vault.More()
	}
	r.isRecord = r.recordIsNext()
	hasFact := r.hasRecord || r.hasRequest
	return hasFact && r.Err() == nil
}

// recordIsNext lets the record come first if both have the same time, because Signet writes it before it asks Vault.
func (r *Reader) recordIsNext() bool {
	if !r.hasRecord || !r.hasRequest {
		return r.hasRecord
	}
	at := r.records.Record().Time
	return !at.After(r.vault.At()) || !logscan.Plausible(at)
}

// Record returns the current fact if it is an issuance record, and else nil. It is valid until the next call of More.
func (r *Reader) Record() *records.Record {
	if !r.isRecord {
		return nil
	}
	return r.records.Record()
}

// Request returns the current fact if Record returns nil.
func (r *Reader) Request() *vaultlog.Entry { return r.vault.Entry() }

// At returns the time of the current fact. Both logs have been read up to this time.
func (r *Reader) At() time.Time {
	if r.isRecord && logscan.Plausible(r.records.Record().Time) {
		return r.records.Record().Time
	}
	return r.vault.At()
}

// Err returns the error that stopped the reading; nil at the end of both logs.
func (r *Reader) Err() error { return errors.Join(r.vault.Err(), r.records.Err()) }

// LogStats says what was read of Vault's log so far; zero if no log was given.
func (r *Reader) LogStats() vaultlog.Stats { return r.vault.Stats() }

// Finish checks the hash chains of the records, and returns their summary. It may be called once, after More has returned
// false.
func (r *Reader) Finish() *records.Summary { return r.records.Finish() }

// Coverage is the time that each log covers.
type Coverage struct {
	Log     logscan.Span // zero if it was not given
	Records logscan.Span // zero if none were given
	// Replicas is the number of replicas that wrote the records; 0 = unknown.
	Replicas int
}

// NewCoverage returns the coverage of both logs. log is the time of Vault's log.
func NewCoverage(log logscan.Span, replicas []records.Replica) Coverage {
	c := Coverage{Log: log}
	for i := range replicas {
		r := &replicas[i]
		if strings.HasSuffix(r.Name, audit.CommandsSuffix) {
			continue // Signet's commands are no replicas
		}
		c.Records.Widen(r.From)
		c.Records.Widen(r.To)
		c.Replicas++
	}
	return c
}

// String returns the sentence by which every command says which time it read. It calls the replicas chains, because each
// writes one.
func (c *Coverage) String() string {
	return "Vault's log: " + fromTo(c.Log) + "; " + c.RecordsString()
}

// RecordsString is like String, but describes only the issuance records.
func (c *Coverage) RecordsString() string {
	text := "issuance records: " + fromTo(c.Records)
	if c.Replicas > 0 {
		text += fmt.Sprintf(", chains: %d", c.Replicas)
	}
	return text
}

func fromTo(s logscan.Span) string {
	if s.From.IsZero() {
		return "none were given"
	}
	return "from " + FormatTime(s.From) + " to " + FormatTime(s.To)
}

// FormatTime returns a time in UTC, to the second, for a message to people.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") }

// Missing returns a sentence for each end of the asked time that a log does not reach, by more than slack. A log that was
// not given is not checked.
func (c *Coverage) Missing(asked logscan.Span, slack time.Duration) (all []string) {
	for _, log := range []struct {
		name    string
		covered logscan.Span
	}{
		{name: "Vault's log", covered: c.Log},
		{name: "what was given of the issuance records", covered: c.Records},
	} {
		if log.covered.From.IsZero() {
			continue
		}
		for _, end := range []time.Time{asked.From, asked.To} {
			switch {
			case end.IsZero():
			case end.Before(log.covered.From.Add(-slack)):
				all = append(all, fmt.Sprintf("%s begins at %s, after %s: give the older files too", log.name, FormatTime(log.covered.From), FormatTime(end)))
			case end.After(log.covered.To.Add(slack)):
				all = append(all, fmt.Sprintf("%s ends at %s, before %s: give the newer files too", log.name, FormatTime(log.covered.To), FormatTime(end)))
			}
		}
	}
	return all
}
