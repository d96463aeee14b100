package logscan

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"github.com/go-json-experiment/json/jsontext"
)

// A search finds records inside the JSON that a log shipper or log store has wrapped around
// them. It works from the outside in. It never descends into a record, because a Vault
// client could send a forged log line in a request header, and Vault would include that
// header in a genuine record.
type search struct {
	isRecord func(object []byte) bool
	budget   *budget // once it is negative, the results are incomplete
	found    [][]byte
	loss     string
	origin   string
	rank     int // priority of the origin; see originRanks
}

// searchText searches all the JSON values in the given text for records. A truncated JSON
// value may be either a record or a wrapper around records.
func (s *search) searchText(text []byte) {
	if isCSVRow(text) {
		s.searchRow(text)
		return
	}

	before := len(s.found)
	for {
		from := indexCandidate(text)
		between := text[:max(0, from)]
		if from < 0 {
			between = text
		}

		// An unmatched } closes a value whose beginning was lost. Discard the records found
		// so far in this text, because they are nested in that value.
		if bytes.Count(between, []byte{'}'}) > bytes.Count(between, []byte{'{'}) {
			s.found = s.found[:before]
		}
		if from < 0 {
			return
		}

		text = text[from:]
		end := (&scanner{}).end(text)
		switch {
		case end >= 0:
			s.searchValue(text[:end])
			text = text[end:]
		case !s.budget.spend(2 * len(text)): // for the scanner and isRecord
			return
		case text[0] == '"': // truncated string
			s.searchCopy(unquotePrefix(text))
			return
		case s.isRecord(text):
			s.add(trimObject(text))
			return
		default: // truncated wrapper
			text = text[1:]
		}
	}
}

// searchCopy searches text that was unquoted or decoded from a part of the line.
func (s *search) searchCopy(text []byte) {
	if s.budget.spend(copyCost * len(text)) {
		s.searchText(text)
	}
}

// add adds a record. It ends the search if there are too many.
func (s *search) add(record []byte) {
	if s.found = append(s.found, record); len(s.found) > maxValues {
		*s.budget = -1
	}
}

func unquotePrefix(text []byte) []byte {
	const longestEscape = len(`\u0000`)
	last := max(1, len(text)-longestEscape)
	if escape := bytes.IndexByte(text[last:], '\\'); escape >= 0 { // the escape may be truncated too
		text = text[:last+escape]
	}
	text = append(bytes.TrimRight(slices.Clip(text), `\`), '"')
	unquoted, _ := jsontext.AppendUnquote(nil, text) // replaces invalid UTF-8, as encoding/json does
	return unquoted
}

// indexCandidate returns the index of the first JSON object or string in text that could
// contain a record, or -1 if there is none. It skips Loki label sets such as {app="vault"},
// which are not JSON.
func indexCandidate(text []byte) int {
	for at := 0; ; at++ {
		next := bytes.IndexByte(text[at:], '{')
		if next < 0 {
			return -1
		}
		at += next
		inside := bytes.TrimLeft(text[at+1:], whitespace)
		if bytes.HasPrefix(inside, []byte{'"'}) {
			return at
		}
		if !bytes.HasPrefix(inside, []byte(`\"`)) {
			continue
		}
		if quote := bytes.LastIndexByte(text[:at], '"'); quote >= 0 {
			return quote
		}
	}
}

func (s *search) searchValue(value []byte) {
	if len(value) == 0 || !s.budget.spend(len(value)) {
		return
	}

	switch value[0] {
	case '{':
		if s.isRecord(value) {
			s.add(slices.Clip(value))
			return
		}
		s.searchObject(value)
	case '[':
		if text := decodeByteArray(value); text != nil {
			s.searchCopy(text)
			return
		}
		for element := range values(value) {
			s.searchValue(element)
		}
	case '"':
		if bytes.IndexByte(value, '{') >= 0 {
			text, _ := jsontext.AppendUnquote(nil, value) // replaces invalid UTF-8, as encoding/json does
			s.searchCopy(text)
		}
	}
}

func (s *search) searchObject(object []byte) {
	before, membersWithRecords := len(s.found), 0
	var timestamp []byte
	for name, member := range Members(object) {
		if name == "timestamp" && member[0] == '"' {
			timestamp = member
		}

		s.inspectMember(name, member)
		n := len(s.found)
		s.searchValue(member)
		if len(s.found) > n {
			membersWithRecords++
		}
	}

	if membersWithRecords > 1 {
		s.dedupe(before)
	}
	if len(s.found) == before {
		s.inspectEntry(object)
	}
	if timestamp != nil && len(s.found) == before+1 {
		s.found[before] = withTime(s.found[before], timestamp)
	}
}

// withTime restores the "time" member of a record that lacks one. The vault_audit receiver
// of Google's Ops Agent moves that member to the enclosing log entry (see apps/vault.go in
// GoogleCloudPlatform/ops-agent).
func withTime(record, timestamp []byte) []byte {
	for name := range Members(record) {
		if name == "time" {
			return record
		}
	}
	return slices.Concat([]byte(`{"time":`), timestamp, []byte{','}, record[1:])
}

// inspectEntry handles two cases that inspectMember cannot detect from a single member.
// First, OpenTelemetry encodes each attribute as an object with "key" and "value" members,
// and such an attribute may name the line's origin. Second, a journald entry may have no
// MESSAGE member, in which case its content is lost.
func (s *search) inspectEntry(object []byte) {
	var key, value []byte
	fromJournal, hasText := false, false
	for name, member := range Members(object) {
		switch name {
		case "key":
			key = member
		case "value":
			value = member
		case "__REALTIME_TIMESTAMP":
			fromJournal = true
		}
		wasRenamed := strings.ContainsFunc(name, unicode.IsLower) // a shipper may have renamed MESSAGE
		hasText = hasText || wasRenamed || name == "MESSAGE"
	}

	if len(key) > 0 && len(value) > 0 && value[0] == '{' {
		s.inspectMember(string(bytes.Trim(key, `"`)), openTelemetryValue(value))
	}
	if fromJournal && !hasText {
		s.loss = lossOmitted
	}
}

// openTelemetryValue unwraps an object such as {"stringValue":"a"}. For an empty object it
// returns JSON null.
func openTelemetryValue(object []byte) []byte {
	for _, value := range Members(object) {
		return value
	}
	return []byte("null")
}

// dedupe removes duplicate and partial records from s.found[start:]. In addition to the
// full line, a log store may keep a second copy, a truncated summary, or a value extracted
// from the line, such as a header.
func (s *search) dedupe(start int) {
	if *s.budget < 0 {
		return
	}

	nested := search{isRecord: s.isRecord, budget: s.budget}
	for _, record := range s.found[start:] {
		for member := range values(record) {
			nested.searchValue(member)
		}
	}
	isPart := map[string]bool{}
	for _, record := range nested.found {
		isPart[string(record)] = true
	}

	sorted := slices.SortedFunc(slices.Values(s.found[start:]), bytes.Compare)
	for i, next := range sorted[1:] {
		if len(sorted[i]) < len(next) && bytes.HasPrefix(next, sorted[i]) {
			isPart[string(sorted[i])] = true
		}
	}

	whole := slices.DeleteFunc(s.found[start:], func(record []byte) bool {
		seen := isPart[string(record)]
		isPart[string(record)] = true // another member may repeat the record
		return seen
	})
	s.found = s.found[:start+len(whole)]
}

// decodeByteArray decodes a JSON array of bytes, or returns nil for other values.
// journalctl uses this encoding for messages with unprintable characters.
func decodeByteArray(value []byte) []byte {
	if len(value) < 2 || value[1] < '0' || value[1] > '9' {
		return nil
	}
	var text []byte
	for element := range values(value) {
		n := Text(element).Int()
		if n > 255 {
			return nil
		}
		text = append(text, byte(n)) //nolint:gosec // G115: n is at most 255
	}
	return text
}

// isCSVRow reports whether text is a CSV row that has JSON in one of its cells. It
// recognizes such a row by the doubled quotes that CSV uses for escaping.
func isCSVRow(text []byte) bool {
	_, inside, ok := bytes.Cut(text, []byte(`{""`))
	return ok && len(inside) > 0 && bytes.IndexByte([]byte(`:,}" `), inside[0]) < 0
}

func (s *search) searchRow(row []byte) {
	before, cellsWithRecords := len(s.found), 0
	for {
		from := bytes.IndexByte(row, '"')
		if from < 0 {
			break
		}
		row = row[from+1:]

		to := 0
		for to < len(row) && (row[to] != '"' || bytes.HasPrefix(row[to:], []byte(`""`))) {
			if row[to] == '"' {
				to++
			}
			to++
		}
		to = min(to, len(row))

		n := len(s.found)
		s.searchCopy(bytes.ReplaceAll(row[:to], []byte(`""`), []byte(`"`)))
		if len(s.found) > n {
			cellsWithRecords++
		}
		row = row[min(to+1, len(row)):]
	}

	if cellsWithRecords > 1 {
		s.dedupe(before)
	}
}
