package reconcile_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
)

// nulBytes simulates the NUL bytes that can replace part of a file after a power loss or
// disk error.
var nulBytes = strings.Repeat("\x00", 3000)

// foreignKeyLog returns an audit log of n signing requests, one per second, for a key that
// does not belong to Signet. Each request takes up two lines.
func foreignKeyLog(t *testing.T, n int) string {
	t.Helper()
	var b strings.Builder
	log := vaultlogtest.New(&b, vaultlogtest.Config{})
	for i := range n {
		err := log.Write(vaultlogtest.Batch{
			Time: time.Date(2026, 11, 27, 12, 0, i, 0, time.UTC), Key: "other", Version: 1, Params: map[string]string{}, Items: []vaultlogtest.Item{{Input: "i", Reference: "r"}},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

// Damaged lines are reported because they may have recorded a signature. Lines written by
// other programs are not treated as damage. Neither is an unfinished last line, because
// Vault may still be writing it.
func TestDamagedLog(t *testing.T) {
	intact := foreignKeyLog(t, 100)
	rows := slices.Collect(strings.Lines(intact)) // 200 lines
	join := func(rows []string) string { return strings.Join(rows, "") }
	unfinished := intact[:len(intact)-40]
	compressed := string(logscantest.Gzip(intact))

	manyTruncated := slices.Clone(rows)
	for i := 1; i < len(rows); i += 4 { // truncates 50 of the 200 lines
		manyTruncated[i] = rows[i][:len(rows[i])/2] + "\n"
	}

	for name, c := range map[string]struct {
		log     string
		damaged int // expected number of findings, which is capped at 20
		message string
	}{
		"intact":                          {log: intact},
		"gzip":                            {log: compressed},
		"unfinished last line":            {log: unfinished},
		"lines from another program":      {log: "==> Vault server started!\n{\"level\":\"info\"}\n" + intact},
		"NUL bytes at the end":            {log: intact + nulBytes},
		"unfinished line, then NUL bytes": {log: unfinished + nulBytes},

		"NUL bytes in place of three lines": {log: join(rows[:9]) + nulBytes + join(rows[12:]), damaged: 1, message: "NUL bytes"},
		"NUL bytes on a separate line":      {log: join(rows[:9]) + nulBytes + "\n" + join(rows[12:]), damaged: 1, message: "NUL bytes"},
		"NUL bytes replace a newline too":   {log: strings.TrimSpace(join(rows[:9])) + nulBytes + "\n" + join(rows[12:]), damaged: 1, message: "NUL bytes"},
		"NUL bytes within a line":           {log: join(rows[:9]) + nulBytes + rows[9][len(rows[9])-20:] + join(rows[10:]), damaged: 1, message: "NUL bytes"},

		"one line truncated":   {log: rows[0] + rows[1][:200] + "\n" + join(rows[2:]), damaged: 1, message: "torn"},
		"many lines truncated": {log: join(manyTruncated), damaged: 20, message: "and 30 more locations"},
		"gzip file truncated":  {log: compressed[:len(compressed)-200], damaged: 1, message: "truncated or corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "audit.log", c.log)
			// Both the audit log and the issuance records end long before Until.
			got := compare(t, reconcile.Config{
				Log:     logscan.Source{Paths: []string{path}},
				Keys:    reconcile.KeysOf(rings, macKey, nil),
				Records: logscan.Source{Paths: []string{logscan.Stdin}, Stdin: strings.NewReader(worldWith(unhashedLog, noEvent).records())},
				Until:   time.Date(2026, 11, 27, 13, 0, 0, 0, time.UTC),
			}, t.TempDir())
			var damaged []reconcile.Finding
			for i := range got.findings {
				if got.findings[i].Kind == reconcile.DamagedLog {
					damaged = append(damaged, got.findings[i])
				}
			}
			if len(damaged) != c.damaged {
				t.Fatalf("got %d findings, want %d: %+v", len(damaged), c.damaged, got.findings)
			}
			for i := range damaged {
				if !strings.HasPrefix(damaged[i].Log, path+":") {
					t.Errorf("got location %q, want a location in the audit log", damaged[i].Log)
				}
			}
			if !strings.Contains(fmt.Sprint(damaged), c.message) {
				t.Errorf("no message contains %q: %+v", c.message, damaged)
			}
			// The result is inconclusive even for an intact log, because the log ends
			// before Until.
			if got.summary.Total() != 0 || got.summary.Verdict != reconcile.Inconclusive {
				t.Errorf("got %+v, want an inconclusive result", got.summary)
			}
		})
	}
}

// This test removes ten signatures from the audit log but keeps their issuance records. If
// NUL bytes take the place of the signatures, only the damage is reported. NUL bytes at the
// end of the last file are not treated as damage.
func TestOverwrittenSignatures(t *testing.T) {
	for name, c := range map[string]struct {
		// files returns the contents of the log files, given the parts of the log that
		// precede and follow the removed signatures.
		files func(before, after string) []string
		want  reconcile.Verdict
		atEnd bool // the log ends early, which is not damage
	}{
		"lines removed": {
			files: func(before, after string) []string { return []string{before + after} },
			want:  reconcile.Found,
		},
		"NUL bytes in a file": {
			files: func(before, after string) []string { return []string{before + nulBytes + after} },
			want:  reconcile.Inconclusive,
		},
		"NUL bytes and a newline in a file": {
			files: func(before, after string) []string { return []string{before + nulBytes + "\n" + after} },
			want:  reconcile.Inconclusive,
		},
		"NUL bytes at the end of a rotated file": {
			files: func(before, after string) []string { return []string{before + nulBytes, after} },
			want:  reconcile.Inconclusive,
		},
		"NUL bytes at the beginning of the next file": {
			files: func(before, after string) []string { return []string{before, nulBytes + "\n" + after} },
			want:  reconcile.Inconclusive,
		},
		"NUL bytes at the end of the last file": {
			files: func(before, _ string) []string { return []string{before + nulBytes} },
			want:  reconcile.Inconclusive,
			atEnd: true,
		},
		"NUL bytes at the end of both audit devices' logs": {
			files: func(before, _ string) []string { return []string{before + nulBytes, before + nulBytes} },
			want:  reconcile.Inconclusive,
			atEnd: true,
		},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			w := worldWith(form, func(w *world) {
				for range 5 { // ten signatures
					w.issueTokens("r1", ring, 2)
					// Together, these pauses far exceed Config.Margin, but each is shorter
					// than logscan.MaxSilence.
					w.advance(5 * time.Second)
				}
			})

			before := string(w.logPart(ourSalt, 0, w.eventStart))
			after := string(w.logPart(ourSalt, w.eventEnd, len(w.entries)))
			cfg := w.config()
			cfg.Log.Paths = nil
			dir := t.TempDir()
			for i, log := range c.files(before, after) {
				path := filepath.Join(dir, fmt.Sprint("audit.log.", i))
				testutil.WriteFile(t, path, log)
				cfg.Log.Paths = append(cfg.Log.Paths, path)
			}

			got := compare(t, cfg, t.TempDir())
			if got.summary.Verdict != c.want {
				t.Errorf("%s: got %s, want %s: %+v", name, got.summary.Verdict, c.want, got.findings)
			}

			wantDamaged := 0
			if c.want == reconcile.Inconclusive && !c.atEnd {
				wantDamaged = 1
			}
			if n := got.summary.Findings[reconcile.DamagedLog]; n != wantDamaged {
				t.Errorf("%s: got %d damaged locations, want %d: %+v", name, n, wantDamaged, got.findings)
			}
		})
	}
}
