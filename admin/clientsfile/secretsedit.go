package clientsfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"signet/clients"
	"signet/internal/strictyaml"
)

// AddSecret appends a hash to a client's secrets in the given file text. It returns the
// edited text and the number of secrets that the client had before the edit.
func AddSecret(path, text, id, hash string) (edited string, oldCount int, err error) {
	s, err := findSecrets(path, text, id)
	if err != nil {
		return "", 0, err
	}
	oldCount = len(s.hashes)
	if oldCount >= clients.MaxSecrets {
		return "", 0, fmt.Errorf("client %s already has the maximum of %d secrets; remove the old ones first", id, oldCount)
	}
	switch {
	case oldCount > 0:
		edited, err = s.addAfterLast(hash)
	case s.hasKey:
		edited, err = s.addToEmptyList(hash)
	default:
		edited, err = s.addKey(hash)
	}
	if err != nil {
		return "", 0, err
	}
	return edited, oldCount, s.checkEdit(path, edited, append(s.hashValues(), hash))
}

// DropOldSecrets removes all but the last of a client's secret hashes from the given file
// text, preserving any comments on their lines. It returns the edited text and all of the
// hashes that the client had before the edit.
func DropOldSecrets(path, text, id string) (edited string, oldHashes []string, err error) {
	s, err := findSecrets(path, text, id)
	if err != nil {
		return "", nil, err
	}
	if len(s.hashes) == 0 {
		return "", nil, fmt.Errorf("client %s has no secret", id)
	}
	oldHashes = s.hashValues()
	last := len(oldHashes) - 1
	edited = text
	for _, hash := range slices.Backward(s.hashes[:last]) { // iterate backward, so that earlier offsets stay valid
		span, err := findScalar(edited, hash)
		if err != nil {
			return "", nil, err
		}
		edited = span.remove(edited)
	}
	return edited, oldHashes, s.checkEdit(path, edited, oldHashes[last:])
}

// clientSecrets records where one client's secrets are located in a file. The file's other
// entries do not need to be valid.
type clientSecrets struct {
	text, id string
	document *clients.Document
	idLine   int
	hasKey   bool // whether the entry has a secrets key; if so, it is on keyLine
	keyLine  int
	hashes   []strictyaml.StringItem
}

func findSecrets(path, text, id string) (*clientSecrets, error) {
	document := clients.ParseDocument(path, text)
	if _, valid := document.Secrets(id); !valid && len(document.Violations) > 0 {
		return nil, strictyaml.NewError(path, document.Violations)
	}
	root := strictyaml.Parse([]byte(text)).Root()
	for m := range root.EachMap("clients") {
		if m.String("id", "") == id {
			return &clientSecrets{
				text: text, id: id, document: document, idLine: m.At("id").Line,
				hasKey: m.Has("secrets"), keyLine: m.At("secrets").Line, hashes: m.Strings("secrets"),
			}, nil
		}
	}
	if other, err := FindDuplicate(path, id); err == nil && other != "" {
		return nil, fmt.Errorf("client %s is not in this file; it is defined in %s", strictyaml.Quote(id), other)
	}
	return nil, fmt.Errorf("client %s is not in this file", strictyaml.Quote(id))
}

func (s *clientSecrets) hashValues() []string {
	var values []string
	for _, hash := range s.hashes {
		values = append(values, hash.Value)
	}
	return values
}

var errLayout = errors.New("cannot safely edit the secrets because of how they are formatted; write them as `secrets: [\"sha256:...\"]` (or `secrets: []` if there are none) on a separate line, then try again")

func (s *clientSecrets) addAfterLast(hash string) (string, error) {
	last := s.hashes[len(s.hashes)-1]
	span, err := findScalar(s.text, last)
	if err != nil {
		return "", err
	}
	scalar := strings.Replace(s.text[span.start:span.end], last.Value, hash, 1) // reuse the quoting style of the last hash
	newLine := lineEnding(s.text) + s.text[span.lineStart:span.start] + scalar
	if span.isBlockItem(s.text) {
		return insert(s.text, span.lineEnd, newLine), nil
	}
	if !span.isAlone(s.text) {
		return insert(s.text, span.end, ", "+scalar), nil
	}
	if strings.HasPrefix(s.text[span.end:], ",") {
		return insert(s.text, span.lineEnd, newLine+","), nil
	}
	return insert(insert(s.text, span.lineEnd, newLine), span.end, ","), nil
}

var emptySecrets = regexp.MustCompile(`secrets["']?[ \t]*:[ \t]*\[[ \t]*\]`)

func (s *clientSecrets) addToEmptyList(hash string) (string, error) {
	start, end := lineAt(s.text, s.keyLine)
	found := emptySecrets.FindAllStringIndex(s.text[start:end], -1)
	if len(found) != 1 {
		return "", errLayout
	}
	bracket := start + found[0][1] - 1
	return insert(s.text, bracket, `"`+hash+`"`), nil
}

func (s *clientSecrets) addKey(hash string) (string, error) {
	start, end := lineAt(s.text, s.idLine)
	idSetting := regexp.MustCompile(`["']?\bid["']?[ \t]*:[ \t]*["']?` + regexp.QuoteMeta(s.id) + `(["']|[ \t,}]|$)`)
	found := idSetting.FindStringSubmatchIndex(s.text[start:end])
	if found == nil {
		return "", errLayout
	}
	setting := `secrets: ["` + hash + `"]`
	before := s.text[start : start+found[0]]
	if itemStart.MatchString(before) {
		indentation := strings.Repeat(" ", len(before))
		return insert(s.text, end, lineEnding(s.text)+indentation+setting), nil
	}
	// The entry is a flow mapping. The submatch is the character that follows the ID.
	idEnd := found[2]
	if quote := s.text[start+found[2] : start+found[3]]; quote == `"` || quote == "'" {
		idEnd = found[3]
	}
	return insert(s.text, start+idEnd, ", "+setting), nil
}

// itemStart matches the indentation and optional dash before the first key on a line.
var itemStart = regexp.MustCompile(`^ *(- *)?$`)

// checkEdit parses the edited text. It returns an error unless the client has exactly the
// given hashes and nothing else has changed.
func (s *clientSecrets) checkEdit(path, edited string, hashes []string) error {
	after := clients.ParseDocument(path, edited)
	if got, valid := after.Secrets(s.id); !valid || !slices.Equal(got, hashes) || !after.EqualExceptSecrets(s.document, s.id) {
		return errLayout
	}
	return nil
}

// A scalarSpan holds the file offsets of a YAML scalar (including its quotes) and of the
// line that contains it.
type scalarSpan struct{ lineStart, start, end, lineEnd int }

func findScalar(file string, item strictyaml.StringItem) (scalarSpan, error) {
	lineStart, lineEnd := lineAt(file, item.At.Line)
	before, after, found := strings.Cut(file[lineStart:lineEnd], item.Value)
	if !found {
		return scalarSpan{}, errLayout
	}
	span := scalarSpan{lineStart: lineStart, start: lineStart + len(before), end: lineEnd - len(after), lineEnd: lineEnd}
	for _, quote := range []string{`"`, "'"} {
		if strings.HasSuffix(before, quote) && strings.HasPrefix(after, quote) {
			span.start--
			span.end++
		}
	}
	return span, nil
}

var (
	blockItemPrefix = regexp.MustCompile(`^ *-[ \t]+$`)
	commaOrComment  = regexp.MustCompile(`^,?[ \t]*(#.*)?$`)
	commaAfter      = regexp.MustCompile(`^\s*,[ \t]*`)
	leadingSpaces   = regexp.MustCompile(`^ *`)
)

func (span scalarSpan) isBlockItem(file string) bool {
	return blockItemPrefix.MatchString(file[span.lineStart:span.start])
}

func (span scalarSpan) isAlone(file string) bool {
	return strings.TrimSpace(file[span.lineStart:span.start]) == "" && commaOrComment.MatchString(file[span.end:span.lineEnd])
}

// remove deletes the scalar, which must be a list item other than the last. If the scalar has a
// line to itself, the whole line is deleted except for any comment on it.
func (span scalarSpan) remove(file string) string {
	ownLine := span.isBlockItem(file) || span.isAlone(file) && strings.HasPrefix(file[span.end:], ",")
	if !ownLine {
		after := commaAfter.ReplaceAllString(file[span.end:], "")
		if strings.HasPrefix(after, "#") { // a comment must be preceded by whitespace (YAML 1.2.2 section 6.6)
			after = " " + after
		}
		return file[:span.start] + after
	}
	if comment := strings.IndexByte(file[span.end:span.lineEnd], '#'); comment >= 0 {
		indentation := leadingSpaces.FindString(file[span.lineStart:span.start])
		return file[:span.lineStart] + indentation + file[span.end+comment:]
	}
	_, nextLines, _ := strings.Cut(file[span.lineEnd:], "\n")
	return file[:span.lineStart] + nextLines
}

// lineAt returns the start and end offsets of the line with the given 1-based number.
func lineAt(text string, number int) (start, end int) {
	for range number - 1 {
		start += strings.IndexByte(text[start:], '\n') + 1
	}
	line, _, _ := strings.Cut(text[start:], "\n")
	return start, start + len(strings.TrimSuffix(line, "\r"))
}

func lineEnding(text string) string {
	if strings.Contains(text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}

func insert(text string, offset int, insertion string) string {
	return text[:offset] + insertion + text[offset:]
}
