package vaultlog_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

type item struct {
	input, reference string
	version          int
	signed           bool
}

// An entry is a deep copy of a [vaultlog.Entry]. The copy is needed because Scan reuses the
// original.
type entry struct {
	vaultlog.Entry
	items []item
}

func copyEntry(e *vaultlog.Entry) entry {
	c := entry{Entry: *e}
	c.Items = nil
	c.RequestData = bytes.Clone(e.RequestData)
	c.ResponseData = bytes.Clone(e.ResponseData)
	c.KeyVersion = bytes.Clone(e.KeyVersion)
	for _, it := range e.Items {
		c.items = append(c.items, item{input: string(it.Input), reference: string(it.Reference), version: it.KeyVersion, signed: it.Signed})
	}
	return c
}

func scan(tb testing.TB, source logscan.Source, filter vaultlog.Filter) ([]entry, vaultlog.Stats) {
	tb.Helper()
	var all []entry
	stats, err := vaultlog.Scan(tb.Context(), source, filter, func(e *vaultlog.Entry) error {
		all = append(all, copyEntry(e))
		return nil
	})
	if err != nil {
		tb.Fatal(err)
	}
	return all, stats
}

func scanText(tb testing.TB, log []byte, filter vaultlog.Filter) ([]entry, vaultlog.Stats) {
	tb.Helper()
	return scan(tb, logscan.Source{Paths: []string{testutil.TempFile(tb, "audit.log", log)}}, filter)
}

func check[T comparable](tb testing.TB, name string, got, want T) {
	tb.Helper()
	if got != want {
		tb.Errorf("%s = %v, want %v", name, got, want)
	}
}

// batchLog returns a log of n signing requests, one second apart. The requests are numbered
// first, first+1 and so on. Each request has two items, only one of which is signed. The
// request's number appears in its ID and in the signed item's input and reference.
func batchLog(tb testing.TB, cfg vaultlogtest.Config, first, n int) []byte {
	tb.Helper()
	var b bytes.Buffer
	log := vaultlogtest.New(&b, cfg)
	for i := first; i < first+n; i++ {
		err := log.Write(vaultlogtest.Batch{
			Time: noon.Add(time.Duration(i) * time.Second), ID: vaultlogtest.ID(uint64(i)), Key: "signet-es256", Version: 3,
			Items: []vaultlogtest.Item{
				{Input: fmt.Sprint("in", i), Reference: fmt.Sprint("jti", i)},
				{Input: "x", Reference: "y", Error: "bad"},
			},
		})
		if err != nil {
			tb.Fatal(err)
		}
	}
	return b.Bytes()
}

func singleRequestLog(tb testing.TB, cfg vaultlogtest.Config, r vaultlogtest.Request) []byte {
	tb.Helper()
	r.Time = noon
	var b bytes.Buffer
	if err := vaultlogtest.New(&b, cfg).Request(r); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// requestNumbers returns the number that [batchLog] gave each request, in hexadecimal.
func requestNumbers(all []entry) (out []string) {
	for i := range all { // number 3c has ID 00000000-0000-0000-0000-00000000003c
		out = append(out, strings.TrimLeft(all[i].ID, "0-"))
	}
	return out
}

func lacksResponse(e entry) bool { return !e.HasResponse }

// sameEntry reports whether the main fields of a and b are equal. It does not compare
// RequestData or ResponseData.
func sameEntry(a, b entry) bool {
	return a.ID == b.ID && a.Line == b.Line && a.Time.Equal(b.Time) && a.Path == b.Path && a.Error == b.Error &&
		a.Accessor == b.Accessor && slices.Equal(a.items, b.items)
}

func TestEntry(t *testing.T) {
	cfg := vaultlogtest.Config{Unhashed: unhashedKeys, RemotePort: 4711}
	all, stats := scanText(t, batchLog(t, cfg, 1, 1), vaultlog.Filter{})
	if len(all) != 1 {
		t.Fatalf("got %d entries, want 1", len(all))
	}
	expect.Equal(t, "stats.Lines", stats.Lines, 2)
	expect.Equal(t, "stats.Problems", stats.Problems, 0)
	e := all[0]
	requestTime := noon.Add(time.Second)
	responseTime := requestTime.Add(time.Millisecond)
	check(t, "time", e.Time.UTC(), responseTime)
	check(t, "id", e.ID, vaultlogtest.ID(1))
	check(t, "operation", e.Operation, "update")
	check(t, "path", e.Path, "transit/sign/signet-es256")
	check(t, "verb", e.Verb, "sign")
	check(t, "key", e.Key, "signet-es256")
	check(t, "rest", e.Rest, "")
	check(t, "error", e.Error, "")
	check(t, "line", e.Line, 2)
	check(t, "has response", e.HasResponse, true)

	check(t, "accessor", e.Accessor, vaultlogtest.New(nil, cfg).Hash("accessor"))
	check(t, "display name", e.DisplayName, "approle")
	check(t, "policies", fmt.Sprint(e.Policies), "[signet-issuer]")
	check(t, "remote address", e.RemoteAddress, "127.0.0.1")
	check(t, "remote port", e.RemotePort, 4711)
	if e.EntityID == "" {
		t.Error("EntityID is empty")
	}

	check(t, "key version", string(e.KeyVersion), "3")
	want := []item{{input: "in1", reference: "jti1", version: 3, signed: true}, {input: "x", reference: "y"}}
	if !slices.Equal(e.items, want) {
		t.Errorf("items = %+v, want %+v", e.items, want)
	}
	if !bytes.HasPrefix(e.RequestData, []byte(`{"batch_input":[{"input":"in1"`)) {
		t.Errorf("unexpected request data %s", e.RequestData)
	}
	if !bytes.HasPrefix(e.ResponseData, []byte(`{"batch_results":[{"signature":"hmac-`)) {
		t.Errorf("unexpected response data %s", e.ResponseData)
	}
	if !stats.From.Equal(requestTime) || !stats.To.Equal(responseTime) {
		t.Errorf("unexpected log span %v to %v", stats.From, stats.To)
	}
}

const realLog = "vaultlogtest/testdata/vault-1.21.2.log"

// The fixture is a log from a real Vault. It contains every form of signing request, each
// sent to two mounts. The "clear" mount logs inputs unhashed, and the "transit" mount
// hashes them.
func TestRealLog(t *testing.T) {
	entriesFor := func(mount string) []entry {
		all, stats := scan(t, logscan.Source{Paths: []string{realLog}}, vaultlog.Filter{Mount: mount})
		// Drop the signatures that the other mount created.
		all = slices.DeleteFunc(all, func(e entry) bool { return e.Mount != "" })
		if stats.Problems != 0 || slices.ContainsFunc(all, lacksResponse) {
			t.Fatalf("got %+v, want no problems and a response to every request", stats)
		}
		return all
	}

	unhashedEntries, hashedEntries := entriesFor("/clear/"), entriesFor("")
	const invalidRequestErr = "1 error occurred:\n\t* invalid request\n\n"

	for i, want := range []struct {
		path, rest, err string
		items           []item
	}{
		{path: "sign/signet-es256", items: []item{
			{input: "dpLDrTVAu4A8Ags67mbNiIcSMjTqDG5xQ8Ct1z/0Me0=", reference: "jti-one", version: 1, signed: true},
			{input: "P8TM/nRYcOLA2Z9x8w/wZWyN7dQcwdfT03aw2+aF4vM=", reference: "jti-two", version: 1, signed: true},
		}},
		{path: "sign/signet-es256", items: []item{
			{input: "i1udsME9skJWyCmqNkqpDG0uujGLkjKkq5MTuVTTVV8=", reference: "jti-three", version: 1, signed: true},
			{input: "!!", reference: "jti-four"},
		}},
		{path: "sign/signet-es256", items: []item{ // nonexistent version
			{input: "IisL1R/O9+ZcLmLbLtZUVwE7q1a+b6/rGe4R1FMVPIA=", reference: "jti-five"},
		}},
		{path: "sign/signet-es256/sha2-512", rest: "sha2-512", items: []item{
			{input: "RHeNgjZeSvaBxA1fDu9c9vWJnT8KwzUFCn7Wd5zz9nQ=", reference: "jti-six", version: 1, signed: true},
		}},
		{path: "sign/signet-eddsa", items: []item{
			{input: "b25l", reference: "<jti-ä&seven>\u2028\"\\\n\t\x01\x7f", version: 1, signed: true},
		}},
		{path: "hmac/signet-hs256", items: []item{{input: "b25l", reference: "jti-eight", signed: true}, {input: "!", reference: "jti-nine"}}},
		{path: "sign/signet-none", err: invalidRequestErr, items: []item{{input: "b25l", reference: "jti-ten"}}}, // nonexistent key
		{path: "sign/signet-es256", err: invalidRequestErr},                                                      // empty batch
		// The last two requests have no batch_input.
		{path: "sign/signet-eddsa", items: []item{{input: "b25l", version: 1, signed: true}}},
		{path: "hmac/signet-hs256", items: []item{{input: "b25l", signed: true}}},
	} {
		e := unhashedEntries[i]
		if e.Path != "clear/"+want.path || e.Rest != want.rest || e.Error != want.err || !slices.Equal(e.items, want.items) {
			t.Errorf("entry %d is %s %q %q %+v, want %+v", i, e.Path, e.Rest, e.Error, e.items, want)
		}
	}

	if len(hashedEntries) != len(unhashedEntries) {
		t.Fatalf("got %d hashed and %d unhashed entries", len(hashedEntries), len(unhashedEntries))
	}

	for i := range hashedEntries {
		for j, it := range hashedEntries[i].items {
			want := unhashedEntries[i].items[j]
			name := fmt.Sprintf("item %d of entry %d", j, i)
			if !vaultlog.Hashed([]byte(it.input)) {
				t.Errorf("%s: input %q is not hashed", name, it.input)
			}
			expect.Equal(t, name+": version", it.version, want.version)
			expect.Equal(t, name+": signed", it.signed, want.signed)
		}
	}
}

// The log is scanned with four different filters. For each path, a bit mask specifies which
// of the four scans must return it.
func TestFilter(t *testing.T) {
	const (
		allKeys    = 1 << iota // all keys in the "transit" mount
		oneKey                 // only the key "signet-es256" in that mount
		otherMount             // the "transit2" mount
		namespace              // the "team" namespace, which has its own transit mounts

		none = 0
		all  = allKeys | oneKey | otherMount | namespace
	)
	requests := []struct {
		path  string
		scans int
	}{
		// A request to sign, import or restore matches regardless of key or mount, because
		// the key could be a copy of a Signet key.
		{"transit/sign/signet-es256", allKeys | oneKey | otherMount},
		{"transit/sign/signet-es256/sha2-512", allKeys | oneKey | otherMount},
		{"transit/sign/other", allKeys | oneKey | otherMount},
		{"transit/hmac/signet-es256", allKeys | oneKey | otherMount},
		{"transit/restore", allKeys | oneKey | otherMount},
		{"transit/restore/other", allKeys | oneKey | otherMount},
		{"transit2/sign/signet-es256", allKeys | oneKey | otherMount},

		// Other requests that name Signet's key, or that do not name a key.
		{"transit/keys/signet-es256", allKeys | oneKey},
		{"transit/keys/signet-es256/rotate", allKeys | oneKey},
		{"transit/keys/signet-es256/config", allKeys | oneKey},
		{"transit/keys", allKeys | oneKey},
		{"transit/export/signing-key/signet-es256", allKeys | oneKey},
		{"transit/backup/signet-es256", allKeys | oneKey},
		{"transit/datakey/plaintext/signet-es256", allKeys | oneKey},
		{"transit/random", allKeys | oneKey},
		{"transit/cache-config", allKeys | oneKey},

		// Other requests that name a different key.
		{"transit/keys/other", allKeys},
		{"transit/verify/other", allKeys},
		{"transit/export/signing-key/other", allKeys},
		{"transit/backup/other", allKeys},
		{"transit/datakey/plaintext/other", allKeys},

		// Non-transit requests that can affect keys, permissions or logging. Policy and role
		// names are case-insensitive; \u212a is the Kelvin sign, which lowercases to k.
		{"sys/audit", all},
		{"sys/audit/file", all},
		{"sys/policies/acl/signet-issuer", all &^ namespace},
		{"sys/policy/signet-keeper", all &^ namespace},
		{"auth/approle/role/signet-issuer", all &^ namespace},
		{"sys/policies/acl/Signet-Issuer", all &^ namespace},
		{"sys/policy/SIGNET-\u212aeeper", all &^ namespace},
		{"sys/policies/acl/ signet-issuer", all &^ namespace},
		{"sys/policy/\u00a0signet-issuer\t", all &^ namespace},
		{"sys/policies/acl/ /signet-issuer", all &^ namespace},
		{"auth/approle/role/SIGNET-issuer/policies", all &^ namespace},
		{"auth/approle/role/signet-issuer/secret-id", all &^ namespace},
		{"auth/a/b/role/signet-x", all &^ namespace},
		{"sys/mounts/transit/tune", all &^ namespace},
		{"sys/mounts", all &^ namespace},
		{"sys/remount", all},
		{"sys/storage/raft/snapshot", all},
		{"sys/storage/raft/snapshot-force", all},
		{"sys/raw/x", all},
		{"sys/config/auditing/request-headers/x", all},
		{"sys/generate-root/update", all},
		{"sys/generate-root-token/update", all},
		{"sys/auth/approle/tune", all &^ namespace},
		{"sys/plugins/catalog/secret/transit", all},
		{"sys/storage/raft/bootstrap/answer", all},

		// Irrelevant requests.
		{"sys/audit-hash/file", none},
		{"sys/policies/acl/other", none},
		{"sys/policies/acl/other/signet-issuer", none},
		{"auth/approle/role/other", none},
		{"auth/approle/login", none},
		{"sys/generate-root/attempt", none},
		{"sys/internal/counters/activity", none},
		{"sys/health", none},
	}
	var b bytes.Buffer
	log := vaultlogtest.New(&b, vaultlogtest.Config{})
	for _, r := range requests {
		if err := log.Request(vaultlogtest.Request{Time: noon, Path: r.path, Requester: vaultlogtest.Identity{Policies: []string{"others"}}}); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		scan   int
		filter vaultlog.Filter
	}{
		"all keys":    {scan: allKeys, filter: vaultlog.Filter{}},
		"one key":     {scan: oneKey, filter: vaultlog.Filter{Keys: []string{"signet-es256"}}},
		"other mount": {scan: otherMount, filter: vaultlog.Filter{Mount: "transit2"}},
		"namespace":   {scan: namespace, filter: vaultlog.Filter{Namespace: "team"}},
	} {
		var got, want []string
		entries, _ := scanText(t, b.Bytes(), c.filter)
		for i := range entries {
			got = append(got, entries[i].Path)
		}
		for _, r := range requests {
			if r.scans&c.scan != 0 {
				want = append(want, r.path)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %q\nwant %q", name, got, want)
		}
	}
}

func TestPathParts(t *testing.T) {
	type parts struct{ verb, key, rest string }
	for path, want := range map[string]parts{
		"transit/sign/k":               {"sign", "k", ""},
		"transit/sign/k/sha2-512":      {"sign", "k", "sha2-512"},
		"transit/keys/k/config":        {"keys", "k", "config"},
		"transit/keys/":                {"keys", "", ""},
		"transit/export/signing-key/k": {"export", "k", "signing-key"},
		"transit/export/hmac-key/k/1":  {"export", "k", "hmac-key/1"},
		"transit/restore/k":            {"restore", "k", ""},
		"transit/restore":              {"restore", "", ""},
		"transit/random/32":            {"random", "", "32"},
		"transit/":                     {"", "", ""},
	} {
		all, _ := scanText(t, singleRequestLog(t, vaultlogtest.Config{}, vaultlogtest.Request{Path: path}), vaultlog.Filter{})
		check(t, path, parts{all[0].Verb, all[0].Key, all[0].Rest}, want)
	}
}

// Each namespace has its own transit mounts. A request to an ancestor namespace can still
// matter, because its path may address Signet's namespace, or it may configure audit
// devices in the root namespace.
func TestNamespaces(t *testing.T) {
	for _, c := range []struct {
		requestNamespace, path, signetNamespace string
		matches                                 bool
	}{
		{"team/a", "transit/sign/k", "team/a", true},
		{"team/a", "transit/sign/k", "/team/a/", true},
		{"team/a", "team/a/transit/sign/k", "team/a", true},
		{"team", "a/transit/sign/k", "team/a", true},
		{"", "team/a/transit/sign/k", "team/a", true},
		{"", "transit/sign/k", "team/a", false},
		{"team/b", "transit/sign/k", "team/a", false},
		{"team/ab", "transit/sign/k", "team/a", false},
		{"team/a/x", "transit/sign/k", "team/a", false},
		{"team/a", "transit/sign/k", "", false},
		{"", "sys/audit/file", "team/a", true},
		{"team", "sys/policies/acl/signet-x", "team/a", false},
		{"team", "a/sys/policies/acl/signet-x", "team/a", true},
		{"team/b", "sys/policies/acl/signet-x", "team/a", false},
	} {
		log := singleRequestLog(t, vaultlogtest.Config{Namespace: c.requestNamespace}, vaultlogtest.Request{Path: c.path})
		all, _ := scanText(t, log, vaultlog.Filter{Namespace: c.signetNamespace, Keys: []string{"k"}})
		name := fmt.Sprintf("%q in %q with Signet in %q", c.path, c.requestNamespace, c.signetNamespace)
		check(t, name+": matched", len(all) == 1, c.matches)
		if len(all) == 1 && strings.HasSuffix(c.path, "/k") {
			check(t, name+": key", all[0].Key, "k")
		}
	}
}

// Request 10 is moved to the start of the log, so it is far from its response and may even
// be in a different file. Request 141 has no response and must be returned last.
func TestMissingResponse(t *testing.T) {
	const n, movedNumber, noResponseNumber = 400, 10, 141
	rows := bytes.SplitAfter(batchLog(t, vaultlogtest.Config{Unhashed: unhashedKeys}, 1, n), []byte("\n"))
	requestRow := func(number int) int { return 2 * (number - 1) }
	responseRow := func(number int) int { return requestRow(number) + 1 }
	cut := func(row int) []byte { // removes and returns a row
		text := rows[row]
		rows[row] = nil
		return text
	}
	cut(responseRow(noResponseNumber))
	movedRequest := cut(requestRow(movedNumber))
	fullLog := slices.Concat(movedRequest, bytes.Join(rows, nil))

	// The log must be long enough to need several reads.
	const bufferSize = 256 << 10 // logscan's buffer size
	if len(fullLog) < 2*bufferSize {
		t.Fatalf("the log has only %d bytes", len(fullLog))
	}

	middle := bytes.IndexByte(fullLog[len(fullLog)/2:], '\n') + len(fullLog)/2 + 1 // start of the first line in the second half
	path, first, second := testutil.TempFile(t, "all", fullLog), testutil.TempFile(t, "first", fullLog[:middle]), testutil.TempFile(t, "second", fullLog[middle:])
	for name, files := range map[string][]string{"one file": {path}, "two files": {first, second}, "two files, reversed": {second, first}} {
		t.Run(name, func(t *testing.T) {
			all, stats := scan(t, logscan.Source{Paths: files}, vaultlog.Filter{})
			if len(all) != n {
				t.Fatalf("got %d entries, want %d", len(all), n)
			}
			expect.Equal(t, "first entry without a response", slices.IndexFunc(all, lacksResponse), n-1)
			expect.Equal(t, "stats.Overflow", stats.Overflow, 0)
			last := all[n-1]
			check(t, name+": last ID", last.ID, vaultlogtest.ID(noResponseNumber))
			if want := []item{{input: "in141", reference: "jti141"}, {input: "x", reference: "y"}}; !slices.Equal(last.items, want) {
				t.Errorf("items = %+v, want %+v", last.items, want)
			}
			if last.Line == 0 || last.File == "" {
				t.Errorf("incomplete location %s:%d", last.File, last.Line)
			}
			if !slices.IsSortedFunc(all[:n-1], func(a, b entry) int { return a.Time.Compare(b.Time) }) {
				t.Errorf("%s: entries are out of order", name)
			}
		})
	}
}

// When too many requests are pending, the oldest are returned early to limit memory use.
func TestPendingRequestsAreBounded(t *testing.T) {
	const requestLen = 1 << 20
	const excess = 8 // number of requests beyond the limit
	const n = vaultlog.MaxPending/requestLen + excess
	var b bytes.Buffer
	log := vaultlogtest.New(&b, vaultlogtest.Config{})

	for range n {
		err := log.Write(vaultlogtest.Batch{
			Time: noon, Key: "k", Version: 1, ResponseLost: true,
			Items: []vaultlogtest.Item{{Input: "i", Reference: "r"}, {Input: "j"}},
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	userAgent := []byte("Go-http-client/1.1") // appears in every line
	paddedLog := bytes.ReplaceAll(b.Bytes(), userAgent, bytes.Repeat([]byte("a"), requestLen))
	all, stats := scanText(t, paddedLog, vaultlog.Filter{})
	if len(all) != n {
		t.Fatalf("got %d entries, want %d", len(all), n)
	}
	expect.Equal(t, "the first entry lacks a response", lacksResponse(all[0]), true)
	expect.Equal(t, "the last entry lacks a response", lacksResponse(all[n-1]), true)

	// Each line is a little longer than requestLen, so slightly more requests may overflow.
	if stats.Overflow < excess || stats.Overflow > excess+2 {
		t.Errorf("Overflow = %d, want %d or slightly more", stats.Overflow, excess)
	}
}

// Most cases start with a log of three requests, and either truncate a line or add a line
// from another program.
func TestProblems(t *testing.T) {
	validLog := batchLog(t, vaultlogtest.Config{}, 1, 3)
	rows := bytes.SplitAfter(validLog, []byte("\n"))
	tooLong := bytes.Repeat([]byte("a"), logscan.MaxLine+10)

	for name, c := range map[string]struct {
		log     []byte
		entries int
		line    int    // line number of the problem
		problem string // empty if no problem is expected
		damaged bool   // see [vaultlog.Stats]
	}{
		"no newline at the end": {log: bytes.TrimSuffix(validLog, []byte("\n")), entries: 3},
		// Vault may still be writing the line.
		"torn at the end": {log: validLog[:len(validLog)-40], entries: 3, line: 6, problem: "torn"},
		"torn in the middle": {
			log: slices.Concat(rows[0], rows[1][:500], []byte("\n"), rows[2], rows[3]), entries: 2,
			line: 2, problem: "torn", damaged: true,
		},
		"plain text":                {log: slices.Concat([]byte("hello\n\n"), validLog), entries: 3, line: 1, problem: "not JSON"},
		"line with a prefix":        {log: slices.Concat([]byte("vault: "), validLog), entries: 3},
		"line from another program": {log: slices.Concat([]byte("{\"level\":\"info\"}\n"), validLog), entries: 3, line: 1, problem: "not a Vault audit log entry"},
		"NULs":                      {log: slices.Concat(make([]byte, 600<<10), []byte("\n"), validLog), entries: 3, line: 1, problem: "NUL bytes"},
		"empty lines":               {log: bytes.ReplaceAll(validLog, []byte("\n"), []byte("\n\n")), entries: 3},
		"CRLF":                      {log: bytes.ReplaceAll(validLog, []byte("\n"), []byte("\r\n")), entries: 3},
		"empty":                     {},
		"too long": {
			log: slices.Concat(rows[0], rows[1], []byte(`{"a":"`), tooLong, []byte("\"}\n"), rows[2], rows[3]), entries: 2,
			line: 3, problem: "32 MiB", damaged: true,
		},
		// Unlike a torn last line, an oversized last line cannot become valid when Vault
		// writes more.
		"too long, at the end": {log: slices.Concat(rows[0], rows[1], tooLong), entries: 1, line: 3, problem: "32 MiB", damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "audit.log", c.log)
			all, stats := scan(t, logscan.Source{Paths: []string{path}}, vaultlog.Filter{})
			check(t, "number of entries", len(all), c.entries)
			if c.problem == "" {
				check(t, "number of problems", stats.Problems, 0)
				return
			}
			if stats.Problems != 1 || len(stats.FirstProblems) != 1 {
				t.Fatalf("got %d problems, want 1: %v", stats.Problems, stats.FirstProblems)
			}

			p := stats.FirstProblems[0]
			expect.Equal(t, "File", p.File, path)
			expect.Equal(t, "Line", p.Line, c.line)
			if !strings.Contains(p.What, c.problem) {
				t.Errorf("What = %q, want it to contain %q", p.What, c.problem)
			}
			if !strings.HasPrefix(p.String(), path+":") {
				t.Errorf("String = %q, want it to start with %q", p.String(), path+":")
			}

			check(t, "damaged", stats.Damaged == 1, c.damaged)
			check(t, "len(FirstDamaged)", len(stats.FirstDamaged), stats.Damaged)
		})
	}

	t.Run("many problems", func(t *testing.T) { // only the first 20 are listed
		_, stats := scanText(t, bytes.Repeat([]byte("x\n"), 5_000), vaultlog.Filter{})
		expect.Equal(t, "stats.Problems", stats.Problems, 5_000)
		if len(stats.FirstProblems) != 20 {
			t.Fatalf("got %d listed problems, want 20", len(stats.FirstProblems))
		}
		expect.Equal(t, "stats.FirstProblems[19].Line", stats.FirstProblems[19].Line, 20)
	})
}

// A log shipper may deliver an entry without its message. This is treated as damage if the
// entry comes from Vault's systemd unit, or if the unit is unknown.
func TestOmittedMessage(t *testing.T) {
	rows := strings.Split(strings.TrimSpace(string(batchLog(t, vaultlogtest.Config{}, 1, 3))), "\n")

	for name, c := range map[string]struct {
		format      string // %s is the message
		placeholder string // replaces the message; if empty, the member is removed
	}{
		"journalctl":        {`{"PRIORITY":"6","MESSAGE":%s,"_SYSTEMD_UNIT":"vault.service"}`, `null`},
		"Filebeat":          {`{"message":%s,"systemd":{"unit":"vault.service"},"event":{"kind":"event"}}`, `null`},
		"OpenTelemetry":     {`{"body":{"kvlistValue":{"values":[{"key":"MESSAGE","value":%s},{"key":"_SYSTEMD_UNIT","value":{"stringValue":"vault.service"}}]}}}`, `{}`},
		"Elasticsearch":     {`{"_index":"logs","_source":{"message":%s,"container_name":"vault.service"}}`, `null`},
		"no MESSAGE member": {`{"__REALTIME_TIMESTAMP":"1","_SYSTEMD_UNIT":"vault.service","MESSAGE":%s}`, ``},
		"no unit":           {`{"MESSAGE":%s}`, `null`},
	} {
		for _, unit := range []string{"vault.service", "backup.service"} {
			var log []string
			for _, row := range rows {
				log = append(log, fmt.Sprintf(c.format, strconv.Quote(row)))
			}
			log[2] = fmt.Sprintf(c.format, c.placeholder)
			if c.placeholder == "" {
				log[2] = strings.Replace(log[2], `,"MESSAGE":`, "", 1)
			}
			log[2] = strings.Replace(log[2], "vault.service", unit, 1)
			want := 1
			if unit == "backup.service" && name != "no unit" {
				want = 0
			}

			all, stats := scanText(t, []byte(strings.Join(log, "\n")+"\n"), vaultlog.Filter{})
			if len(all) != 3 || stats.Damaged != want {
				t.Errorf("%s, %s: got %d requests and %d damaged lines, want 3 and %d: %v", name, unit, len(all), stats.Damaged, want, stats.FirstProblems)
			}
			if want == 1 && !strings.Contains(fmt.Sprint(stats.FirstDamaged), "journalctl --all") {
				t.Errorf("%s: the problem description does not suggest a fix: %v", name, stats.FirstDamaged)
			}
		}
	}
}

// journald writes a notice in place of messages that it drops or cannot print. The notice
// is treated as damage only if it replaces one of Vault's lines.
func TestNotices(t *testing.T) {
	const (
		shortFormat = "Dec 18 15:21:04 host %s[12]: %s"
		jsonFormat  = `{"SYSLOG_IDENTIFIER":%q,"MESSAGE":%q}`
		journal     = "systemd-journald"
	)
	rows := strings.Split(strings.TrimSpace(string(batchLog(t, vaultlogtest.Config{}, 1, 3))), "\n")

	for name, c := range map[string]struct {
		format                string
		program, otherProgram string // the programs that write notice and otherNotice
		notice                string
		otherNotice           string
		want                  string // the fix that the problem description should suggest
	}{
		"not printable": {shortFormat, "vault", "backup", "[4.2K blob data]", "[4.2K blob data]", "journalctl --all"},
		"dropped": {
			shortFormat, journal, journal, "Suppressed 60 messages from vault.service", "Suppressed 60 messages from backup.service", "LogRateLimitIntervalSec=1us",
		},
		"dropped, as JSON": {
			jsonFormat, journal, journal, "Suppressed 60 messages from vault.service", "Suppressed 60 messages from backup.service", "LogRateLimitIntervalSec=1us",
		},
	} {
		logWith := func(program, notice string) []byte {
			var log strings.Builder
			for i, row := range rows {
				fmt.Fprintf(&log, c.format+"\n", "vault", row)
				if i == 2 {
					fmt.Fprintf(&log, c.format+"\n", program, notice)
				}
			}

			return []byte(log.String())
		}

		for _, prefilter := range []func([]byte) bool{nil, func([]byte) bool { return false }} {
			_, stats := scanText(t, logWith(c.program, c.notice), vaultlog.Filter{Prefilter: prefilter})
			if stats.Damaged != 1 || !strings.Contains(fmt.Sprint(stats.FirstDamaged), c.want) {
				t.Errorf("%s: got %d damaged lines, want 1 with %q: %v", name, stats.Damaged, c.want, stats.FirstProblems)
			}
			if _, stats = scanText(t, logWith(c.otherProgram, c.otherNotice), vaultlog.Filter{Prefilter: prefilter}); stats.Damaged != 0 {
				t.Errorf("%s, other program: got %d damaged lines, want 0: %v", name, stats.Damaged, stats.FirstProblems)
			}
		}
	}
}

// A truncated line is treated as damage even if the prefilter rejects it, because the lost
// part might have matched.
func TestTruncatedLineBypassesPrefilter(t *testing.T) {
	rows := strings.SplitAfter(string(batchLog(t, vaultlogtest.Config{}, 1, 3)), "\n")
	rows[2] = rows[2][:len(rows[2])/2] + "\n"
	all, stats := scanText(t, []byte(strings.Join(rows, "")), vaultlog.Filter{Prefilter: func([]byte) bool { return false }})
	if len(all) > 0 || stats.Damaged != 1 {
		t.Errorf("got %d requests and %d damaged lines, want 0 and 1: %v", len(all), stats.Damaged, stats.FirstProblems)
	}
}

// A line that a log shipper has truncated must be detected, wherever it was cut.
func TestTruncatedLines(t *testing.T) {
	rows := strings.Split(strings.TrimSpace(string(batchLog(t, vaultlogtest.Config{}, 1, 3))), "\n")
	timeFirst := func(row string) string { // OpenBao's member order
		auth, rest, _ := strings.Cut(row, `,"time":`)
		return `{"time":` + strings.TrimSuffix(rest, "}") + "," + auth[1:] + "}"
	}

	for name, c := range map[string]struct {
		wrap   func(text string) string
		marker string // text that the shipper puts in place of the truncated part
	}{
		"plain":   {wrap: func(text string) string { return text }},
		"rsyslog": {wrap: func(text string) string { return "<134>Dec 18 15:21:04 host vault[12]: " + text }},
		"AWS":     {wrap: func(text string) string { return `{"timestamp":1,"message":` + strconv.Quote(text) + `}` }, marker: "[Truncated...]"},
		"Fluentd": {wrap: func(text string) string { return `{"container_name":"vault","log":` + strconv.Quote(text) + `}` }},
		"Filebeat": {wrap: func(text string) string {
			return `{"message":` + strconv.Quote(text) + `,"log":{"flags":["truncated"]}}`
		}},
		"Datadog": {wrap: func(text string) string {
			return `{"id":"a","attributes":{"service":"vault","message":` + strconv.Quote(text) + `}}`
		}, marker: "...TRUNCATED..."},
		"Google": {wrap: func(text string) string {
			return `{"split":{"index":0,"totalSplits":2,"uid":"a"},"textPayload":` + strconv.Quote(text) + `}`
		}},
		"Splunk's CSV": {wrap: func(text string) string {
			return `"2026-12-18T15:21:04.000+0000","` + strings.ReplaceAll(text, `"`, `""`) + `",vault`
		}},
		"Graylog": {wrap: func(text string) string {
			return `{"version":"1.1","host":"a","short_message":` + strconv.Quote(text) + `,"_container_name":"vault"}`
		}, marker: "…"},
	} {
		for _, order := range []func(string) string{func(row string) string { return row }, timeFirst} {
			for cut := 100; cut < len(rows[2])-1; cut += 97 {
				log := ""
				for i, row := range rows {
					row = order(row)
					if i == 2 {
						row = row[:cut] + c.marker
					}
					log += c.wrap(row) + "\n"
				}

				if _, stats := scanText(t, []byte(log), vaultlog.Filter{}); stats.Damaged != 1 {
					t.Errorf("%s, truncated at %d bytes: got %d damaged lines, want 1: %v\n%s", name, cut, stats.Damaged, stats.FirstProblems, order(rows[2])[:cut])
				}
			}
		}
	}
}

// A line that is just under the 32 MiB limit must still be read.
func TestLongLine(t *testing.T) {
	realtest.Long(t)
	validLog := batchLog(t, vaultlogtest.Config{}, 1, 2)
	logWithLongLine := bytes.Replace(validLog, []byte("Go-http-client/1.1"), bytes.Repeat([]byte("a"), logscan.MaxLine-10_000), 1)
	all, stats := scanText(t, logWithLongLine, vaultlog.Filter{})
	if len(all) != 2 {
		t.Fatalf("got %d entries, want 2", len(all))
	}
	expect.Equal(t, "stats.Problems", stats.Problems, 0)
	expect.Equal(t, "entries[1].Line", all[1].Line, 4)
}

// A corrupt file must be reported without preventing the other file from being read.
func TestCorruptGzip(t *testing.T) {
	gzipped := logscantest.Gzip(batchLog(t, vaultlogtest.Config{}, 1, 50))
	corrupt := bytes.Clone(gzipped)
	corrupt[len(corrupt)/2] ^= 0xff
	const intactRequestNumber = 60
	intactPath := testutil.TempFile(t, "good", batchLog(t, vaultlogtest.Config{}, intactRequestNumber, 1))
	for name, content := range map[string][]byte{
		"truncated":     gzipped[:len(gzipped)-20],
		"corrupt":       corrupt,
		"bad checksum":  slices.Concat(gzipped[:len(gzipped)-8], make([]byte, 8)),
		"trailing data": slices.Concat(gzipped, []byte("not gzip")),
	} {
		all, stats := scan(t, logscan.Source{Paths: []string{testutil.TempFile(t, "damaged", content), intactPath}}, vaultlog.Filter{})
		if problems := fmt.Sprint(stats.FirstProblems); !strings.Contains(problems, "truncated or corrupt") {
			t.Errorf("%s: the damage is not reported: %s", name, problems)
		}
		if !slices.Contains(requestNumbers(all), fmt.Sprintf("%x", intactRequestNumber)) {
			t.Errorf("%s: the intact file's request is not among the %d entries", name, len(all))
		}
	}
}

// In a hashed log, a failed HMAC can be recognized only by its result, which is the hash of
// the empty string. Until that hash has been learned from the log, every HMAC is treated as
// signed.
func TestHashedHMACs(t *testing.T) {
	goodItem, failedItem := vaultlogtest.Item{Input: "i"}, vaultlogtest.Item{Input: "j", Error: "no"}
	signature := vaultlogtest.Batch{Key: "k", Version: 1, Items: []vaultlogtest.Item{goodItem}}
	hmacs := func(items ...vaultlogtest.Item) vaultlogtest.Batch {
		return vaultlogtest.Batch{Verb: "hmac", Key: "k", Version: 1, Items: items}
	}

	for name, c := range map[string]struct {
		requests []vaultlogtest.Batch
		signed   []bool
	}{
		"hash not known":                       {requests: []vaultlogtest.Batch{hmacs(failedItem)}, signed: []bool{true}},
		"hash learned from a signature":        {requests: []vaultlogtest.Batch{signature, hmacs(failedItem), hmacs(goodItem)}, signed: []bool{true, false, true}},
		"hash learned from the same request":   {requests: []vaultlogtest.Batch{hmacs(goodItem, failedItem)}, signed: []bool{true, false}},
		"hash learned from an earlier request": {requests: []vaultlogtest.Batch{hmacs(failedItem, failedItem, goodItem), hmacs(failedItem)}, signed: []bool{false, false, true, false}},
	} {
		var b bytes.Buffer
		log := vaultlogtest.New(&b, vaultlogtest.Config{})

		for _, batch := range c.requests {
			batch.Time = noon
			if err := log.Write(batch); err != nil {
				t.Fatal(err)
			}
		}

		all, _ := scanText(t, b.Bytes(), vaultlog.Filter{})
		var got []bool
		for i := range all {
			for _, it := range all[i].items {
				got = append(got, it.signed)
			}
		}
		if !slices.Equal(got, c.signed) {
			t.Errorf("%s: got %v, want %v", name, got, c.signed)
		}
	}
}

func onlyEntry(t *testing.T, line string) entry {
	t.Helper()
	all, _ := scanLine(t, line)
	if len(all) != 1 {
		t.Fatalf("got %d entries from %s, want 1", len(all), line)
	}
	return all[0]
}

// To avoid missing a signature, Scan yields an item even for an input without a result, or
// a result without an input. An input without a result is treated as signed unless there is
// an error.
func TestUnevenResults(t *testing.T) {
	for name, c := range map[string]struct {
		request, response string // the "data" members
		items             []item
		err               string
	}{
		"more results than inputs": {
			request:  `{"batch_input":[{"input":"a"}]}`,
			response: `{"batch_results":[{"key_version":1},{"key_version":2}]}`,
			items:    []item{{input: "a", version: 1, signed: true}, {version: 2, signed: true}},
		},
		"fewer results than inputs": {
			request:  `{"batch_input":[{"input":"a"},{"input":"b"}]}`,
			response: `{"batch_results":[{"key_version":1}]}`,
			items:    []item{{input: "a", version: 1, signed: true}, {input: "b", signed: true}},
		},
		"capitalized input member": { // names are case-sensitive
			request:  `{"batch_input":[{"input":"a"},{"Input":"b"}]}`,
			response: `{"batch_results":[{"key_version":1}]}`,
			items:    []item{{input: "a", version: 1, signed: true}, {signed: true}},
		},
		"capitalized batch_input member": { // treated as a non-batch request without an input
			request:  `{"Batch_Input":[{"input":"a"}]}`,
			response: `{"key_version":1,"signature":"s"}`,
			items:    []item{{version: 1, signed: true}},
		},
		"non-string input": {
			request:  `{"input":["a"]}`,
			response: `{"error":"hmac-sha256:x"}`,
			items:    []item{{input: `["a"]`}},
			err:      "hmac-sha256:x",
		},
	} {
		e := onlyEntry(t, fmt.Sprintf(`{"request":{"data":%s,"id":"i","operation":"update","path":"transit/sign/k"},`+
			`"response":{"data":%s},"time":"2026-03-01T12:00:00Z","type":"response"}`, c.request, c.response))
		if !slices.Equal(e.items, c.items) {
			t.Errorf("%s: items = %+v, want %+v", name, e.items, c.items)
		}
		check(t, name+": error", e.Error, c.err)
	}
}

// Vault does not log the result of a wrapped response (X-Vault-Wrap-TTL), so the request is
// treated as signed unless it has an error. The test's lines are modeled on the output of
// Vault 1.21.2.
func TestWrappedResponse(t *testing.T) {
	const (
		wrappedResponse  = `"response":{"mount_point":"transit/","mount_type":"transit","wrap_info":{"creation_path":"transit/sign/k","ttl":60}}`
		rejectedResponse = `"error":"1 error occurred: permission denied","response":{"data":{"error":"hmac-sha256:x"}}`
	)

	for _, c := range []struct {
		verb, data string // of the request
		response   string
		items      []item
	}{
		{
			verb: "sign", data: `{"batch_input":[{"input":"a","reference":"r"},{"input":"b"}]}`, response: wrappedResponse,
			items: []item{{input: "a", reference: "r", signed: true}, {input: "b", signed: true}},
		},
		{verb: "sign", data: `{"input":"a"}`, response: wrappedResponse, items: []item{{input: "a", signed: true}}},
		{verb: "hmac", data: `{"batch_input":[{"input":"a"}]}`, response: wrappedResponse, items: []item{{input: "a", signed: true}}},
		{verb: "hmac", data: `{"input":"a"}`, response: wrappedResponse, items: []item{{input: "a", signed: true}}},
		{verb: "sign", data: `{"batch_input":[{"input":"a"}]}`, response: rejectedResponse, items: []item{{input: "a"}}},
		{verb: "sign", data: `{"input":"a"}`, response: rejectedResponse, items: []item{{input: "a"}}},
	} {
		line := fmt.Sprintf(`{"request":{"data":%s,"id":"i","operation":"update","path":"transit/%s/k","wrap_ttl":60},`+
			`%s,"time":"2026-03-01T12:00:00Z","type":"response"}`, c.data, c.verb, c.response)
		if e := onlyEntry(t, line); !slices.Equal(e.items, c.items) {
			t.Errorf("%s: items = %+v, want %+v", line, e.items, c.items)
		}
	}
}

func TestIndependentOfGOMAXPROCS(t *testing.T) {
	const n = 400
	path := testutil.TempFile(t, "audit.log", batchLog(t, vaultlogtest.Config{}, 1, n))
	originalProcs := runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(originalProcs)
	want, wantStats := scan(t, logscan.Source{Paths: []string{path}}, vaultlog.Filter{})
	if first := requestNumbers(want)[:3]; !slices.Equal(first, []string{"1", "2", "3"}) {
		t.Fatal(first)
	}
	for _, processors := range []int{2, 7} {
		runtime.GOMAXPROCS(processors)
		got, stats := scan(t, logscan.Source{Paths: []string{path}}, vaultlog.Filter{})
		if len(got) != n || !slices.EqualFunc(got, want, sameEntry) {
			t.Errorf("%d processors: the %d entries differ from those with one processor", processors, len(got))
			continue
		}
		for i := range got {
			if !bytes.Equal(got[i].RequestData, want[i].RequestData) || !bytes.Equal(got[i].ResponseData, want[i].ResponseData) {
				t.Errorf("%d processors: entry %d has different data", processors, i)
			}
		}
		check(t, fmt.Sprint("stats with ", processors, " processors"), fmt.Sprint(stats), fmt.Sprint(wantStats))
	}
}

// Duplicates arise from copied files, a second audit device and overlapping files.
func TestDuplicate(t *testing.T) {
	log := batchLog(t, vaultlogtest.Config{}, 1, 5)
	otherDevice := batchLog(t, vaultlogtest.Config{Unhashed: unhashedKeys}, 1, 5)
	path := testutil.TempFile(t, "a", log)
	withSecondFile := func(content []byte) []string { return []string{path, testutil.TempFile(t, "b", content)} }
	for name, files := range map[string][]string{
		"same file twice":             {path, path},
		"full copy":                   withSecondFile(log),
		"gzipped copy":                withSecondFile(logscantest.Gzip(log)),
		"copy of the first half":      withSecondFile(log[:len(log)/2]),
		"copy without the first line": withSecondFile(log[bytes.IndexByte(log, '\n')+1:]),
		"second audit device":         withSecondFile(otherDevice),
		"concatenated":                {testutil.TempFile(t, "b", slices.Concat(log, log))},
	} {
		all, _ := scan(t, logscan.Source{Paths: files}, vaultlog.Filter{})
		all = slices.DeleteFunc(all, func(e entry) bool { return e.Duplicate })
		if got := requestNumbers(all); !slices.Equal(got, []string{"1", "2", "3", "4", "5"}) {
			t.Errorf("%s: got requests %q, want 1 to 5", name, got)
		}
	}
}

// Scan stops on a callback error, cancellation or a read error.
func TestScanStopsOnError(t *testing.T) {
	const n = 400
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", batchLog(t, vaultlogtest.Config{}, 1, n))}}

	t.Run("callback error", func(t *testing.T) {
		errStop := errors.New("stop")
		calls := 0
		_, err := vaultlog.Scan(t.Context(), source, vaultlog.Filter{}, func(*vaultlog.Entry) error {
			calls++
			if calls == 10 {
				return errStop
			}
			return nil
		})

		if !errors.Is(err, errStop) || calls != 10 {
			t.Errorf("got %d calls and error %v, want 10 and the callback's error", calls, err)
		}
	})

	t.Run("canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		calls := 0
		_, err := vaultlog.Scan(ctx, source, vaultlog.Filter{}, func(*vaultlog.Entry) error {
			calls++
			cancel()
			return nil
		})
		if !errors.Is(err, context.Canceled) || calls == n {
			t.Errorf("got %d calls and error %v, want an early stop with context.Canceled", calls, err)
		}
	})

	t.Run("read error", func(t *testing.T) {
		errRead := errors.New("read failed")
		source := logscan.Source{Paths: []string{logscan.Stdin}, Stdin: &failingReader{content: []byte("{}\n"), err: errRead}}
		_, err := vaultlog.Scan(t.Context(), source, vaultlog.Filter{}, nil)
		if !errors.Is(err, errRead) {
			t.Error(err)
		}
	})
}

type failingReader struct {
	content []byte
	err     error
}

func (f *failingReader) Read(p []byte) (int, error) {
	if len(f.content) == 0 {
		return 0, f.err
	}
	n := copy(p, f.content)
	f.content = f.content[n:]
	return n, nil
}

func TestHashed(t *testing.T) {
	hash := vaultlogtest.New(nil, vaultlogtest.Config{}).Hash("x")
	for v, want := range map[string]bool{
		hash: true, hash[:75]: false, hash + "0": false, "": false, strings.ToUpper(hash): false,
		"hmac-sha256:" + strings.Repeat("g", 64): false, "hmac-sha512:" + strings.Repeat("0", 64): false,
	} {
		check(t, fmt.Sprintf("Hashed(%q)", v), vaultlog.Hashed([]byte(v)), want)
	}
	for i := len("hmac-sha256:"); i < len(hash); i++ {
		v := []byte(hash)
		for char := range 256 {
			v[i] = byte(char)
			want := strings.IndexByte("0123456789abcdef", byte(char)) >= 0
			check(t, fmt.Sprintf("Hashed(%q)", v), vaultlog.Hashed(v), want)
		}
	}
}

// The deployment is named "shop", so only its roles are given a title such as "the issuer".
func TestNames(t *testing.T) {
	for role, want := range map[string]string{
		"shop-issuer": "the issuer (shop-issuer)", "shop-keeper": "the keeper (shop-keeper)", "Shop-Issuer": "the issuer (Shop-Issuer)",
		"nightly-issuer": "nightly-issuer", "signet-issuer": "signet-issuer",
		vaultlogtest.NoRole: "approle", // falls back to the display name
	} {
		request := vaultlogtest.Request{Path: "transit/sign/k", Requester: vaultlogtest.Identity{Role: role}}
		all, _ := scanText(t, singleRequestLog(t, vaultlogtest.Config{}, request), vaultlog.Filter{Name: "shop"})
		if len(all) != 1 {
			t.Fatalf("%s: got %d entries, want 1", role, len(all))
		}
		check(t, "name of "+role, all[0].Name(), want)
	}
}

// The metadata of a manually created token must be ignored, because the token's creator
// controls it.
func TestManualToken(t *testing.T) {
	for want, identity := range map[string]vaultlogtest.Identity{
		"signet-issuer (SecretID for app1)": {Host: "app1"},
		"a manually created Vault token":    {Host: "app1", DisplayName: "token-approle"},
		"a root token":                      {Host: "app1", DisplayName: "token", Policies: []string{"root"}},
		"root":                              {Role: vaultlogtest.NoRole, DisplayName: "root", Policies: []string{"root"}},
	} {
		all, _ := scanText(t, singleRequestLog(t, vaultlogtest.Config{}, vaultlogtest.Request{Path: "transit/sign/k", Requester: identity}), vaultlog.Filter{})
		if len(all) != 1 {
			t.Fatalf("%s: got %d entries, want 1", want, len(all))
		}
		check(t, "name", all[0].Name(), want)
	}
}
