package strictyaml

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A syntaxError is a reason to reject a whole file.
type syntaxError struct {
	line            int
	problem, remedy string
	invalid         bool // the text breaks YAML's grammar, and not a limit or rule of Signet's
}

func invalidYAML(line int, problem, remedy string) *syntaxError {
	return &syntaxError{line: line, problem: "invalid YAML: " + problem, remedy: remedy, invalid: true}
}

const syntaxRemedy = "quote a value that contains punctuation, put a space before # and after : or -, and " +
	"check this line and the one above for inconsistent indentation, tabs, non-ASCII anchors, deep nesting, and unclosed brackets or quotes"

// parse returns the top-level value of data, or nil if there is none. It recovers from panics in
// the library, because a bad file must not crash a running service.
func parse(data []byte) (root *node, failure *syntaxError) {
	defer func() {
		if recover() != nil {
			root, failure = nil, describeError(nil, "")
		}
	}()

	text, failure := limitLookahead(prepare(data))
	if failure != nil {
		return nil, failure
	}
	loader, err := yaml.NewLoader(strings.NewReader(text), yaml.WithPlugin(depthLimit{}, anyAlias{}))
	if err != nil {
		return nil, describeError(err, text)
	}

	for {
		var document yaml.Node
		if err := loader.Load(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, describeError(err, text)
		}

		b := builder{anchors: map[string]anchor{}}
		body, _ := b.build(document.Content[0])
		switch {
		case b.err != nil:
			return nil, b.err
		case body.kind == omittedKind: // such as after a final ---
		case root != nil:
			return nil, &syntaxError{line: body.line, problem: "the file contains more than one YAML document", remedy: "use a single document, without --- separators"}
		default:
			root = &body
		}
	}

	return root, nil
}

// prepare returns a text with the same values on the same lines as data, in the form that the
// library reads best.
func prepare(data []byte) string {
	// A file that was converted twice ends its lines in \r\r\n, which would count as two.
	if bytes.Contains(data, []byte("\r\r\n")) { // ReplaceAll always copies
		data = bytes.ReplaceAll(data, []byte("\r\r\n"), []byte("\n"))
	}

	text := acceptVersion(string(data))
	first := nextToken(text, 0)
	body := first
	if strings.HasPrefix(text[first:], "---") && first == lineStart(text, first) && skipSpace(text, first+3) > first+3 {
		body = nextToken(text, first+3)
	}
	if !strings.HasPrefix(text[body:], "{") {
		return text
	}

	// A document marker on the line of a JSON file's first brace avoids a lookahead; see lookahead.go.
	head := text[:body]
	switch line := lineStart(text, body); {
	case first == body:
		head = text[:line] + "--- " + text[line:body]
	case first < line: // the marker is on an earlier line, and becomes a comment
		head = text[:first] + "#" + text[first:line] + "--- " + text[line:body]
	}
	return head + string(joinSurrogates(data[body:]))
}

var version12 = regexp.MustCompile(`^(%YAML[ \t]+1\.)2\b`)

// acceptVersion rewrites the directive %YAML 1.2, because the library accepts only 1.1. The
// version changes no value, since [plainKind] decides on types.
func acceptVersion(text string) string {
	for at := nextToken(text, 0); strings.HasPrefix(text[at:], "%"); at = nextToken(text, lineEnd(text, at)) {
		if version12.MatchString(text[at:]) {
			return text[:at] + version12.ReplaceAllString(text[at:], "${1}1")
		}
	}
	return text
}

func lineStart(text string, at int) int { return strings.LastIndexAny(text[:at], "\r\n") + 1 }

// describeError describes an error that the library returned for text.
func describeError(err error, text string) *syntaxError {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return invalidYAML(0, "the parser failed", syntaxRemedy)
	}

	// The parser notices a missing colon only at the next key, and it may notice an unclosed
	// bracket or quote only at the end of the file.
	line, start := e.Mark.Line, e.ContextMark.Line
	lastLine := strings.Count(strings.TrimRight(text, space), "\n") + 1
	if start > 0 && (line > lastLine || strings.HasSuffix(e.ContextMsg, "simple key")) {
		line = start
	}

	problem := e.Message
	if strings.HasSuffix(e.ContextMsg, "an alias") {
		return invalidYAML(line, "found a * that does not start an alias", "quote a string that starts with *")
	}
	if strings.Contains(e.Message, "invalid Unicode character escape") { // such as a surrogate pair outside JSON
		return invalidYAML(line, problem, "write the character itself instead of its escape")
	}
	if start > 0 && start < line && !strings.Contains(e.ContextMsg, "block") {
		problem += fmt.Sprintf(" %s that starts on line %d", e.ContextMsg, start)
	}
	return invalidYAML(min(line, lastLine), problem, syntaxRemedy)
}

// surrogatePair also matches an escaped backslash, which must not be taken for the start of a pair.
var surrogatePair = regexp.MustCompile(`\\\\|\\u(?i:d[89ab]..)\\u(?i:d[c-f]..)`)

// joinSurrogates rewrites the escapes in which JSON writers such as Python's put a character beyond
// U+FFFF (RFC 8259 section 7), because the library rejects them.
func joinSurrogates(data []byte) []byte {
	if !bytes.Contains(data, []byte(`\u`)) || !json.Valid(data) {
		return data
	}
	return surrogatePair.ReplaceAllFunc(data, func(escape []byte) []byte {
		var text string
		_ = json.Unmarshal(fmt.Appendf(nil, `"%s"`, escape), &text) // data is valid
		return fmt.Appendf(nil, `\U%08X`, []rune(text)[0])
	})
}

// anyAlias is a [yaml.AliasDataPlugin] that leaves aliases to the [builder]. The library would
// reject the whole file for an undefined one, such as a pattern that lacks its quotes.
type anyAlias struct{}

func (a anyAlias) NewAliasDataContext(yaml.AliasDataServices) (yaml.AliasDataContext, error) {
	return a, nil
}

func (anyAlias) BeginDocument() error                  { return nil }
func (anyAlias) DefineAnchor(string, *yaml.Node) error { return nil }
func (anyAlias) EndDocument() error                    { return nil }

func (anyAlias) ResolveAlias(string) (*yaml.Node, bool, error) {
	return &yaml.Node{Kind: yaml.ScalarNode}, true, nil
}
