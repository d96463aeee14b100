package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/auditor/logscan"
	"signet/internal/wait"
)

// MinYear is the first year that is searched if a period has no start.
const MinYear = 2020

const oneDay = 24 * time.Hour

// A Selection holds the files of a log for a period.
type Selection struct {
	Files []string
	// Empty lists the days without shipped files that the period includes or ends at. A period
	// without a start begins with the first file.
	Empty []time.Time

	days []logscan.Span // the first and last of each run of days with files
}

// Select returns the files of a period, and of the given times before and after it. The period
// ends now at the latest.
func (p Pattern) Select(period logscan.Span, before, after time.Duration, now time.Time) (*Selection, error) {
	end := period.To
	if end.IsZero() || end.After(now) {
		end = now
	}
	first := period.From.UTC().Add(-before).Truncate(oneDay)
	if first.Year() < MinYear {
		first = p.firstYear(now)
	}

	s, index := &Selection{}, NewIndex(p)
	for day := first; day.Before(end.Add(after)); day = day.Add(oneDay) {
		files, err := index.Day(day)
		if err != nil {
			return nil, err
		}

		begun := day.Add(oneDay).After(period.From) && (!period.From.IsZero() || len(s.Files) > 0)
		if len(files) > 0 {
			s.add(day, files)
		}
		if begun && !day.After(end) && !slices.ContainsFunc(files, isShipped) {
			s.Empty = append(s.Empty, day)
		}
	}
	return s, nil
}

// Recent returns the files that may hold the lines of the given time before now.
func (p Pattern) Recent(d time.Duration, now time.Time) ([]string, error) {
	found, err := p.Select(logscan.Span{From: now}, d, logscan.MaxSilence, now) // a collector's clock may be ahead
	if err != nil {
		return nil, err
	}
	return found.Files, nil
}

// IsRestored reports whether a file is one of the runbook's copies of lost lines. Those are read
// too, but do not count as a day's files, because they may be empty or lack any part of the day.
func IsRestored(file string) bool { return restoredName.MatchString(filepath.Base(file)) }

// restoredName requires the runbook's Unix time, because operators chose their own names before.
var restoredName = regexp.MustCompile(`\.restored\.\d{10}\b`)

func isShipped(file string) bool { return !IsRestored(file) }

// firstYear returns the start of the first year that has files, or else of the current year.
func (p Pattern) firstYear(now time.Time) time.Time {
	year := MinYear
	for ; year < now.UTC().Year(); year++ {
		if files, _ := filepath.Glob(p.fill(strconv.Itoa(year), "??", "??")); len(files) > 0 {
			break
		}
	}
	return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC)
}

func (s *Selection) add(day time.Time, files []string) {
	s.Files = append(s.Files, files...)
	if n := len(s.days); n > 0 && day.Sub(s.days[n-1].To) == oneDay {
		s.days[n-1].To = day
		return
	}
	s.days = append(s.days, logscan.Span{From: day, To: day})
}

// Days names the days that have files, as in "2026-03-01 to 2026-03-04, 2026-03-06".
func (s *Selection) Days() string {
	var runs []string
	for _, run := range s.days {
		text := run.From.Format(time.DateOnly)
		if run.To.After(run.From) {
			text += " to " + run.To.Format(time.DateOnly)
		}
		runs = append(runs, text)
	}
	return strings.Join(runs, ", ")
}

// maxPause ends the retries after about 17 minutes.
const maxPause = 10 * time.Minute

// Retry calls read, which must select files and open them, and return those that it selected.
// If one was moved or compressed between the two steps, Retry calls pausing and starts again.
func Retry(ctx context.Context, read func() (selected []string, err error), pausing func(time.Duration)) error {
	for pause := time.Second; ; pause *= 2 {
		selected, err := read()
		if !errors.Is(err, os.ErrNotExist) || !slices.ContainsFunc(selected, isMissing) {
			return err
		}
		if pause > maxPause {
			return fmt.Errorf("the files keep moving; run the command again later: %w", err)
		}
		pausing(pause)
		if !wait.Sleep(ctx, pause) {
			return err
		}
	}
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}
