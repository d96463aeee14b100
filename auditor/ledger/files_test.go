package ledger_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/ledger"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestChangingSinceDropsNothing(t *testing.T) {
	t.Parallel()
	early := gap(0, "the logs begin late")
	early.LogStart = day(0).Add(time.Hour)
	stories{
		"past the installation":    {"clean", func(s *site) { s.run(early); s.since = day(1); s.night() }},
		"past another gap too":     {"open clean", func(s *site) { s.run(early, gap(0, "noon")); s.since = day(1); s.night(gap(0, "noon")) }},
		"forward":                  {"misuse clean", func(s *site) { s.run(forged(0, "a")); s.since = day(1); s.night() }},
		"forward while days wait":  {"open open clean", func(s *site) { s.ended, s.maxDays = 3, 1; s.run(); s.since = day(2) }},
		"back within the same day": {"open", func(s *site) { s.since = day(0).Add(time.Hour); s.run(); s.since = day(0) }},
		"another time zone":        {"clean", func(s *site) { s.run(); s.since = day(0).In(time.FixedZone("", -8*3600)) }},
	}.check(t)
}

func TestLoadRejectsMistypedYear(t *testing.T) {
	t.Parallel()
	if _, err := ledger.Load(t.TempDir(), day(0).AddDate(-2000, 0, 0), day(1)); err == nil {
		t.Error("got no error")
	}
}

const resultStart = `{"v":1,"from":"2025-12-30T00:00:00Z",`

var unusableResults = map[string]struct{ text, want string }{
	"empty":              {"", "restore it"},
	"null":               {"null", "format version 0"},
	"newer":              {`{"state":{},"v":2}`, "use that version"},
	"another day":        {`{"v":1,"from":"2025-12-29T00:00:00Z","state":"clean","verdict":"clean"}`, "result of 2025-12-29"},
	"unknown state":      {resultStart + `"state":"closed"}`, "does not match"},
	"clean with misuse":  {resultStart + `"state":"clean","verdict":"clean","earlier_findings":[{}]}`, "does not match"},
	"accepted by nobody": {resultStart + `"state":"accepted","verdict":"clean"}`, "does not match"},
	"accepted in part":   {resultStart + `"state":"accepted","verdict":"findings","acceptances":{"a":{}}}`, "does not match"},
}

func TestUnusableResultIsOpenAndKept(t *testing.T) {
	t.Parallel()
	for name, c := range unusableResults {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			testutil.WriteFile(t, s.firstPath(), c.text)
			s.run()
			d := s.load()[0]
			expect.Equal(t, "State", d.State, ledger.Open)
			expect.Equal(t, "Unreadable", d.Unreadable(), true)
			if !strings.Contains(d.WhyOpen(), c.want) {
				t.Errorf("WhyOpen = %q, want it to contain %q", d.WhyOpen(), c.want)
			}
		})
	}
}

func FuzzLoad(f *testing.F) {
	for _, c := range unusableResults {
		f.Add(c.text)
	}
	f.Add(resultStart + `"state":"open","shown":{"export":{"ids":["a"],"digests":["b"]}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		s := newSite(t)
		testutil.WriteFile(t, s.firstPath(), text)
		s.run()
		if days := s.load(); len(days) != 1 || (days[0].State == ledger.Clean && days[0].HasMisuse()) {
			t.Errorf("got %+v", days)
		}
	})
}

func TestLockWaitsForOtherRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "results")
		first, err := ledger.Lock(t.Context(), dir, func() { t.Error("the first run waits") })
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if _, err := ledger.Lock(ctx, dir, cancel); err == nil {
			t.Fatal("two runs hold the lock")
		}
		second, err := ledger.Lock(t.Context(), dir, func() { _ = first.Close() })
		if err != nil {
			t.Fatal(err)
		}
		_ = second.Close()
	})
}

func TestDamagedResultClosesNoDay(t *testing.T) {
	t.Parallel()
	for name, rest := range map[string]string{
		"findings of another type": `"state":"clean","verdict":"clean","earlier_findings":"a"}`,
		"clean without a verdict":  `"state":"clean"}`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			testutil.WriteFile(t, s.firstPath(), resultStart+rest)
			if d := s.load()[0]; d.State != ledger.Open || !d.Unreadable() {
				t.Errorf("got %+v, want an unreadable day", d)
			}
		})
	}
}

func TestResultDamagedDuringRunIsKept(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run(forged(0, "a"))
	days := s.load()
	testutil.WriteFile(t, s.firstPath(), "{")
	if err := s.try(days); err != nil || !days[0].Unreadable() {
		t.Errorf("got %+v and %v, want an unreadable day", days[0], err)
	}
	if got := string(testutil.ReadFile(t, s.firstPath())); got != "{" {
		t.Errorf("the file was replaced with %s", got)
	}
}

func TestResultDeletedDuringRunKeepsItsFindings(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run(forged(0, "a"), unsigned(0, 1))
	days := s.load()
	if err := os.Remove(s.firstPath()); err != nil {
		t.Fatal(err)
	}
	s.logs = nil
	if err := s.try(days); err != nil || len(days[0].Earlier) != 2 {
		t.Errorf("got %+v and %v, want both findings", days[0], err)
	}
}

func TestUnusableResultBlocksNoOtherDay(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.ended, s.maxDays = 3, 2
	testutil.WriteIn(t, s.dir, day(1).Format(time.DateOnly)+".json", "")
	testutil.WriteIn(t, s.dir, "notes.txt", "")
	s.run()
	if got, want := states(s.load()), "clean open clean"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFullDiskKeepsOldResult(t *testing.T) {
	t.Parallel()
	path := testutil.TempFile(t, "result.json", "old")
	err := ledger.ReplaceDurably(path, func(io.Writer) error { return syscall.ENOSPC })
	if got := string(testutil.ReadFile(t, path)); !errors.Is(err, syscall.ENOSPC) || got != "old" {
		t.Errorf("got %q and %v, want the old result and the error", got, err)
	}
}
