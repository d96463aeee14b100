package manual

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil/expect"
)

// omitted is the name of a member, or an element, that stands for the others.
const omitted = "..."

var (
	omittedMembers  = regexp.MustCompile(`,\s*\.\.\.\s*}`)
	omittedElements = regexp.MustCompile(`,\s*\.\.\.\s*]`)
	// abbreviation matches a fixed prefix, if any, and the start of a random value, if any.
	abbreviation = regexp.MustCompile(`(?s)^(.*?)([A-Za-z0-9+/]{8})?\.\.\.$`)
)

// jsonSamples compares the manual's JSON with real values, whatever the order of the members.
// A sample marks every omission with "...". In a string, eight characters before that mark
// are an example, which must stand for the same real value in every sample. The map holds
// those values.
type jsonSamples map[string]string

// want fails the test unless got is what the sample shows.
func (s jsonSamples) want(t *testing.T, name, got, sample string) {
	t.Helper()
	shown := parseSample(t, sample)
	expect.Equal(t, name, s.shortenObject(parseJSON(t, got), shown), shown)
}

// shorten returns value with the sample's omissions, wherever they apply.
func (s jsonSamples) shorten(value, sample any) any {
	switch value := value.(type) {
	case map[string]any:
		members, _ := sample.(map[string]any)
		return s.shortenObject(value, members)
	case []any:
		elements, _ := sample.([]any)
		return s.shortenArray(value, elements)
	case string:
		text, _ := sample.(string)
		return s.shortenString(value, text)
	}
	return value
}

func (s jsonSamples) shortenObject(value, sample map[string]any) map[string]any {
	short := map[string]any{}
	if sample[omitted] != nil {
		short[omitted] = true
	}
	for _, name := range slices.Sorted(maps.Keys(value)) {
		if member, shown := sample[name]; shown || sample[omitted] == nil {
			short[name] = s.shorten(value[name], member)
		}
	}
	return short
}

func (s jsonSamples) shortenArray(value, sample []any) []any {
	short := slices.Clone(value)
	for i := range min(len(value), len(sample)) {
		if sample[i] == omitted {
			return append(short[:i], omitted)
		}
		short[i] = s.shorten(value[i], sample[i])
	}
	return short
}

func (s jsonSamples) shortenString(value, sample string) string {
	parts := abbreviation.FindStringSubmatch(sample)
	if parts == nil || !strings.HasPrefix(value, parts[1]) {
		return value
	}
	if earlier, ok := s[sample]; ok && earlier != value {
		return fmt.Sprintf("%s, but %s before", value, earlier)
	}
	if parts[2] != "" {
		s[sample] = value
	}
	return sample
}

func parseSample(t *testing.T, sample string) map[string]any {
	t.Helper()
	sample = omittedMembers.ReplaceAllString(sample, `, "...": true}`)
	return parseJSON(t, omittedElements.ReplaceAllString(sample, `, "..."]`))
}

func parseJSON(t *testing.T, text string) (object map[string]any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	return object
}
