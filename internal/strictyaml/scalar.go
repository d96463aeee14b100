package strictyaml

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"
)

// StringItem is a text in a list, with its place.
type StringItem struct {
	Value string
	At    Position
}

// String returns the text of a key; def if there is none.
func (m *Map) String(key, def string) string {
	value, ok := m.value(key)
	if !ok {
		return def
	}
	s, ok := m.doc.text(m.At(key), value)
	if !ok {
		return def
	}
	return s
}

// Required returns the text of a key. It is a violation if the key is missing or the text is empty.
// The remedy has the example.
func (m *Map) Required(key, example string) string {
	isRight := m.doc.Checkpoint()
	s := m.String(key, "")
	if s == "" && isRight() {
		m.Reject(key, "is missing", "write `"+key+": "+example+"`")
	}
	return s
}

// Choice returns the text of a key, which must be one of the options; the first option if the file does
// not have the key.
func (m *Map) Choice(key string, options ...string) string {
	s := m.String(key, options[0])
	if !slices.Contains(options, s) {
		m.Reject(key, Quote(s)+" is not possible here", suggest(s, options))
		return options[0]
	}
	return s
}

// Strings returns the texts in the list of a key.
func (m *Map) Strings(key string) []StringItem {
	var texts []StringItem
	for _, e := range m.list(key) {
		if s, ok := m.doc.text(e.at, e.node); ok {
			texts = append(texts, StringItem{Value: s, At: e.at})
		}
	}
	return texts
}

// text refuses numbers and truth values instead of converting them: `id: 010` might be converted to 8.
// Messages never repeat the value, because it may be a secret in the wrong place.
func (d *Document) text(at Position, n ast.Node) (string, bool) {
	switch node := n.(type) {
	case *ast.StringNode:
		return node.Value, true
	case *ast.LiteralNode:
		return node.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode:
		d.Reject(at, "has "+kind(n)+" where a text is needed", "put it in quotes")
	case *ast.MappingNode:
		// In a list within braces, the parser takes host:6379 as a mapping, unless it is in quotes.
		if first := firstToken(n); first != nil && CheckQuotes(first.Value) != "" {
			d.Reject(at, CheckQuotes(first.Value), "write straight quotes, as in \"text\"")
			return "", false
		}
		d.Reject(at, "has a mapping where a text is needed", "write a text, in quotes if it has a colon")
	default:
		d.Reject(at, "has "+kind(n)+" where a text is needed", "write a text, or remove the key")
	}
	return "", false
}

// Bool returns the truth value of a key; false if the file does not have the key.
func (m *Map) Bool(key string) bool {
	value, ok := m.value(key)
	if !ok {
		return false
	}
	node, ok := value.(*ast.BoolNode)
	if !ok {
		m.Reject(key, "has "+kind(value)+" where true or false is needed", "write true or false, without quotes")
		return false
	}
	return node.Value
}

// IntRange says which values an Int may have. Default is the result if the file does not have the key.
type IntRange struct{ Default, Min, Max int }

// Int returns the whole number of a key.
func (m *Map) Int(key string, r IntRange) int {
	value, ok := m.value(key)
	if !ok {
		return r.Default
	}
	remedy := fmt.Sprintf("write a number from %d to %d", r.Min, r.Max)
	node, ok := value.(*ast.IntegerNode)
	if !ok {
		m.Reject(key, "has "+kind(value)+" where a whole number is needed", remedy+", without quotes")
		return r.Default
	}
	// The text in the file counts, and not the parsed value: some YAML parsers read 010 as eight,
	// others as ten.
	text := node.GetToken().Value
	n, err := strconv.Atoi(text)
	if err != nil || strconv.Itoa(n) != text {
		m.Reject(key, Quote(text)+" is not a plain decimal number", remedy)
		return r.Default
	}
	if n < r.Min || n > r.Max {
		m.Reject(key, fmt.Sprintf("%d is out of range", n), remedy)
	}
	return n
}

// DurationRange says which values a Duration may have. Default is the result if the file does not have
// the key. If Max is 0, there is no upper limit.
type DurationRange struct{ Default, Min, Max time.Duration }

// Duration returns the duration of a key, which the file has in Go's form, such as 1h30m. A number
// without a unit is a violation.
func (m *Map) Duration(key string, r DurationRange) time.Duration {
	value, ok := m.value(key)
	if !ok {
		return r.Default
	}
	if node, ok := value.(*ast.IntegerNode); ok {
		number := node.GetToken().Value
		m.Reject(key, number+" has no unit", "write "+number+"s if seconds are meant (units: ms, s, m, h)")
		return r.Default
	}
	s, ok := m.doc.text(m.At(key), value)
	if !ok {
		return r.Default
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		m.Reject(key, Quote(s)+" is not a duration", "write a number and a unit, such as 30s, 5m or 24h"+dayHint(s))
		return r.Default
	}
	if d < r.Min || (r.Max > 0 && d > r.Max) {
		allowed := "at least " + FormatDuration(r.Min)
		if r.Max > 0 {
			allowed = "a duration from " + FormatDuration(r.Min) + " to " + FormatDuration(r.Max)
		}
		m.Reject(key, FormatDuration(d)+" is out of range", "write "+allowed)
	}
	return d
}

// dayHint returns a number of days in hours, such as " (90d is 2160h)", because Go has no unit for
// days; "" for other texts.
func dayHint(s string) string {
	days, err := strconv.Atoi(strings.TrimSuffix(s, "d"))
	if err != nil || !strings.HasSuffix(s, "d") || days < 0 || days > 100000 {
		return ""
	}
	return fmt.Sprintf(" (%s is %dh)", s, days*24)
}

// Time returns the time of a key; zero if the file does not have the key. The file may have it in any form of
// YAML's timestamps that includes a time of day and a zone.
func (m *Map) Time(key string) time.Time {
	s := m.String(key, "")
	if s == "" {
		return time.Time{}
	}
	t, err := parseTime(s)
	if err != nil {
		m.Reject(key, Quote(s)+" is not a time with its zone", "write it as in RFC 3339: 2026-01-31T15:04:05Z")
		return time.Time{}
	}
	return t
}

// timestamp matches a timestamp of YAML (https://yaml.org/type/timestamp.html) with a zone: the date, the time of
// day, and the sign, the hours and the minutes of the zone. RFC 3339 is one of its forms. Ruby and others write the
// zone without a colon.
var timestamp = regexp.MustCompile(`^(\d{4}-\d\d?-\d\d?)(?:[Tt]|[ \t]+)(\d\d?:\d\d:\d\d(?:\.\d+)?)[ \t]*(?:[Zz]|([-+])(\d\d?):?(\d\d)?)$`)

func parseTime(text string) (time.Time, error) {
	parts := timestamp.FindStringSubmatch(text)
	if parts == nil {
		return time.Time{}, errors.New("not a timestamp with a zone")
	}
	date, clock, sign := parts[1], parts[2], cmp.Or(parts[3], "+")
	hours, _ := strconv.Atoi(parts[4]) // 0 for the zone Z
	minutes, _ := strconv.Atoi(parts[5])
	t, err := time.Parse("2006-1-2 15:04:05 -07:00", fmt.Sprintf("%s %s %s%02d:%02d", date, clock, sign, hours, minutes))
	return t.UTC(), err
}

// FormatDuration returns a duration as people write it: 24h, not 24h0m0s.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
