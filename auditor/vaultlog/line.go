package vaultlog

import (
	"bytes"
	"time"

	"signet/auditor/logscan"
)

// A parsedLine is the result of [matcher.parse].
type parsedLine struct {
	kind  lineKind
	entry Entry  // if the line is unreadable, only the location is set
	text  []byte // the raw line; set only for requests
	// problem describes what is wrong with an unreadable line. It is also set for a
	// readable line that contains NUL bytes or too long a batch.
	problem Problem
}

type lineKind int

const (
	lineUnreadable lineKind = iota
	lineRetyped             // see retypedProblem
	lineUnmatched           // does not match the filter; kept only if it contains NUL bytes
	lineRequest
	lineResponse
)

// isAuditLine reports whether object was written by an audit device. It recognizes such a
// line even if a log shipper has reordered or added members.
func isAuditLine(object []byte) bool {
	if bytes.HasPrefix(object, []byte(`{"auth":{`)) { // nearly all of Vault's lines start this way
		return true
	}

	hasAuthOrRequest, hasType := false, object[len(object)-1] != '}' // a truncated line may have lost its type
	for name, value := range logscan.Members(object) {
		switch name {
		case "auth", "request": // the value may be truncated
			hasAuthOrRequest = hasAuthOrRequest || value[0] == '{'
		case "type":
			hasType = isEntryType(value)
		}
		if hasAuthOrRequest && hasType {
			return true
		}
	}
	return false
}

// deviceTestPath is the path of the request that Vault logs to test a new audit device.
// Vault does not log a response to that request.
const deviceTestPath = "sys/audit/test"

// parse implements [logscan.Parser]. It is safe for concurrent use.
func (m *matcher) parse(line *logscan.Line, out *parsedLine) (at time.Time, keep bool) {
	intact := line.Text != nil && line.Gap == logscan.NoGap // never skip a line with NUL bytes, which must be reported
	skipped := intact && m.Prefilter != nil && !m.Prefilter(line.Text)
	if skipped {
		at = peekTime(line.Text)
	}
	if !at.IsZero() {
		return at, false
	}

	e := &out.entry
	problem, damaged := e.decodeAndCheck(line)
	if skipped && !damaged {
		return e.Time, false
	}

	readable := problem == ""
	if line.Gap != logscan.NoGap {
		problem = nulBytesProblem
	}
	if problem != "" {
		out.problem = Problem{File: line.File, Line: line.Line, What: problem, damaged: damaged, nuls: line.Gap, origin: line.Origin}
	}
	e.Location = line.Location
	if !readable {
		out.kind = lineUnreadable
		return time.Time{}, true
	}

	isDeviceTest := e.Path == deviceTestPath && !e.HasResponse
	switch {
	case e.retyped:
	case !m.classify(e) || isDeviceTest:
		out.kind = lineUnmatched
		return e.Time, line.Gap != logscan.NoGap
	case e.HasResponse:
		out.kind = lineResponse
		e.readData()
	// This is a request line. Its data is not parsed here, because the response will repeat
	// it. If no response arrives, nextPending parses the data.
	default:
		out.kind = lineRequest
		out.text = line.Text
		e.longBatch = e.hasLongBatch()
	}

	if e.longBatch { // the entry still counts, or padding could hide a signature's author
		out.problem = Problem{File: line.File, Line: line.Line, What: longBatchProblem, damaged: true}
	}
	if e.retyped { // set by decodeLine or readData
		out.kind = lineRetyped
		out.problem = Problem{File: line.File, Line: line.Line, What: retypedProblem, damaged: true}
	}
	return e.Time, true
}

// peekTime looks for a timestamp near the start or end of a line, without parsing the line.
// It returns the zero time if it does not find one.
func peekTime(line []byte) time.Time {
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

const nulBytesProblem = "found NUL bytes, which are typically left by a power failure"

// decodeAndCheck parses the line into e. It returns a description of what is wrong with the
// line, or "" if the line is readable. The damaged result reports whether data written by
// an audit device was lost.
func (e *Entry) decodeAndCheck(line *logscan.Line) (problem string, damaged bool) {
	switch {
	case line.State == logscan.Zeros:
		return nulBytesProblem, false
	case line.Loss != "":
		return line.Loss, true
	case line.Text == nil:
		return "the line is not JSON", false
	}

	isJSON, fromDevice := e.decodeLine(line.Text)
	switch {
	case isJSON && fromDevice:
		return "", false
	case isJSON:
		return "the line is valid JSON, but not a Vault audit log entry", false
	case !bytes.HasPrefix(line.Text, []byte(`{"`)):
		return "the line is not JSON", false
	}
	return "the line is incomplete JSON, because of a torn write or later truncation", line.State != logscan.Unterminated
}
