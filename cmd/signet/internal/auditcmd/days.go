package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/auditor/logscan"
	"signet/config"
	"signet/internal/wait"
)

const (
	oneDay = 24 * time.Hour
	// lateLines covers a weekend's outage, because a shipper may date a line by its arrival.
	lateLines = 3 * oneDay
)

// sessionHistory returns how far before the period to look for revocations. By default, a session
// that outlives its revocation is used within a week, or it expires.
func sessionHistory(period logscan.Span) time.Duration {
	return max(config.DefaultIdle, period.To.Sub(period.From))
}

// loadDefaults reads the auditor section, whose settings stand in for omitted flags.
func (s *auditSources) loadDefaults(cmd *cobra.Command, cfg *config.Config) {
	s.defaults = *cmp.Or(cfg.Auditor, &config.Auditor{})
	if !cmd.Flags().Changed("audit-device") {
		s.device = cmp.Or(s.defaults.AuditDevice, s.device)
	}
	if len(s.vaultLogs) > 0 || cmd.Flags().Lookup("vault-log") == nil {
		s.defaults.VaultLog = ""
	}
	if len(s.records) > 0 {
		s.defaults.Records = ""
	}
}

func (s *auditSources) hasVaultLog() bool { return len(s.vaultLogs) > 0 || s.defaults.VaultLog != "" }

// selectDays finds the configured files for a period, and the records of the history before it.
func (s *auditSources) selectDays(cmd *cobra.Command, period logscan.Span, history time.Duration) (err error) {
	s.selected, s.emptyDays = nil, nil
	if pattern := s.defaults.VaultLog; pattern != "" {
		s.vaultLogs, err = s.filesOf(cmd, "auditor.vault_log", pattern, period, oneDay)
	}
	if pattern := s.defaults.Records; pattern != "" && err == nil {
		s.records, err = s.filesOf(cmd, "auditor.records", pattern, period, history)
	}
	return err
}

// retryIfArchived calls read, which must call selectDays and open the files. It starts again if a
// file was moved or compressed between those two steps. Once a file is open, that does no harm.
func (s *auditSources) retryIfArchived(cmd *cobra.Command, read func() error) error {
	for pause := time.Second; ; pause *= 2 {
		err := read()
		archived := errors.Is(err, os.ErrNotExist) && slices.ContainsFunc(s.selected, hasVanished)
		if !archived || s.anyStdin() || pause > 10*time.Minute {
			return err
		}
		cmd.PrintErrf("note: the files are being archived; starting again in %s\n", pause)
		if !wait.Sleep(cmd.Context(), pause) {
			return err
		}
	}
}

func hasVanished(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}

// filesOf returns the files of one log, prints their days, and adds to s.emptyDays.
func (s *auditSources) filesOf(cmd *cobra.Command, setting, pattern string, period logscan.Span, history time.Duration) (files []string, err error) {
	now := time.Now().UTC()
	end := slices.MinFunc([]time.Time{cmp.Or(period.To, now).UTC(), now}, time.Time.Compare)
	first := period.From.UTC().Add(-history).Truncate(oneDay)
	if first.Year() < minYear {
		first = firstYear(pattern, now)
	}
	var ranges []string
	var rangeStart string
	for day := first; day.Before(end.Add(lateLines)); day = day.Add(oneDay) {
		date := day.Format(time.DateOnly)
		found := globSettled(withDate(pattern, date))
		files = append(files, found...)
		switch {
		case len(found) == 0:
			rangeStart = ""
			// A log that merely starts late is reported with advice for a new installation.
			if len(files) > 0 && day.Add(oneDay).After(period.From) && !day.After(end) {
				s.emptyDays = append(s.emptyDays, day)
			}
		case rangeStart == "":
			rangeStart, ranges = date, append(ranges, date)
		default:
			ranges[len(ranges)-1] = rangeStart + " to " + date
		}
	}
	if len(files) == 0 {
		example := withDate(pattern, cmp.Or(period.From, end).UTC().Format(time.DateOnly))
		return nil, fmt.Errorf("%s matches no file in or near the period, such as %s: check the setting, and that this user can read the directories", setting, example)
	}
	cmd.PrintErrf("%s: reading %s\n", setting, strings.Join(ranges, ", "))
	s.selected = append(s.selected, files...)
	return files, nil
}

const minYear = 2020

// firstYear returns the start of the first year that has files, or else of the current year.
func firstYear(pattern string, now time.Time) time.Time {
	year := minYear
	for year < now.Year() && globSettled(withDate(pattern, fmt.Sprint(year, "-??-??"))) == nil {
		year++
	}
	return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC)
}

// withDate fills in a date of the form YYYY-MM-DD.
func withDate(pattern, date string) string {
	return strings.NewReplacer("%Y", date[:4], "%m", date[5:7], "%d", date[8:]).Replace(pattern)
}

// globSettled is like [filepath.Glob] for files that are being archived. It lists them until two
// listings agree, because one listing can miss a directory that moves. It omits NAME.gz while NAME
// exists, because gzip has then not finished.
func globSettled(pattern string) (files []string) {
	for try := range 5 {
		previous := files
		files, _ = filepath.Glob(pattern) // package config has validated the pattern
		if try > 0 && slices.Equal(files, previous) {
			break
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		original, compressed := strings.CutSuffix(file, ".gz")
		return compressed && slices.Contains(files, original)
	})
}
