package logscan

import (
	"bytes"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// unwrapper finds the records in the lines of a file. A container runtime, a log shipper, a log store, syslog, a terminal
// or the option "prefix" of Vault's audit device may have put text or JSON around them. A record's text must stay the
// same byte for byte, because the next record holds its hash.
type unwrapper struct {
	isRecord func(object []byte) bool
	// parts are the beginnings of lines whose last part was not read yet, by the program's output stream.
	parts map[string][]byte
}

// content is what a line has of a program's line.
type content struct {
	records [][]byte // the last one may be cut off
	// rest is the JSON in a line without a record; nil if there is none.
	rest []byte
	// isPart says that the rest of a program's line comes in a later line.
	isPart bool
	loss   string
	origin string
}

// read returns the content of a line. The records may be slices of the line.
func (u *unwrapper) read(line []byte) content {
	line = bytes.TrimPrefix(line, []byte("\ufeff"))
	if u.isPlain(line) {
		return content{records: [][]byte{trimObject(line)}}
	}
	if stream, text, isPart, ok := u.cutLine(line); ok {
		line = u.join(stream, text, isPart)
		if isPart {
			return content{isPart: true}
		}
		if u.isPlain(line) {
			return content{records: [][]byte{trimObject(line)}}
		}
	}
	s := search{isRecord: u.isRecord}
	s.noteProgram(line)
	s.text(line, 0)
	if len(s.found) > 0 {
		return content{records: s.found, origin: s.origin}
	}
	s.readNotice(line)
	return content{rest: trimObject(line), loss: s.loss, origin: s.origin}
}

func (u *unwrapper) isPlain(line []byte) bool {
	return len(line) > 0 && line[0] == '{' && u.isRecord(line)
}

// trimObject returns a text from its first { to its last }; nil if it has no {. A text without a } was cut off, and goes
// to its end.
func trimObject(text []byte) []byte {
	from := bytes.IndexByte(text, '{')
	if from < 0 {
		return nil
	}
	to := bytes.LastIndexByte(text, '}') + 1
	if to <= from {
		to = len(text)
	}
	return text[from:to:to]
}

// join returns a part of a line with the parts before it, and remembers them if more follow.
func (u *unwrapper) join(stream string, part []byte, isPart bool) []byte {
	before := u.parts[stream]
	if before == nil && !isPart {
		return part // the whole line
	}
	if len(before)+len(part) > MaxLine {
		before = nil // the record counts as cut off
	}
	text := append(before, part...) // a copy, because the memory of part is used again
	if !isPart {
		delete(u.parts, stream)
		return text
	}
	if u.parts == nil {
		u.parts = map[string][]byte{}
	}
	u.parts[stream] = text
	return text
}

// cutLine returns the text and the output stream of a program's line that was, or may have been, cut into parts. ok is
// false for all other lines.
func (u *unwrapper) cutLine(line []byte) (stream string, text []byte, isPart, ok bool) {
	switch {
	case len(line) == 0:
	case line[0] == '{':
		mayBeCut := len(u.parts) > 0 || slices.ContainsFunc(marksOfParts, func(mark []byte) bool { return bytes.Contains(line, mark) })
		if !mayBeCut {
			break
		}
		var w wrapped
		Decode(line, &w)
		stream, text = w.stream(), w.text()
		isPart = w.isPart(text)
		isDocker := bytes.HasPrefix(line, marksOfParts[0])
		ok = stream != "" && text != nil && (isDocker || isPart || u.parts[stream] != nil)
		return stream, text, isPart, ok
	case line[0] >= '0' && line[0] <= '9':
		// containerd and CRI-O write a time, the stream, and F for a full line or P for a part:
		// 2026-11-27T12:00:00.000000000Z stdout F ...
		fields := bytes.SplitN(line, []byte{' '}, 4)
		if len(fields) < 4 {
			break
		}
		output, tag := string(fields[1]), fields[2]
		isOutput := output == "stdout" || output == "stderr"
		if isOutput && bytes.IndexAny(tag, "FP") == 0 {
			return output, fields[3], tag[0] == 'P', true
		}
	}
	return "", nil, false, false
}

// marksOfParts are texts of which each JSON object with a part of a line has one.
var marksOfParts = [][]byte{[]byte(`{"log":"`), []byte(`"line-max"`), []byte(`artial_`), []byte(`_PARTIAL_`), []byte(`"P"`)}

// wrapped is a JSON object with a part of a program's line.
type wrapped struct {
	Log     Text `json:"log"`     // Docker, Fluent Bit
	Message Text `json:"message"` // Fluent Bit, Vector
	Journal Text `json:"MESSAGE"` // journald

	Stream Text `json:"stream"` // Docker, Fluent Bit
	Tag    Text `json:"logtag"` // P = a part, F = a full line; Fluent Bit, from containerd
	TagToo Text `json:"_p"`     // the same

	// journald cuts what a program writes to its standard output.
	// https://www.freedesktop.org/software/systemd/man/latest/systemd.journal-fields.html
	Break         Text `json:"_LINE_BREAK"`
	JournalStream Text `json:"_STREAM_ID"`

	// The container, if a shipper has the lines of several in one file.
	Container  Raw `json:"container_id"`
	Kubernetes Raw `json:"kubernetes"`

	// Docker's drivers for Fluentd and journald.
	FluentdID   Text `json:"partial_id"`
	FluentdLast Text `json:"partial_last"`
	JournalID   Text `json:"CONTAINER_PARTIAL_ID"`
	JournalLast Text `json:"CONTAINER_PARTIAL_LAST"`
}

func (w *wrapped) text() []byte {
	for _, text := range []Text{w.Log, w.Message, w.Journal} {
		if text != nil {
			return slices.Clip(text)
		}
	}
	return nil
}

// stream returns a name for the output stream of which the text is a part; "" if the object names none.
func (w *wrapped) stream() string {
	for _, id := range []Text{w.FluentdID, w.JournalID, w.JournalStream, w.Stream} {
		if id != nil {
			return string(id) + string(w.Container) + string(w.Kubernetes)
		}
	}
	return ""
}

func (w *wrapped) isPart(text []byte) bool {
	if string(w.FluentdLast) == "false" || string(w.JournalLast) == "false" || string(w.Break) == "line-max" || string(w.Tag) == "P" || string(w.TagToo) == "P" {
		return true
	}
	// Docker's files keep the newline of a program's line, so a text without a newline is a part. But
	// Fluent Bit drops the newline, and then the text is a whole record.
	fromDocker := w.Log != nil && w.Stream != nil && w.Tag == nil && w.TagToo == nil
	return fromDocker && !bytes.HasSuffix(text, newline) && !jsontext.Value(text).IsValid()
}
