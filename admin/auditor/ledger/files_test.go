package ledger_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/auditor/ledger"
	"signet/testutil"
)

func TestChangingSinceDropsNothing(t *testing.T) {
	t.Parallel()
	stories{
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
			if d := s.load()[0]; d.State != ledger.Open || !d.Unreadable() || !strings.Contains(d.WhyOpen(), c.want) {
				t.Errorf("got %+v, want an open day with %q", d, c.want)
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
