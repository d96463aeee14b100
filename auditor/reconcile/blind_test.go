package reconcile_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
	"signet/testutil/seeded"
)

// The edits in this file are blind: they know the format of the records, but no forgery and
// nothing about what the auditor checks.

// A lineEdit returns the lines that replace a line.
type lineEdit func(line string) []string

// drawMemberEdit removes, replaces, repeats or quotes one member.
func drawMemberEdit(t *rapid.T, values map[string][]string) lineEdit {
	name := drawKey(t, values, "member")
	foreign := []string{`null`, `0`, `1`, `""`, `"other"`, `[]`, `"2026-11-27T11:00:00Z"`, `"2026-11-27T13:00:00Z"`}
	value := rapid.OneOf(rapid.SampledFrom(values[name]), rapid.SampledFrom(foreign)).Draw(t, "value")
	how := rapid.SampledFrom([]string{"replace", "remove", "prepend", "append", "quote"}).Draw(t, "how")

	return func(line string) []string {
		if !strings.HasPrefix(line, "{") || !json.Valid([]byte(line)) {
			return []string{line}
		}

		var members []string
		for n, v := range logscan.Members([]byte(line)) {
			switch {
			case n != name || how == "prepend" || how == "append":
				members = append(members, fmt.Sprintf("%q:%s", n, v))
			case how == "replace":
				members = append(members, fmt.Sprintf("%q:%s", n, value))
			case how == "quote":
				members = append(members, fmt.Sprintf("%q:%q", n, v))
			}
		}

		if at, adds := map[string]int{"prepend": 0, "append": len(members)}[how]; adds {
			members = slices.Insert(members, at, fmt.Sprintf("%q:%s", name, value))
		}
		return []string{"{" + strings.Join(members, ",") + "}"}
	}
}

// drawByteEdit replaces a range of bytes.
func drawByteEdit(t *rapid.T) lineEdit {
	at, n := rapid.IntRange(0, 300).Draw(t, "offset"), rapid.SampledFrom([]int{0, 1, 1000}).Draw(t, "bytes")
	text := rapid.SampledFrom([]string{"", "1", "A", " ", `"`, `\`, "}", "\n", "\x00", "\xff"}).Draw(t, "text")
	return func(line string) []string {
		from := at % (len(line) + 1)
		return []string{line[:from] + text + line[min(from+n, len(line)):]}
	}
}

// blindEdit changes, copies or moves a range of lines, and may repair the chain afterward.
func blindEdit(t *rapid.T, lines []string, values map[string][]string) []string {
	from := rapid.IntRange(0, len(lines)).Draw(t, "from")
	to := rapid.IntRange(from, len(lines)).Draw(t, "to")
	if rapid.Bool().Draw(t, "count from the end") {
		from, to = len(lines)-to, len(lines)-from
	}
	edit := func(line string) []string { return []string{line} }

	switch rapid.SampledFrom([]string{"members", "delete", "members", "bytes", "none"}).Draw(t, "edit") {
	case "members":
		edit = drawMemberEdit(t, values)
	case "delete":
		edit = func(string) []string { return nil }
	case "bytes":
		edit = drawByteEdit(t)
	}

	only := rapid.OneOf(rapid.Just(""), rapid.SampledFrom(values["event"])).Draw(t, "only lines with")
	var edited []string
	for _, line := range lines[from:to] {
		if strings.Contains(line, only) {
			edited = append(edited, edit(line)...)
		} else {
			edited = append(edited, line)
		}
	}

	place := rapid.SampledFrom([]string{"in place", "in place", "copy", "move"}).Draw(t, "place")
	if place != "copy" {
		lines = slices.Concat(lines[:from], lines[to:])
	}
	if place != "in place" {
		from = rapid.IntRange(0, len(lines)).Draw(t, "destination")
	}
	lines = slices.Concat(lines[:from], edited, lines[from:])
	end := rapid.SampledFrom([]int{len(lines), from + len(edited), from}).Draw(t, "repair up to")
	rechain(lines[max(from-1, 0):end], rapid.Bool().Draw(t, "renumber"))
	return lines
}

// rechain chains each record to the line before it.
func rechain(lines []string, renumber bool) {
	var seq uint64
	for i, line := range lines {
		var r audit.Record
		if json.Unmarshal([]byte(line), &r) == nil && i > 0 {
			if renumber {
				r.Seq, r.Batch = seq+1, min(r.Batch, 1)*(r.Batch+seq+1-r.Seq)
			}
			r.Prev = audit.Hash(sha256.Sum256([]byte(lines[i-1]))).String()
			lines[i] = string(r.Append(nil))
		}
		seq = r.Seq
	}
}

// A witness lists r1's records as the auditor understood them.
type witness struct{ records []string }

func (w *witness) Observe(reader *logmerge.Reader) {
	if r := reader.Record(); r != nil && string(r.Replica) == "r1" {
		full, err := r.Full()
		w.records = append(w.records, fmt.Sprintf("%s %v %s", full.Append(nil), err, []any{r.Event, r.JTI, r.SID, r.ClientID, r.Subject, r.Outcome, r.RequestID}))
	}
}

func (w *witness) Reset()                                 { w.records = nil }
func (*witness) Problem(records.Problem)                  {}
func (*witness) Finish(*vaultlog.Stats, *records.Summary) {}

// From the first outcome of the period to its last head, no record can be changed or removed.
func TestBlindEditIsNeverClean(t *testing.T) {
	w := newWorld(hashedLog)
	w.start("r1")
	w.start("r2")

	round := func() (time.Time, int) {
		w.advance(5 * time.Second)
		w.issueTokens("r1", ring, 2)
		w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s"})
		w.issueTokens("r2", ring, 1)
		w.issueCanary("r1", ring)
		return w.now, len(w.chain("r1").Lines)
	}

	since, first := round()
	round()
	w.form = unhashedLog // a lost batch would otherwise need Vault
	w.sign(w.loseBatch(2))
	w.form = hashedLog
	until, last := round()
	round()
	honest, log, dir := w.chain("r1").Lines, string(w.log()), t.TempDir()
	values := map[string][]string{"torn": {"1"}, "outcomes": {`["discarded"]`}}
	for _, line := range honest {
		for name, value := range logscan.Members([]byte(line)) {
			values[name] = append(values[name], string(value))
		}
	}

	run := func(t testingT, lines []string) (understood []string, clean bool) {
		var seen witness
		cfg := newWorld(hashedLog).config()
		cfg.Since, cfg.Until, cfg.Hasher, cfg.Listener = since, until, nil, &seen
		cfg.Log.Stdin = strings.NewReader(log)
		cfg.Records.Stdin = strings.NewReader(w.chain("r2").Text() + strings.Join(lines, "\n") + "\n")
		verdict := compare(t, cfg, dir).summary.Verdict
		return seen.records, verdict == reconcile.Clean
	}

	want, clean := run(t, honest)
	if !clean {
		t.Fatal("the unedited records are not clean")
	}

	seeded.Check(t, 3*quickCases, func(t *rapid.T) {
		lines := honest
		for range rapid.IntRange(1, 3).Draw(t, "edits") {
			lines = blindEdit(t, lines, values)
		}

		got, clean := run(t, lines)
		for _, record := range want[first+2 : last-1] {
			if clean && !slices.Contains(got, record) {
				t.Fatalf("clean without %s:\n%s", record, strings.Join(lines, "\n"))
			}
		}
	})
}
