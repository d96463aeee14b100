package strictyaml

import (
	"bytes"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/token"
)

// Some files within [MaxSize] would cost the parser gigabytes or hours. These limits reject
// them before parsing. Realistic files stay below all of them.
const (
	// maxValues bounds memory, at up to 512 bytes per value. A MaxSize file of typical
	// clients has at most 500,000 values.
	maxValues = 650_000
	// maxRepeated bounds the bytes that the lexer rescans or copies.
	maxRepeated = 2_000_000_000
	// maxNesting bounds the parser's recursion.
	maxNesting = 64
	// maxKeys bounds the keys per mapping and the documents per file. Parsing time is quadratic
	// in both.
	maxKeys = 1000
	// maxMissing bounds the keys and list items that have no value. For each one, the parser
	// shifts all later tokens.
	maxMissing = 10_000
	// maxPaths bounds the total length of the paths, such as $.clients[7].id, that the
	// parser stores for every value. One long key above many values would exhaust memory.
	maxPaths = 100_000_000
)

// textLimits estimates the lexer's cost line by line.
type textLimits struct {
	values     int
	repeated   int
	emptyLines int // consecutive
	blockBytes int // bytes since the first | or >, which may start a block scalar
}

// add accounts for line and returns a problem if a limit is exceeded.
func (l *textLimits) add(line []byte) (problem, remedy string) {
	l.values += valuesIn(line)
	if l.values > maxValues {
		return "too many values for a configuration file", "check the file path"
	}
	// The lexer may rescan the rest of the line for each tab or <.
	l.repeated += (bytes.Count(line, []byte("\t")) + bytes.Count(line, []byte("<"))) * len(line)
	if l.repeated > maxRepeated {
		return "too many tabs or < in long lines", "check the file path"
	}
	// The lexer copies a block scalar once for each trailing empty line.
	if l.blockBytes > 0 || bytes.ContainsAny(line, "|>") {
		l.blockBytes += len(line)
	}
	l.emptyLines++
	if len(bytes.TrimSpace(line)) > 0 {
		l.emptyLines = 0
	}
	if l.emptyLines*l.blockBytes > maxRepeated {
		return "too many consecutive empty lines", "remove them"
	}
	return "", ""
}

// valuesIn counts the bytes in a line that may start a value. These are the first non-space
// byte and each one that follows a YAML indicator (YAML 1.2.2 section 5.3), even if that byte
// is itself an indicator.
func valuesIn(line []byte) (n int) {
	startsValue := true
	for i, b := range line {
		if isSpace(b) {
			continue
		}
		if startsValue {
			n++
		}
		beforeSpace := i+1 == len(line) || isSpace(line[i+1])
		startsValue = strings.IndexByte("[]{},&*!|>%@`", b) >= 0 || beforeSpace && strings.IndexByte("-?:", b) >= 0
	}
	return n
}

func isSpace(b byte) bool { return b == ' ' || b == '\t' || b == '\r' || b == '\n' }

// checkShape returns an error if the file's structure exceeds a limit.
func checkShape(tokens token.Tokens) error {
	s := shape{levels: []level{{}}}
	for _, t := range tokens {
		if t.Type == token.CommentType {
			continue
		}
		if problem := s.add(t); problem != "" {
			return &yaml.SyntaxError{Message: problem, Token: t}
		}
	}
	return nil
}

// A shape tracks the structure of a token stream.
type shape struct {
	levels  []level // the file, then each open mapping or list
	prev    *token.Token
	missing int
	paths   int
}

// A level is an open mapping or list. A list in the same column as its key shares the level
// of that key's mapping.
type level struct {
	column  int        // of its keys or dashes; zero in flow style and for the file
	bracket token.Type // the opening bracket; zero in block style
	keys    int
	path    int // path length
	key     int // length of the current key; zero until its colon
}

func (s *shape) top() *level { return &s.levels[len(s.levels)-1] }

// add accounts for t and returns a problem if a limit is exceeded.
func (s *shape) add(t *token.Token) (problem string) {
	if s.prev != nil && s.lacksValue(t) {
		s.missing++
	}
	switch t.Type { //nolint:exhaustive // other tokens do not affect the structure
	case token.MappingStartType, token.SequenceStartType:
		s.open(level{bracket: t.Type})
	case token.MappingEndType, token.SequenceEndType:
		if s.top().bracket != 0 {
			s.levels = s.levels[:len(s.levels)-1]
		}
	case token.CollectEntryType: // a comma
		if s.top().bracket == token.MappingStartType {
			s.top().keys++
		}
		s.top().key = 0
	case token.SequenceEntryType: // a dash
		s.enter(t.Position.Column)
	case token.MappingValueType: // a colon
		key := t
		if t.Prev != nil {
			key = t.Prev
		}
		s.enter(key.Position.Column)
		if s.top().bracket == 0 {
			s.top().keys++
		}
		s.top().key = 1 + len(key.Value)
	case token.DocumentHeaderType, token.DocumentEndType:
		s.levels[0].keys++
	}
	s.paths += s.top().path + s.top().key
	s.prev = t
	switch {
	case len(s.levels) > 1+maxNesting:
		return "nested too deeply"
	case s.top().keys > maxKeys, s.levels[0].keys > maxKeys:
		return "too many keys in one mapping"
	case s.missing > maxMissing:
		return "too many keys or items without a value"
	case s.paths > maxPaths:
		return "keys are too long for the number of values under them"
	}
	return ""
}

// open pushes a nested level.
func (s *shape) open(l level) {
	l.path = s.top().path + s.top().key
	s.levels = append(s.levels, l)
}

// enter closes or opens block levels until the innermost level is at the given column. It does
// nothing in flow style, where columns do not matter.
func (s *shape) enter(column int) {
	if s.top().bracket != 0 {
		return
	}
	for s.top().column > column {
		s.levels = s.levels[:len(s.levels)-1]
	}
	if s.top().column < column {
		s.open(level{column: column})
	}
}

// lacksValue reports whether the key or list item that precedes the given token has no value.
func (s *shape) lacksValue(next *token.Token) bool {
	last := s.top()
	afterColon := s.prev.Type == token.MappingValueType
	afterDash := s.prev.Type == token.SequenceEntryType
	if last.bracket != 0 {
		atEnd := next.Type == token.CollectEntryType || next.Type == token.MappingEndType || next.Type == token.SequenceEndType
		afterKey := s.prev.Type != token.MappingStartType && s.prev.Type != token.CollectEntryType
		bareKey := last.bracket == token.MappingStartType && last.key == 0 && afterKey
		return atEnd && (afterColon || bareKey)
	}
	column := next.Position.Column
	listUnderKey := afterColon && next.Type == token.SequenceEntryType && column == last.column
	return (afterColon || afterDash) && column <= last.column && !listUnderKey
}
