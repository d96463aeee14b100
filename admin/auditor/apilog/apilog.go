// Package apilog finds tokens in the logs of APIs and gateways, which have no common form: whole tokens, values behind the
// names jti and kid, the columns of a table with these names, and lines that are a jti alone.
//
// This package does not judge the tokens, and does not check their signatures.
package apilog

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
)

// Token is a token that a log names. Its byte slices are valid during the call that passes it.
type Token struct {
	logscan.Place

	JTI []byte
	KID []byte // empty = it was not logged

	// Of a whole token; else empty. Input is that of its issuance record: what Signet would have sent to Vault.
	Input    []byte
	Issuer   []byte
	IssuedAt time.Time

	entry []byte
}

// Read calls fn for each token in one file, in the order of the lines.
func Read(ctx context.Context, source logscan.Source, path string, fn func(*Token)) error {
	r := reader{fn: fn, headers: map[string]header{}}
	isFirst := true
	return logscan.EachEntry(ctx, source, path, func(at logscan.Place, entry []byte) {
		if isFirst {
			isFirst = false
			entry = bytes.TrimPrefix(entry, []byte("\ufeff"))
			if r.table = tableOf(entry); r.table != nil {
				return
			}
		}
		r.read(at, entry)
	})
}

type reader struct {
	fn      func(*Token)
	table   *table            // nil = the file is none
	headers map[string]header // by their text in tokens
	found   []Token           // in the current entry
}

// betweenObjects matches where one JSON object ends and the next one begins.
var betweenObjects = regexp.MustCompile(`\}\s*,?\s*\{`)

// read reads an entry. One with several tokens may be a list of a log store, in which each object has a kid and a time of its own.
func (r *reader) read(at logscan.Place, entry []byte) {
	r.find(entry)
	if len(r.found) <= 1 {
		r.pass(at, entry)
		return
	}
	from := 0
	for _, between := range append(betweenObjects.FindAllIndex(entry, -1), []int{len(entry)}) {
		object := entry[from:between[0]]
		r.find(object)
		r.pass(at, object)
		at.Line += bytes.Count(object, []byte{'\n'})
		from = between[0]
	}
}

func (r *reader) pass(at logscan.Place, entry []byte) {
	for i := range r.found {
		r.found[i].Place = at
		r.found[i].entry = entry
		r.fn(&r.found[i])
	}
}

// find sets found to the tokens in an entry.
func (r *reader) find(entry []byte) {
	r.found = r.found[:0]
	r.findWhole(entry)
	whole := r.found
	jtis, kids := valuesOf(entry, jtiNames), valuesOf(entry, kidNames)
	switch word := bytes.TrimSpace(entry); {
	case r.table != nil:
		jtis, kids = r.table.values(entry)
	case wordLen(word) == len(word) && (len(word) == jtiLen || len(word) == uuidLen):
		jtis = [][]byte{word}
	}
	for i, jti := range jtis {
		var token Token
		if !isNone(jti) {
			token.JTI = jti
		}
		if len(kids) == len(jtis) && !isNone(kids[i]) {
			token.KID = kids[i]
		}
		isWhole := slices.ContainsFunc(whole, func(t Token) bool { return bytes.Equal(t.JTI, token.JTI) })
		if !isWhole && (token.JTI != nil || token.KID != nil) { // a forger may leave the jti out
			r.found = append(r.found, token)
		}
	}
}

const (
	jtiLen  = 22 // of the jti that Signet gives its tokens
	uuidLen = 36 // of that of most other programs
)

// isNone reports whether a value is what loggers write for a request without a token.
func isNone(value []byte) bool {
	isIt := func(none string) bool { return strings.EqualFold(none, string(value)) }
	return slices.ContainsFunc([]string{"", "-", "null", "nil", "<nil>", "none", "n/a", "undefined", "unknown"}, isIt)
}

var withoutSeparators = strings.NewReplacer("UTC", "Z", "T", "", " ", "", ":", "")

// times are the forms of a time that say which moment they mean. A time without a zone does not.
var times = []struct {
	pattern *regexp.Regexp
	parse   func(text string) (time.Time, error)
}{
	// RFC 3339, also with blanks, UTC, or a zone without its colon.
	{regexp.MustCompile(`(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)? ?(?:Z|UTC|[+-]\d\d:?\d\d))`), func(text string) (time.Time, error) {
		return time.Parse("2006-01-02150405Z0700", withoutSeparators.Replace(text))
	}},
	// The Common Log Format of Apache and nginx.
	{regexp.MustCompile(`\[(\d\d/\w{3}/\d{4}:\d\d:\d\d:\d\d [+-]\d{4})\]`), func(text string) (time.Time, error) {
		return time.Parse("02/Jan/2006:15:04:05 -0700", text)
	}},
	// Seconds since 1970, or the first ten digits of a finer unit.
	{regexp.MustCompile(`"(?:t|ts|time|timestamp)":\s*(\d{10})`), func(text string) (time.Time, error) {
		return time.Unix(int64(logscan.Text(text).Int()), 0), nil
	}},
}

// LoggedAt returns the first time in the token's line, which is the logger's own; zero if the line has none. It is slow.
func (t *Token) LoggedAt() (at time.Time) {
	before := t.entry
	for _, form := range times {
		found := form.pattern.FindSubmatchIndex(before)
		if found == nil {
			continue
		}
		if parsed, err := form.parse(string(before[found[2]:found[3]])); err == nil {
			at = parsed
			before = before[:found[0]]
		}
	}
	return at
}
