// Package apilog extracts tokens from the logs of APIs and gateways. It does not verify
// or evaluate them.
//
// These logs share no format, so the package parses only what they have in common: quoted
// strings, brackets, name-value pairs and CSV columns. It finds complete tokens, fields
// named jti, kid and iss, Signet's key IDs wherever they appear, and lines that consist
// of a jti.
//
// Callers of an API control parts of its log. URLs and fields identifiable as User-Agent
// or Referer are therefore skipped, and each quoted string is decoded and scanned on its
// own, so that its contents cannot pose as fields of the surrounding entry.
package apilog

import (
	"bufio"
	"bytes"
	"context"
	"time"

	"signet/admin/auditor/logscan"
)

// A Token is a token that appears in a log. It is valid only during the callback that
// receives it.
type Token struct {
	logscan.Location

	JTI []byte
	// KID is empty if it was not logged.
	KID []byte
	// Issuer is the iss from the same object as the jti, if any.
	Issuer []byte

	// Input and IssuedAt are set only for a complete token. Input is what Signet would
	// have sent to Vault for signing, in the form stored in the issuance record.
	Input    []byte
	IssuedAt time.Time

	record *record
}

// Stats summarizes a file.
type Stats struct {
	// Empty reports whether the file contains only whitespace.
	Empty  bool
	Tokens int
	// Malformed counts the CSV rows that could not be parsed. FirstMalformed is the
	// location of the first.
	Malformed      int
	FirstMalformed logscan.Location
	// Compressed is where gzip data first follows plain text, as in the output of
	// "cat api.log*". Its Line is zero if there is none.
	Compressed logscan.Location
}

// Read calls fn for each token in the file at path, in file order. ownKIDs is the set of
// Signet's key IDs. Time is linear in the size of the file, and memory is bounded.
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
	head, _ := in.Peek(in.Size()) // a read error is returned again below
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

// emit reports the tokens of the scanned entry, which starts at the given line.
func (r *reader) emit(line int) {
	for token := range r.scanner.tokens() {
		token.Location = logscan.Location{File: r.path, Line: line + token.record.line}
		r.stats.Tokens++
		r.fn(token)
	}
}
