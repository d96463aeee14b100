package records_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"signet/audit"
	"signet/auditor/logscan"
)

// reencode decodes a record, applies the change function to the value of each member, and
// encodes the record again with its members sorted by name.
func reencode(t *testing.T, line string, change func(value any) any) string {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(line))
	d.UseNumber()
	var members map[string]any
	if err := d.Decode(&members); err != nil {
		t.Fatal(err)
	}
	for name, value := range members {
		members[name] = change(value)
	}
	out, err := json.Marshal(members)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func identity(value any) any { return value }

func reverseCopy(lines []string) []string {
	lines = slices.Clone(lines)
	slices.Reverse(lines)
	return lines
}

// stringify converts a number to a string and a list to a comma-separated string.
func stringify(value any) any {
	switch value := value.(type) {
	case json.Number:
		return value.String()
	case []any:
		texts := make([]string, len(value))
		for i := range value {
			texts[i] = fmt.Sprint(value[i])
		}
		return strings.Join(texts, ",")
	}
	return value
}

// toExponential rewrites a number in exponential notation. It returns other values
// unchanged.
func toExponential(value any) any {
	number, isNumber := value.(json.Number)
	if !isNumber {
		return value
	}
	float, err := number.Float64()
	if err != nil {
		panic(err) // the fixtures hold only valid numbers
	}
	return json.Number(strconv.FormatFloat(float, 'e', -1, 64))
}

// A log shipper may re-encode some or all of the records. The chain must still be reported
// as intact, and tampering must still be detected. A record that is present in both its
// original and its re-encoded form must be counted only once.
func TestReencodedRecords(t *testing.T) {
	for name, transform := range map[string]func(line string) string{
		"sorted members": func(line string) string { return reencode(t, line, identity) },
		"whitespace": func(line string) string {
			var b bytes.Buffer
			if err := json.Indent(&b, []byte(line), "", " "); err != nil {
				t.Fatal(err)
			}
			return strings.ReplaceAll(b.String(), "\n", " ")
		},
		"extra members": func(line string) string {
			return `{"@timestamp":"2026-11-27T12:00:00.000Z","kubernetes":{"pod_name":"signet-1"},` + line[1:]
		},
		"null for unset members":       func(line string) string { return `{"sid":null,"outcomes":[],"count":0,` + line[1:] },
		"escaped characters":           func(line string) string { return strings.NewReplacer("/", `\/`, "ë", `\u00eb`).Replace(line) },
		"time with nanoseconds":        func(line string) string { return strings.Replace(line, `00Z"`, `00000+00:00"`, 1) },
		"numbers and lists as strings": func(line string) string { return reencode(t, line, stringify) },
		"numbers with an exponent":     func(line string) string { return reencode(t, line, toExponential) },
		"nested in an event":           func(line string) string { return `{"insertId":"a","jsonPayload":` + reencode(t, line, identity) + `}` },
	} {
		original := fiveTokens().Lines
		var all, some, forged []string
		for i, line := range original {
			all = append(all, transform(line))
			if i%3 > 0 {
				line = transform(line)
			}
			some = append(some, line)
			forged = append(forged, transform(strings.Replace(original[i], `"jti-4"`, `"jti-5"`, 1)))
		}

		for variant, files := range map[string][]string{
			"all re-encoded": {joinLines(all...)}, "some re-encoded": {joinLines(some...)}, "both forms": {joinLines(original...), joinLines(all...)}, "both forms, re-encoded first": {joinLines(all...), joinLines(original...)},
			"newest first": {joinLines(reverseCopy(all)...)},
		} {
			got := readTexts(t, files...)
			if len(got.problems) > 0 || got.records != fiveTokenRecords {
				t.Errorf("%s, %s: got %d records, want %d (problems: %q)", name, variant, got.records, fiveTokenRecords, got.problems)
			}
		}

		got := readTexts(t, joinLines(forged...)).problems
		if len(got) != 1 || !strings.HasPrefix(got[0], "broken_chain a:5 r1/5: record 4 (") {
			t.Errorf("%s, tampered: got %q, want one break at record 5", name, got)
		}
	}
}

// A newer version of Signet may write members that this version does not recognize. They
// must not break the chain.
func TestUnknownMembers(t *testing.T) {
	var lines []string
	prev := "null"
	for _, line := range fiveTokens().Lines {
		prefix, _, _ := strings.Cut(line, `"prev":`)
		line = prefix + `"future_member":{"a":1},"prev":` + prev + "}"
		prev = `"` + audit.Hash(sha256.Sum256([]byte(line))).String() + `"`
		lines = append(lines, line)
	}
	if got := readTexts(t, joinLines(lines...)); len(got.problems) > 0 || got.records != fiveTokenRecords {
		t.Errorf("got %d records, want %d (problems: %q)", got.records, fiveTokenRecords, got.problems)
	}
}

// A message that journalctl omitted is reported as damage only if it could have been a
// record, that is, if it came from Signet's systemd unit or from an unknown unit.
func TestOmittedMessage(t *testing.T) {
	for entry, want := range map[string]string{
		`{"_SYSTEMD_UNIT":"signet.service","MESSAGE":null}`: "damaged_log a:4 /0: the content of this line was omitted",
		`{"MESSAGE":null}`: "damaged_log a:4 /0: the content of this line was omitted",
		`{"_SYSTEMD_UNIT":"backup.service","MESSAGE":null}`: "broken_chain a:5 r1/5: 1 record is missing",
	} {
		var journal []string
		for _, line := range fiveTokens().Lines {
			journal = append(journal, fmt.Sprintf(`{"_SYSTEMD_UNIT":"signet.service","MESSAGE":%s}`, strconv.Quote(line)))
		}
		journal[3] = entry
		got := readTexts(t, joinLines(journal...)).problems
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s: got %q, want %s", entry, got, want)
		}
	}
	otherUnitEntry := `{"_SYSTEMD_UNIT":"backup.service","MESSAGE":null}`
	if got := readTexts(t, joinLines(append(fiveTokens().Lines, otherUnitEntry)...)).problems; len(got) > 0 {
		t.Errorf("another program's line: got %q, want no problems", got)
	}
}

// Once the reader has buffered MaxSuspectLines omitted messages, it reports any further ones as
// damage, regardless of which systemd unit they came from.
func TestOmittedMessageLimit(t *testing.T) {
	const otherUnitEntry = `{"_SYSTEMD_UNIT":"backup.service","MESSAGE":null}`
	got := readTexts(t, joinLines(append(fiveTokens().Lines, slices.Repeat([]string{otherUnitEntry}, logscan.MaxSuspectLines+1)...)...)).problems
	if len(got) != 1 || !strings.HasPrefix(got[0], "damaged_log") {
		t.Errorf("got %d problems, want 1: %.200q", len(got), got)
	}
}
