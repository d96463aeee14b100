package cli

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/internal/duration"
)

// ExpandGlobs expands the glob patterns among a flag's values. Each value is a path, a glob
// pattern, or "-" for stdin.
func ExpandGlobs(cmd *cobra.Command, flag string, values []string) ([]string, error) {
	var files []string
	for _, value := range values {
		_, statErr := os.Lstat(value)
		isPattern := statErr != nil && strings.ContainsAny(value, "*?[") // if a file has this exact name, it is not a pattern
		if !isPattern {
			files = append(files, value)
			continue
		}

		// This cannot be an error, because /var/log/* also matches other programs' directories.
		if err := archive.Pattern(value).CheckUndated(); err != nil {
			Warnf(cmd, "--%s: %v", flag, err)
		}
		matches, err := filepath.Glob(value)
		if err != nil || len(matches) == 0 {
			return nil, Usagef("--%s %s: no matching files", flag, value)
		}
		files = append(files, matches...)
	}
	return files, nil
}

// TimeHelp lists the formats that ParseTime accepts.
const TimeHelp = "an RFC 3339 time, a date, yesterday, today, or an age such as 1h or 7d"

// ParseTime parses the value of the named flag. It returns the zero time if text is empty.
func ParseTime(name, text string) (time.Time, error) {
	midnight := time.Now().UTC().Truncate(24 * time.Hour)
	switch text {
	case "":
		return time.Time{}, nil
	case "today":
		return midnight, nil
	case "yesterday":
		return midnight.AddDate(0, 0, -1), nil
	}

	if age, err := duration.Parse(text); err == nil && age > 0 {
		return time.Now().UTC().Add(-age).Truncate(time.Second), nil
	}

	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t, err = time.Parse(time.DateOnly, text)
	}
	if err != nil {
		return t, Usagef("--%s %s: use a time such as 2026-11-27T12:00:00Z, an age such as 1h or 7d, or a day (a date, yesterday or today), which means midnight UTC", name, text)
	}
	return t, nil
}

// LogSource returns a source that reads the given files. The name identifies the log in
// progress messages.
func LogSource(cmd *cobra.Command, paths []string, name string, progress *Progress) logscan.Source {
	return logscan.Source{
		Paths: paths,
		Stdin: cmd.InOrStdin(),
		Progress: func(done, total int64) {
			if total > 0 {
				progress.Printf("reading %s: %d of %d MB", name, done/1e6, total/1e6)
				return
			}
			progress.Printf("reading %s: %d MB", name, done/1e6)
		},
	}
}
