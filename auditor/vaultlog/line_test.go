package vaultlog_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/vaultlog"
	"signet/testutil"
	"signet/testutil/expect"
)

// realLines returns the lines of two logs that were captured from a real Vault 1.21.2. The
// signing requests in [realLog] come first, followed by operator requests such as key
// rotations and policy changes.
func realLines(tb testing.TB) [][]byte {
	tb.Helper()
	gzipped := testutil.ReadFile(tb, "testdata/vault-1.21.2.log.gz")
	gz, err := gzip.NewReader(bytes.NewReader(gzipped))
	if err != nil {
		tb.Fatal(err)
	}
	operatorLog, err := io.ReadAll(gz)
	if err != nil {
		tb.Fatal(err)
	}
	all := append(testutil.ReadFile(tb, realLog), operatorLog...)
	lines := bytes.Split(bytes.TrimSpace(all), []byte("\n"))
	if len(lines) < 150 { // guards against truncated fixtures
		tb.Fatalf("got %d lines, want at least 150", len(lines))
	}
	return lines
}

type decodedLine struct {
	Type    string
	Time    string
	Error   string
	Request *struct {
		ID, Path, Operation string
		Data                map[string]any // parameter names are case-sensitive
	}
}

// compareWithEncodingJSON scans line and checks each resulting entry against the output of
// encoding/json. It returns the number of entries that it compared.
func compareWithEncodingJSON(tb testing.TB, line []byte) (count int) {
	tb.Helper()
	all, _ := scan(tb, logscan.Source{Paths: []string{logscan.Stdin}, Stdin: bytes.NewReader(line)}, vaultlog.Filter{})

	for i := range all {
		e := &all[i]
		var want decodedLine
		if json.Unmarshal(line, &want) != nil || want.Request == nil {
			continue // the fuzzer produced several lines, or JSON that Vault would not write
		}

		if e.ID != want.Request.ID || e.Path != want.Request.Path || e.Operation != want.Request.Operation {
			tb.Errorf("%q:\ngot %+v, but encoding/json decoded %+v", line, e.Entry, want.Request)
		}
		if want.Error != "" && e.Error != want.Error { // if the line has no error, e.Error may come from the response data
			tb.Errorf("%q: got error %q, but encoding/json decoded %q", line, e.Error, want.Error)
		}

		check(tb, "has response", e.HasResponse, want.Type == "response")
		batch, _ := want.Request.Data["batch_input"].([]any)

		for j := range min(len(batch), len(e.items)) {
			fields, _ := batch[j].(map[string]any)
			if input, ok := fields["input"].(string); ok {
				check(tb, "input", e.items[j].input, input)
			}
		}

		count++
	}

	return count
}

func TestParseMatchesEncodingJSON(t *testing.T) {
	count := 0
	for _, line := range realLines(t) {
		count += compareWithEncodingJSON(t, line)
	}
	if count < 100 {
		t.Errorf("compared %d entries, want at least 100", count)
	}
}

// Reversing the order of the members in every JSON object must not change the result.
func TestMembersInAnyOrder(t *testing.T) {
	var log, reversed []byte
	for _, line := range realLines(t) {
		log = append(append(log, line...), '\n')
		reversed = append(append(reversed, logscantest.ReverseMembers(line)...), '\n')
	}
	if !bytes.HasPrefix(reversed, []byte(`{"type":"`)) { // Vault writes "type" last
		t.Fatalf("members were not reversed: %.100s", reversed)
	}
	want, wantStats := scanText(t, log, vaultlog.Filter{})
	got, stats := scanText(t, reversed, vaultlog.Filter{})
	if len(got) != len(want) || len(got) == 0 {
		t.Fatalf("got %d entries, want %d", len(got), len(want))
	}
	expect.Equal(t, "stats.Problems", stats.Problems, wantStats.Problems)
	expect.Equal(t, "stats.From", stats.From, wantStats.From)
	expect.Equal(t, "stats.To", stats.To, wantStats.To)
	for i := range got {
		if !sameEntry(got[i], want[i]) {
			t.Errorf("got %+v, want %+v", got[i], want[i])
		}
	}
}

func scanLine(tb testing.TB, line string) ([]entry, vaultlog.Stats) {
	tb.Helper()
	return scan(tb, logscan.Source{Paths: []string{logscan.Stdin}, Stdin: strings.NewReader(line + "\n")}, vaultlog.Filter{})
}

// A value of an unexpected type is either treated as missing or kept as raw JSON, but every
// element of a batch must still yield an item. The responses here are empty, as they are
// with Vault's response wrapping, so all items are treated as signed.
func TestUnexpectedValues(t *testing.T) {
	for request, want := range map[string][]item{
		`{"batch_input":[{"reference":"r","input":"i"},{},null,7,{"input":null,"x":{"input":"no"}}]}`: {
			{input: "i", reference: "r", signed: true}, {signed: true}, {signed: true}, {signed: true}, {signed: true},
		},
		`{"batch_input":{"input":"i"}}`:                                {{signed: true}},
		`{"batch_input":[],"input":5.5e3}`:                             nil,
		`{"input":5.5e3,"reference":[1]}`:                              {{input: "5.5e3", reference: "[1]", signed: true}},
		`{ "input" : "a\u0062\ud83d\ude00" , "reference" : "\"\\\/" }`: {{input: "ab😀", reference: `"\/`, signed: true}},
		`{"Input":"no","input":"i"}`:                                   {{input: "i", signed: true}}, // names are case-sensitive
		`null`:                                                         {{signed: true}},
	} {
		t.Run(request, func(t *testing.T) {
			line := `{"request":{"id":"i","path":"transit/sign/k","data":` + request + `},"response":{},"time":"2026-03-01T12:00:00Z","type":"response"}`
			all, stats := scanLine(t, line)
			if len(all) != 1 {
				t.Fatalf("got %d entries, want 1", len(all))
			}
			expect.Equal(t, "stats.Problems", stats.Problems, 0)
			if !slices.Equal(all[0].items, want) {
				t.Errorf("got items %+v, want %+v", all[0].items, want)
			}
		})
	}
}

func TestOnlyVaultEntriesAreRetyped(t *testing.T) {
	for line, want := range map[string]int{
		`{"auth":{},"request":"text","type":"request"}`:  1,
		`{"auth":{},"request":"text","type":"response"}`: 1,
		`{"auth":{},"request":"text","type":"access"}`:   0,
		`{"request":"text","type":"request"}`:            0,
		`{"auth":"text","type":"request"}`:               0,
	} {
		if all, stats := scanLine(t, line); len(all) != 0 || stats.Damaged != want {
			t.Errorf("%s: got %+v and %+v, want no entries and %d damaged", line, all, stats, want)
		}
	}
}

func TestInvalidLines(t *testing.T) {
	for _, line := range []string{
		`{"a":1{"b":2}}`, `{"a":[1,]}`, `{"a":1,}`, `{"a":tru}`, `{"a":"` + "\x01" + `"}`, `{"request":{"path":"\x"}}`,
		`{}`, `{"request":null,"type":"response"}`,
	} {
		if all, stats := scanLine(t, line); len(all) != 0 || stats.Problems != 1 {
			t.Errorf("%s: got %+v and %+v, want no entries and one problem", line, all, stats)
		}
	}
}

func FuzzLog(f *testing.F) {
	for i, line := range realLines(f) {
		if i%8 < 2 { // use every fourth request/response pair as a seed
			f.Add(line)
		}
	}
	// Add lines in the log formats of container runtimes: a CRI line that is split into two
	// fragments, and a Docker line.
	f.Add([]byte("2026-03-01T12:00:00.1Z stdout P {\"request\":{\"id\"\n2026-03-01T12:00:00.1Z stdout F :\"x\"}}\n"))
	f.Add([]byte(`{"log":"{\"request\":{}}\n","stream":"stdout","time":"t"}`))
	f.Fuzz(func(t *testing.T, log []byte) {
		isGzip := bytes.HasPrefix(log, []byte{0x1f, 0x8b})
		if !isGzip { // Scan is expected to fail on a corrupt gzip header
			compareWithEncodingJSON(t, log)
		}
	})
}

// The first items of an oversized batch are still returned, so that padding does not hide them.
// Skipped results count as a signature, because failed items may have been the padding.
func TestBatchLimit(t *testing.T) {
	list := func(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }
	for name, test := range map[string]struct {
		kind, request, response string
		damaged, signed         int
	}{
		"at the limit": {kind: "response", request: list(10_000), response: list(10_000)},
		"inputs":       {kind: "response", request: list(10_001), response: list(1), damaged: 1},
		"results":      {kind: "response", request: list(1), response: list(10_001), damaged: 1, signed: 1},
		"no response":  {kind: "request", request: list(10_001), response: "null", damaged: 1},
	} {
		t.Run(name, func(t *testing.T) {
			all, stats := scanLine(t, `{"request":{"id":"i","path":"transit/sign/k","data":{"batch_input":`+test.request+
				`}},"response":{"data":{"batch_results":`+test.response+`}},"time":"2026-03-01T12:00:00Z","type":"`+test.kind+`"}`)
			if len(all) != 1 {
				t.Fatalf("got %d entries, want 1", len(all))
			}
			expect.Equal(t, "items", len(all[0].items), 10_000+test.signed)
			expect.Equal(t, "the last item is signed", all[0].items[len(all[0].items)-1].signed, test.signed > 0 || test.response == list(1))
			expect.Equal(t, "stats.Damaged", stats.Damaged, test.damaged)
		})
	}
}
