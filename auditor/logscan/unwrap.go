package logscan

import (
	"bytes"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// An unwrapper strips the framing around records. Framing is added by container runtimes,
// log shippers, log stores, syslog, terminals and Vault's "prefix" option. Records are
// preserved byte for byte, because each issuance record contains the hash of the previous
// one.
type unwrapper struct {
	isRecord func(object []byte) bool
	// fragments holds the incomplete line, if any, of each output stream.
	fragments map[string][]byte
	buffered  int // total size of fragments and their keys
}

// content is the result of unwrapping a line.
type content struct {
	records [][]byte // the last record may be truncated
	// rest is set only for a line without a record. It holds any other JSON in the line.
	rest []byte
	// isFragment is set if the line is part of a longer line and more fragments follow.
	isFragment bool
	// overLimit is set if loss names a limit. The origin is then unknown.
	overLimit bool
	loss      string
	origin    string
}

func skipped(loss string) content { return content{overLimit: true, loss: loss} }

// read unwraps line. The returned records may share memory with line.
func (u *unwrapper) read(line []byte) content {
	line = bytes.TrimPrefix(line, []byte("\ufeff"))
	if u.isPlain(line) {
		return content{records: [][]byte{trimObject(line)}}
	}

	if stream, text, isFragment, ok := u.cutLine(line); ok {
		if line, ok = u.join(stream, text, isFragment); !ok {
			return skipped(lossTooLong)
		}
		if isFragment {
			return content{isFragment: true}
		}
		if u.isPlain(line) {
			return content{records: [][]byte{trimObject(line)}}
		}
	}

	s := search{isRecord: u.isRecord, budget: new(budget(minBudget))}
	s.budget.allow(len(line))
	s.parseSyslogTag(line)
	s.searchText(line)
	switch {
	case len(s.found) > maxValues:
		return skipped(lossTooWide)
	case *s.budget < 0:
		return skipped(lossTooDeep)
	case len(s.found) > 0:
		return content{records: s.found, origin: s.origin}
	}

	s.readNotice(line)
	return content{rest: trimObject(line), loss: s.loss, origin: s.origin}
}

func (u *unwrapper) isPlain(line []byte) bool {
	return len(line) > 0 && line[0] == '{' && u.isRecord(line)
}

// trimObject returns the part of text from the first { to the last }, or to the end of text
// if the object is truncated. It returns nil if text contains no {.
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

// join appends fragment to the stream's earlier fragments and returns the result. If more
// fragments follow (isFragment is true), it also buffers the result. If the streams together
// exceed MaxLine, join drops all their fragments and returns false.
func (u *unwrapper) join(stream string, fragment []byte, isFragment bool) (text []byte, ok bool) {
	earlier, continues := u.fragments[stream]
	if !continues && !isFragment {
		return fragment, true // not fragmented
	}

	if !continues {
		// Plain text whose newlines a shipper has removed would otherwise add up to an oversized line.
		if isPlainText(fragment) {
			return nil, true
		}
		u.buffered += len(stream)
	}
	if u.buffered += len(fragment); u.buffered > MaxLine {
		u.fragments, u.buffered = nil, 0
		return nil, false
	}

	text = append(earlier, fragment...) // copy, because the fragment's buffer is reused
	if !isFragment {
		delete(u.fragments, stream)
		u.buffered -= len(stream) + len(text)
		return text, true
	}

	if u.fragments == nil {
		u.fragments = map[string][]byte{}
	}
	u.fragments[stream] = text
	return text, true
}

// isPlainText reports whether no record can begin in a fragment, whatever follows it.
func isPlainText(fragment []byte) bool {
	return indexCandidate(fragment) < 0 && !bytes.HasSuffix(bytes.TrimRight(fragment, whitespace+`\`), []byte{'{'})
}

// cutLine parses a line written by a container runtime or log shipper that splits long
// lines into fragments. It returns the name of the output stream and the payload. For a
// line in any other format, ok is false.
func (u *unwrapper) cutLine(line []byte) (stream string, text []byte, isFragment, ok bool) {
	switch {
	case len(line) == 0:
	case line[0] == '{':
		maybeFragment := len(u.fragments) > 0 || slices.ContainsFunc(fragmentMarkers, func(mark []byte) bool { return bytes.Contains(line, mark) })
		if !maybeFragment {
			break
		}

		var w envelope
		Decode(line, &w)
		stream, text = w.stream(), w.text()
		rejoined := w.isTaggedPartial() && u.fragments[stream] == nil && endsInObject(text)
		isFragment = !rejoined && w.isFragment(text)
		isDocker := bytes.HasPrefix(line, fragmentMarkers[0])
		ok = stream != "" && text != nil && (isDocker || isFragment || u.fragments[stream] != nil)
		return stream, text, isFragment, ok
	case line[0] >= '0' && line[0] <= '9':
		// containerd and CRI-O write a timestamp, the stream, and F (full) or P (partial):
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

// fragmentMarkers allows a quick test for JSON-wrapped fragments. Every such fragment
// contains at least one of these strings.
var fragmentMarkers = [][]byte{[]byte(`{"log":"`), []byte(`"line-max"`), []byte(`artial_`), []byte(`_PARTIAL_`), []byte(`"P"`)}

// envelope is the JSON envelope of a line or fragment.
type envelope struct {
	Log     Text `json:"log"`     // Docker, Fluent Bit
	Message Text `json:"message"` // Fluent Bit, Vector
	Journal Text `json:"MESSAGE"` // journald

	Stream Text `json:"stream"` // Docker, Fluent Bit
	Tag    Text `json:"logtag"` // P (partial) or F (full); Fluent Bit copies it from containerd
	AltTag Text `json:"_p"`     // same as Tag

	// journald sets these fields when it splits a long line from standard output. See
	// https://www.freedesktop.org/software/systemd/man/latest/systemd.journal-fields.html
	Break         Text `json:"_LINE_BREAK"`
	JournalStream Text `json:"_STREAM_ID"`

	// These fields identify the container when several containers share a file.
	Container  Raw `json:"container_id"`
	Kubernetes Raw `json:"kubernetes"`

	// These fields are set by Docker's logging drivers for Fluentd and journald.
	FluentdID   Text `json:"partial_id"`
	FluentdLast Text `json:"partial_last"`
	JournalID   Text `json:"CONTAINER_PARTIAL_ID"`
	JournalLast Text `json:"CONTAINER_PARTIAL_LAST"`
}

func (w *envelope) text() []byte {
	for _, text := range []Text{w.Log, w.Message, w.Journal} {
		if text != nil {
			return slices.Clip(text)
		}
	}
	return nil
}

// stream returns an identifier for the fragment's output stream, or "" if the envelope does
// not name a stream.
func (w *envelope) stream() string {
	for _, id := range []Text{w.FluentdID, w.JournalID, w.JournalStream, w.Stream} {
		if id != nil {
			return string(id) + string(w.Container) + string(w.Kubernetes)
		}
	}
	return ""
}

// isTaggedPartial reports whether the container runtime marked the text as a fragment.
// Fluent Bit keeps that tag even after it has rejoined the fragments.
func (w *envelope) isTaggedPartial() bool { return string(w.Tag) == "P" || string(w.AltTag) == "P" }

// endsInObject reports whether text is a complete JSON object after an optional prefix.
func endsInObject(text []byte) bool {
	from := bytes.IndexByte(text, '{')
	return from >= 0 && jsontext.Value(text[from:]).IsValid()
}

func (w *envelope) isFragment(text []byte) bool {
	if string(w.FluentdLast) == "false" || string(w.JournalLast) == "false" || string(w.Break) == "line-max" || w.isTaggedPartial() {
		return true
	}
	// Docker keeps the trailing newline of a complete line, so a payload without a newline
	// is a fragment. The exception is a payload that is valid JSON, because Fluent Bit
	// strips the newline from complete lines.
	fromDocker := w.Log != nil && w.Stream != nil && w.Tag == nil && w.AltTag == nil
	return fromDocker && !bytes.HasSuffix(text, newline) && !jsontext.Value(text).IsValid()
}
