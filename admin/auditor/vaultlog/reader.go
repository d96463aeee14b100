// Package vaultlog reads the output of Vault's file audit device, which logs one JSON line
// for each request and one for its response, linked by the request ID.
//
// [Scan] and [Reader] pair matching requests with their responses. They use bounded memory
// and are several times faster than a JSON decoder.
//
// The package neither evaluates requests nor calls Vault. Package audithash computes the
// hashes of known values.
package vaultlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"signet/admin/auditor/logscan"
)

// A Log is an open audit log. It can be read more than once.
type Log struct {
	*logscan.Files
	filter *matcher
}

// Open opens the files of a log, which may come from several cluster nodes and audit devices.
func Open(source logscan.Source, filter Filter) (*Log, error) {
	positionOf := func(record []byte) logscan.Position {
		var e Entry
		if isJSON, fromDevice := e.read(record); !isJSON || !fromDevice {
			return logscan.Position{}
		}
		return logscan.Position{At: e.Time}
	}
	files, err := logscan.Open(source, logscan.Format{Log: "Vault's audit log", IsRecord: isAuditLine, PositionOf: positionOf})
	if err != nil {
		return nil, err
	}
	return &Log{Files: files, filter: newMatcher(filter)}, nil
}

// A Reader returns requests in response order. Requests without a response come last.
type Reader struct {
	filter *matcher
	in     *logscan.Reader[parsedLine]
	stats  Stats

	entry *Entry
	at    time.Time // of the last response
	ended bool      // all files were read
	err   error

	// Requests awaiting a response, by ID.
	pending      logscan.Queue[string, pendingRequest]
	pendingBytes int          // total size of pending
	responded    logscan.Seen // keyed by hashOf(ID)
	seed         maphash.Seed
	emptyHash    emptyHash

	trailingZeros []Problem // at the ends of files
	gapOpen       bool      // the last gap extends to the next readable line
	suspects      []suspectLine
	closed        int // suspects already followed by a readable line
}

type pendingRequest struct {
	logscan.Location
	requested time.Time
	text      []byte // parsed again if there is no response
}

// maxPending bounds the total size of pending requests, in bytes. Vault's few hundred concurrent
// requests need far less, so the limit is reached only if responses are missing.
const maxPending = 32 << 20

// Read returns a Reader positioned at the start of the log.
func (l *Log) Read(ctx context.Context) *Reader {
	return &Reader{filter: l.filter, in: logscan.Read(ctx, l.Files, l.filter.parse), seed: maphash.MakeSeed()}
}

// Close stops the Reader.
func (r *Reader) Close() { r.in.Close() }

// More advances to the next request. It returns false at the end or on error.
func (r *Reader) More() bool {
	for !r.ended && r.pendingBytes <= maxPending {
		if r.in.More() {
			if isResponse := r.take(r.in.Item()); isResponse {
				return true
			}
			continue
		}
		var truncated *logscan.TruncatedError
		switch err := r.in.Err(); {
		case err == nil:
			r.ended = true
			r.evaluateSuspects()
			r.stats.Silences = r.in.Silences()
		case errors.As(err, &truncated): // continue with the other files
			r.addProblem(Problem{
				File: truncated.File, Line: truncated.Line + 1, What: fmt.Sprintf("gzip file is truncated or corrupt (%v); the rest was not read", truncated.Err),
				damaged: true, toEnd: true,
			})
		default:
			r.err = fmt.Errorf("reading Vault's audit log: %w", err)
			return false
		}
	}
	// All files were read, or too many requests are pending.
	return r.nextPending()
}

// take processes a line. For a response, it sets the current entry and returns true.
func (r *Reader) take(line *parsedLine) (isResponse bool) {
	e := &line.entry
	if line.problem.What != "" {
		r.addProblem(line.problem)
	}
	if line.kind == unreadable {
		return false
	}
	r.evaluateTrailingZeros(e)
	r.closeGap(e.Time)
	if line.kind == request {
		r.addPending(e, line.text)
	}
	if line.kind != response {
		return false
	}
	e.RequestTime = r.removePending(e.ID)
	e.Duplicate = r.responded.Add(r.hashOf(e.ID))
	r.emptyHash.apply(e)
	r.entry, r.at = e, r.in.At()
	return true
}

// addPending buffers a request until its response is read. A second audit device's copy
// replaces a pending request, or is dropped if the response was already read.
func (r *Reader) addPending(e *Entry, text []byte) {
	r.removePending(e.ID)
	if r.hasResponse(e) {
		return
	}
	p := r.pending.Add(e.ID)
	p.Location, p.requested = e.Location, e.Time
	p.text = append(p.text[:0], text...)
	r.pendingBytes += len(p.text)
}

// removePending removes a request and returns its time, or the zero time if it is not pending.
func (r *Reader) removePending(id string) (requested time.Time) {
	p := r.pending.Get(id)
	if p == nil {
		return time.Time{}
	}
	requested = p.requested
	r.pendingBytes -= len(p.text)
	r.pending.Delete(id)
	return requested
}

func (r *Reader) hashOf(id string) uint64 { return maphash.String(r.seed, id) }

func (r *Reader) hasResponse(e *Entry) bool { return r.responded.Has(r.hashOf(e.ID)) }

// nextPending makes the oldest pending request current. It returns false if there is none.
func (r *Reader) nextPending() bool {
	id, p := r.pending.Oldest()
	if p == nil {
		return false
	}
	if !r.ended {
		r.stats.Overflow++
	}
	r.entry = &Entry{}
	r.entry.read(bytes.Clone(p.text)) // cannot fail: the line has been parsed before
	r.filter.classify(r.entry)
	r.entry.readData()
	r.entry.Location = p.Location
	r.removePending(id)
	return true
}

// Entry returns the current request, which is valid until the next call to More.
func (r *Reader) Entry() *Entry { return r.entry }

// At returns the time of the last response read.
func (r *Reader) At() time.Time { return r.at }

// Err returns the error that stopped More, or nil at the end of the log.
func (r *Reader) Err() error { return r.err }

// Stats returns the statistics so far.
func (r *Reader) Stats() Stats {
	r.stats.Span, r.stats.Lines = r.in.Span()
	return r.stats
}

// Scan calls fn for every matching request. It stops if fn returns an error.
func Scan(ctx context.Context, source logscan.Source, filter Filter, fn func(*Entry) error) (Stats, error) {
	log, err := Open(source, filter)
	if err != nil {
		return Stats{}, err
	}
	defer log.Close()
	r := log.Read(ctx)
	defer r.Close()
	for r.More() {
		if err := fn(r.Entry()); err != nil {
			return r.Stats(), err
		}
	}
	return r.Stats(), r.Err()
}
