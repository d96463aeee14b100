// Package apilog extracts tokens from the logs of APIs and gateways. It does not verify or
// evaluate the tokens.
//
// These logs have no standard format, so the package parses only the syntax that they have
// in common: quoted strings, brackets, name-value pairs and CSV columns. It recognizes the
// following:
//
//   - complete tokens
//   - fields named jti, kid and iss
//   - Signet's key IDs, wherever they appear
//   - lines that contain only a jti
//
// The callers of an API control parts of its log, so the package skips URLs and any field
// that it can identify as a User-Agent or Referer. It also decodes and scans each quoted
// string separately, so that the contents of a string cannot be mistaken for fields of the
// surrounding entry.
package apilog

import (
	"bufio"
	"bytes"
	"context"
	"time"

	"signet/auditor/logscan"
)

// A Token describes a token that was found in a log. The callback that receives a Token
// must not retain it.
type Token struct {
	logscan.Location

	JTI []byte
	// KID is empty if it was not logged.
	KID []byte
	// Issuer is the value of the iss field in the same object as the jti, if there is one.
	Issuer []byte

	// Input and IssuedAt are set only if the complete token was logged. Input is the value
	// that Signet would have sent to Vault for signing, in the form in which issuance
	// records store it.
	Input    []byte
	IssuedAt time.Time

	signature []byte // as far as it was logged
	record    *record
}

// Evidence returns what tells t apart from other tokens. For a complete token, that is its signing
// input and signature. For any other, it is the location and the start of the log entry,
// which usually has a time.
func (t *Token) Evidence() string {
	if t.Input != nil {
		return string(t.Input) + "." + string(t.signature)
	}
	return t.String() + " " + string(t.record.text)
}

// Stats summarizes the result of reading a log file.
type Stats struct {
	// Empty reports whether the file contains only whitespace.
	Empty  bool
	Tokens int
	// Malformed counts the CSV rows that could not be parsed. FirstMalformed is the
	// location of the first such row.
	Malformed      int
	FirstMalformed logscan.Location
	// Compressed is the first location at which gzip data follows plain text, as it can in
	// the output of "cat api.log*". If there is no such location, its Line is zero.
	Compressed logscan.Location
}

// Read calls fn for each token in the file at path, in file order. ownKIDs is the set of
// Signet's key IDs. Read takes time linear in the size of the file and uses a bounded
// amount of memory.
func Read(ctx context.Context, source logscan.Source, path string, ownKIDs map[string]bool, fn func(*Token)) (Stats, error) {
	r := reader{path: path, fn: fn, stats: Stats{Empty: true}, scanner: scanner{ownKIDs: ownKIDs, headers: map[string]header{}}}
	err := logscan.Stream(ctx, source, path, r.read)
	return r.stats, err
}

type reader struct {
	path    string
	fn      func(*Token)
	scanner scanner
	stats   Stats
}

func (r *reader) read(in *bufio.Reader) error {
	const byteOrderMark = "\ufeff"
	if head, _ := in.Peek(len(byteOrderMark)); string(head) == byteOrderMark {
		_, _ = in.Discard(len(byteOrderMark)) // already buffered
	}
	head, _ := in.Peek(in.Size()) // any read error recurs in the reads below
	t := detectTable(head)
	if t == nil {
		return r.readEntries(in)
	}
	r.stats.Empty = false
	if err := r.readEntries(bytes.NewReader(head[:t.offset])); err != nil {
		return err
	}
	_, _ = in.Discard(t.offset) // already buffered
	return r.readRows(in, t)
}

// emit calls r.fn for each token in the entry that was just scanned. The entry starts at
// the given line.
func (r *reader) emit(line int) {
	for _, record := range r.scanner.records() {
		for _, token := range record.tokens(r.scanner.ownKIDs) {
			token.record = record
			token.Location = logscan.Location{File: r.path, Line: line + record.line}
			r.stats.Tokens++
			r.fn(token)
		}
	}
}
