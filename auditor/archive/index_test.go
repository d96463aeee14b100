package archive_test

import (
	"testing"
	"time"

	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/testutil/expect"
)

// createDays creates a file for each of n days up to January 1, whose path has the given time layout.
func createDays(t *testing.T, layout string, n int) {
	t.Helper()
	for day := range n {
		create(t, january(1-day).Format(layout), "")
	}
}

func TestIndexAgreesWithPattern(t *testing.T) {
	for pattern, layout := range map[archive.Pattern]string{
		"*/%Y%m%d*/vault.*":    "recent/20060102-x/vault.log",
		"%Y/%m/%d/vault":       "2006/01/02/vault",
		"./%Y/%m//%d/vault":    "2006/01/02/vault",
		"logs/*-%d.%m.%Y.log*": "logs/node-02.01.2006.log",
	} {
		t.Run(string(pattern), func(t *testing.T) {
			t.Chdir(t.TempDir())
			createDays(t, layout, 70)

			index := archive.NewIndex(pattern)
			for day := -75; day < 5; day++ {
				want, err := pattern.Day(january(day))
				expect.Equal(t, "the pattern's error", err, nil)
				got, err := index.Day(january(day))
				expect.Equal(t, "the index's error", err, nil)
				expect.Equal(t, "files of "+january(day).Format(time.DateOnly), got, want)
			}
		})
	}
}

// Listing a directory allocates for each of its entries.
func TestSelectIsLinear(t *testing.T) {
	allocations := func(days int) float64 {
		t.Chdir(t.TempDir())
		createDays(t, "20060102/vault.log", days)
		return testing.AllocsPerRun(1, func() {
			s, err := archive.Pattern("%Y%m%d*/vault.*").Select(logscan.Span{From: january(2 - days)}, 0, 0, january(2))
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "files", len(s.Files), days)
		})
	}

	if few, many := allocations(60), allocations(360); many > 9*few {
		t.Errorf("six times the days took %.0f times the allocations, want at most 9", many/few)
	}
}
