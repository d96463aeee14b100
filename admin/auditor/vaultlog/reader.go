// Package vaultlog reads Vault's audit log as its file device writes it: a line of JSON before a request and one after,
// with the same request id.
//
// [Scan] calls a function for each request of interest, with its answer, and a [Reader] returns them one by one. It reads the log in bounded memory, and several
// times as fast as a JSON decoder.
//
// This package does not judge requests, and does not call Vault. Package audithash finds out what a hashed value stands
// for.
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

// Log is an open log, which can be read more than once.
type Log struct {
	*logscan.Files
	filter *filter
}

// Open opens the files of a log. They may be from all nodes of a cluster, and from several audit devices that each logged
// every request.
func Open(source logscan.Source, interest Interest) (*Log, error) {
	positionOf := func(record []byte) logscan.Position {
		var e Entry
		if isJSON, ofDevice := e.read(record); !isJSON || !ofDevice {
			return logscan.Position{}
		}
		return logscan.Position{At: e.Time}
	}
	files, err := logscan.Open(source, logscan.Format{Log: "Vault's audit log", IsRecord: isOfDevice, PositionOf: positionOf})
	if err != nil {
		return nil, err
	}
	return &Log{Files: files, filter: newFilter(interest)}, nil
}

// Reader returns requests with their answers, in the order of the answers. It keeps a request until its answer is read.
// Requests without an answer come last.
type Reader struct {
	filter *filter
	in     *logscan.Reader[parsedLine]
	stats  Stats

	entry *Entry
	at    time.Time // of the last answer
	ended bool      // all files were read
	err   error

	// Requests whose answers were not read yet, by id.
	pending      logscan.Queue[string, pendingRequest]
	pendingBytes int          // of the texts in pending
	answered     logscan.Seen // by hashOf of their ids
	seed         maphash.Seed
	emptyHash    emptyHash

	trailingZeros []Problem // at the ends of files
	gapOpen       bool      // the last gap lasts until the next line that can be read
	doubtful      []doubtful
	closed        int // how many of doubtful a readable line follows
}

type pendingRequest struct {
	logscan.Place
	asked time.Time
	text  []byte // is parsed again if no answer comes
}

// maxPending bounds the bytes of pending requests. Vault handles some hundreds of requests at a time, which take much
// less. More are pending only if the log lacks answers.
const maxPending = 32 << 20

// Read returns a Reader that starts at the beginning of the log.
func (l *Log) Read(ctx context.Context) *Reader {
	return &Reader{filter: l.filter, in: logscan.Read(ctx, l.Files, l.filter.parse), seed: maphash.MakeSeed()}
}

// Close ends the reading.
func (r *Reader) Close() { r.in.Close() }

// More goes to the next request. It returns false after the last one, and at an error.
func (r *Reader) More() bool {
	for !r.ended && r.pendingBytes <= maxPending {
		if r.in.More() {
			if isAnswer := r.take(r.in.Item()); isAnswer {
				return true
			}
			continue
		}
		var cut *logscan.Cut
		switch err := r.in.Err(); {
		case err == nil:
			r.ended = true
			r.judgeDoubtful()
			r.stats.Silences = r.in.Silences()
		case errors.As(err, &cut): // the other files are still read
			r.addProblem(Problem{
				File: cut.File, Line: cut.Line + 1, What: fmt.Sprintf("the packed file is damaged here (%v): nothing after this was read", cut.Err),
				damaged: true, toEnd: true,
			})
		default:
			r.err = fmt.Errorf("reading Vault's audit log: %w", err)
			return false
		}
	}
	// All files were read, or too many requests are pending.
	return r.giveUnanswered()
}

// take handles the next line. If it is an answer, take makes its request the current one, and returns true.
func (r *Reader) take(line *parsedLine) (isAnswer bool) {
	e := &line.entry
	if line.problem.What != "" {
		r.addProblem(line.problem)
	}
	if line.kind == unreadable {
		return false
	}
	r.judgeTrailingZeros(e)
	r.closeGap(e.Time)
	if line.kind == request {
		r.addPending(e, line.text)
	}
	if line.kind != answer {
		return false
	}
	e.Asked = r.removePending(e.ID)
	e.Duplicate = r.answered.Add(r.hashOf(e.ID))
	r.emptyHash.judge(e)
	r.entry, r.at = e, r.in.At()
	return true
}

// addPending keeps a request until its answer is read. Of two audit devices, both log every request. So the copy replaces
// a request that is still pending, and is dropped if the answer was read already.
func (r *Reader) addPending(e *Entry, text []byte) {
	r.removePending(e.ID)
	if r.wasAnswered(e) {
		return
	}
	p := r.pending.Add(e.ID)
	p.Place, p.asked = e.Place, e.Time
	p.text = append(p.text[:0], text...)
	r.pendingBytes += len(p.text)
}

// removePending returns when the request was logged; zero if none with this id is pending.
func (r *Reader) removePending(id string) (asked time.Time) {
	p := r.pending.Get(id)
	if p == nil {
		return time.Time{}
	}
	asked = p.asked
	r.pendingBytes -= len(p.text)
	r.pending.Delete(id)
	return asked
}

func (r *Reader) hashOf(id string) uint64 { return maphash.String(r.seed, id) }

func (r *Reader) wasAnswered(e *Entry) bool { return r.answered.Has(r.hashOf(e.ID)) }

// giveUnanswered makes the oldest pending request the current one. It returns false if there is none.
func (r *Reader) giveUnanswered() bool {
	id, p := r.pending.Oldest()
	if p == nil {
		return false
	}
	if !r.ended {
		r.stats.Overflow++
	}
	r.entry = &Entry{}
	r.entry.read(bytes.Clone(p.text)) // it cannot fail: the line was read before
	r.filter.classify(r.entry)
	r.entry.readData()
	r.entry.Place = p.Place
	r.removePending(id)
	return true
}

// Entry returns the current request. It is valid until the next call of More.
func (r *Reader) Entry() *Entry { return r.entry }

// At returns how far the log was read: the time of the last answer.
func (r *Reader) At() time.Time { return r.at }

// Err returns the error that ended the reading; nil at the end of the log.
func (r *Reader) Err() error { return r.err }

// Stats returns what was read so far.
func (r *Reader) Stats() Stats {
	r.stats.Span, r.stats.Lines = r.in.Span()
	return r.stats
}

// Scan calls fn for every request of interest. It returns the first error of fn.
func Scan(ctx context.Context, source logscan.Source, interest Interest, fn func(*Entry) error) (Stats, error) {
	log, err := Open(source, interest)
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
