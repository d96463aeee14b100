package vaultlog

import (
	"bytes"
	"fmt"
	"time"

	"signet/admin/auditor/logscan"
)

// parsedLine is a line that parse passes to the Reader. Its memory is used again for later lines.
type parsedLine struct {
	kind  lineKind
	entry Entry  // if the line is unreadable, only its Place is set
	text  []byte // only of a request
	// problem may be set even if the line can be read: it has NUL bytes.
	problem Problem
}

type lineKind int

const (
	unreadable    lineKind = iota
	uninteresting          // passed to the Reader only because the line has NUL bytes
	request
	answer
)

// isOfDevice reports whether a JSON object is a line of an audit device. Shippers may have sorted its members, or added
// some.
func isOfDevice(object []byte) bool {
	if bytes.HasPrefix(object, []byte(`{"auth":{`)) { // as Vault begins nearly all lines
		return true
	}
	hasPart, hasType := false, object[len(object)-1] != '}' // if the line is cut off, its type may be missing
	for name, value := range logscan.Members(object) {
		switch name {
		case "auth", "request": // one of them may be cut off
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

// deviceTest is the path of the request by which Vault tests a new audit device. The log never has an answer to it.
const deviceTest = "sys/audit/test"

// parse is the [logscan.Parser] of the log. Several goroutines call it.
func (f *filter) parse(line *logscan.Line, to *parsedLine) (at time.Time, keep bool) {
	hasNoHole := line.Text != nil && line.Hole == logscan.NoHole // a hole must be reported
	isSkipped := hasNoHole && f.Matters != nil && !f.Matters(line.Text)
	if isSkipped {
		at = quickTime(line.Text)
	}
	if !at.IsZero() {
		return at, false
	}
	e := &to.entry
	to.text = nil
	to.problem = Problem{}
	problem, damaged := e.check(line)
	if isSkipped && !damaged {
		return e.Time, false
	}
	isReadable := problem == ""
	if line.Hole != logscan.NoHole {
		problem = zerosProblem
	}
	if problem != "" {
		to.problem = Problem{File: line.File, Line: line.Line, What: problem, damaged: damaged, hole: line.Hole, origin: line.Origin}
	}
	e.Place = line.Place
	if !isReadable {
		to.kind = unreadable
		return time.Time{}, true
	}
	isDeviceTest := e.Path == deviceTest && !e.Answered
	switch {
	case !f.classify(e) || isDeviceTest:
		to.kind = uninteresting
		return e.Time, line.Hole != logscan.NoHole
	case e.Answered:
		to.kind = answer
		e.readData()
	default: // the data are not parsed here, because the answer's line has them too: see giveUnanswered
		to.kind = request
		to.text = line.Text
	}
	return e.Time, true
}

// quickTime returns the time of a line without parsing the line. Audit devices write the time near the end or at the
// beginning. quickTime returns zero if it is not there.
func quickTime(line []byte) time.Time {
	const near = 128
	if !bytes.Contains(line, []byte(`"type":"re`)) { // "request" or "response"
		return time.Time{}
	}
	begin, end := line[:min(near, len(line))], line[max(0, len(line)-near):]
	for _, part := range [][]byte{end, begin} {
		if _, text, ok := bytes.Cut(part, []byte(`"time":"`)); ok {
			text, _, _ = bytes.Cut(text, []byte{'"'})
			return logscan.Text(text).Time()
		}
	}
	return time.Time{}
}

const zerosProblem = "NUL bytes, as a loss of power leaves them"

// check reads a line into e. It returns what is wrong with the line. damaged says that the audit device wrote the line,
// and it was lost.
func (e *Entry) check(line *logscan.Line) (problem string, damaged bool) {
	switch {
	case line.State == logscan.TooLong:
		return fmt.Sprintf("a line of more than %d MiB was not read", logscan.MaxLine>>20), true
	case line.State == logscan.Zeros:
		return zerosProblem, false
	case line.Loss != "":
		return line.Loss, true
	case line.Text == nil:
		return "no JSON", false
	}
	isJSON, ofDevice := e.read(line.Text)
	switch {
	case isJSON && ofDevice:
		return "", false
	case isJSON:
		return "JSON, but no line of Vault's audit log", false
	case !bytes.HasPrefix(line.Text, []byte(`{"`)):
		return "no JSON", false
	}
	return "the line is torn: it is no whole JSON", line.State != logscan.Unended
}
