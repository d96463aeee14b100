package vaultlog

import (
	"bytes"
	"fmt"
	"time"

	"signet/admin/auditor/logscan"
)

// A parsedLine is the output of parse. It is reused for later lines.
type parsedLine struct {
	kind  lineKind
	entry Entry  // only the location is set if the line is unreadable
	text  []byte // requests only
	// problem is also set for a readable line that contains NUL bytes.
	problem Problem
}

type lineKind int

const (
	unreadable lineKind = iota
	unmatched           // kept only because it contains NUL bytes
	request
	response
)

// isAuditLine reports whether object is an audit device line, even if a shipper has reordered
// or added members.
func isAuditLine(object []byte) bool {
	if bytes.HasPrefix(object, []byte(`{"auth":{`)) { // how nearly all of Vault's lines start
		return true
	}
	hasPart, hasType := false, object[len(object)-1] != '}' // a truncated line may lack its type
	for name, value := range logscan.Members(object) {
		switch name {
		case "auth", "request": // either may be truncated
			hasPart = hasPart || value[0] == '{'
		case "type":
			hasType = bytes.HasPrefix(value, []byte(`"request"`)) || bytes.HasPrefix(value, []byte(`"response"`))
		}
		if hasPart && hasType {
			return true
		}
	}
	return false
}

// deviceTest is the path of Vault's probe of a new audit device, which has no logged response.
const deviceTest = "sys/audit/test"

// parse implements [logscan.Parser]. It is safe for concurrent use.
func (m *matcher) parse(line *logscan.Line, to *parsedLine) (at time.Time, keep bool) {
	intact := line.Text != nil && line.Gap == logscan.NoGap // gaps must be reported
	skipped := intact && m.Prefilter != nil && !m.Prefilter(line.Text)
	if skipped {
		at = quickTime(line.Text)
	}
	if !at.IsZero() {
		return at, false
	}
	e := &to.entry
	to.text = nil
	to.problem = Problem{}
	problem, damaged := e.check(line)
	if skipped && !damaged {
		return e.Time, false
	}
	readable := problem == ""
	if line.Gap != logscan.NoGap {
		problem = zerosProblem
	}
	if problem != "" {
		to.problem = Problem{File: line.File, Line: line.Line, What: problem, damaged: damaged, nuls: line.Gap, origin: line.Origin}
	}
	e.Location = line.Location
	if !readable {
		to.kind = unreadable
		return time.Time{}, true
	}
	isDeviceTest := e.Path == deviceTest && !e.HasResponse
	switch {
	case !m.classify(e) || isDeviceTest:
		to.kind = unmatched
		return e.Time, line.Gap != logscan.NoGap
	case e.HasResponse:
		to.kind = response
		e.readData()
	default: // the response repeats the data, so leave parsing to nextPending
		to.kind = request
		to.text = line.Text
	}
	return e.Time, true
}

// quickTime extracts the timestamp from either end of a line without parsing it. It returns
// the zero time if there is none.
func quickTime(line []byte) time.Time {
	const window = 128
	if !bytes.Contains(line, []byte(`"type":"re`)) { // "request" or "response"
		return time.Time{}
	}
	head, tail := line[:min(window, len(line))], line[max(0, len(line)-window):]
	for _, part := range [][]byte{tail, head} {
		if _, text, ok := bytes.Cut(part, []byte(`"time":"`)); ok {
			text, _, _ = bytes.Cut(text, []byte{'"'})
			return logscan.Text(text).Time()
		}
	}
	return time.Time{}
}

const zerosProblem = "NUL bytes, typical of a power failure"

// check parses the line into e and describes any problem. The second result reports whether a
// line written by an audit device was lost.
func (e *Entry) check(line *logscan.Line) (problem string, damaged bool) {
	switch {
	case line.State == logscan.TooLong:
		return fmt.Sprintf("skipped a line longer than %d MiB", logscan.MaxLine>>20), true
	case line.State == logscan.Zeros:
		return zerosProblem, false
	case line.Loss != "":
		return line.Loss, true
	case line.Text == nil:
		return "not JSON", false
	}
	isJSON, fromDevice := e.read(line.Text)
	switch {
	case isJSON && fromDevice:
		return "", false
	case isJSON:
		return "JSON, but not a Vault audit log entry", false
	case !bytes.HasPrefix(line.Text, []byte(`{"`)):
		return "not JSON", false
	}
	return "torn line: incomplete JSON", line.State != logscan.Unterminated
}
