// Package finding defines the format in which Signet reports alarms about keys, as well as
// problems with its configuration, Vault or Redis.
package finding

import (
	"fmt"
	"strconv"
)

// Severity classifies a finding.
type Severity string

// Severity levels.
const (
	Fail    Severity = "fail"    // Signet cannot work, or a guarantee in docs/deploy/vault.md does not hold
	Warn    Severity = "warn"    // Signet works, but something is at risk
	Unknown Severity = "unknown" // the check could not run
)

// A Finding describes a problem or a check that could not run.
type Finding struct {
	Severity Severity `json:"severity"`
	// Where locates the problem. It can be a setting such as
	// rings[0].publish_delay, a Vault path or identity, a key ring, or a server. It is
	// empty if the problem applies to a whole file.
	Where string `json:"where"`
	// Line is the 1-based line number of the setting, or zero if there is none.
	// [Finding.In] moves it into the Where field.
	Line    int    `json:"-"`
	Problem string `json:"problem"`
	// Summary, if set, is Problem without its details, which may quote a server's error.
	Summary string `json:"-"`
	// Remedy describes how to fix the problem. Commands are enclosed in backticks.
	Remedy string `json:"remedy"`
	// Topic, if set, distinguishes a group of findings from others with the same Where.
	Topic string `json:"-"`
	// Setting, if set, names the server's setting that the finding is about.
	Setting string `json:"-"`
	// Unreported marks a warning that says only that a server does not reveal a setting.
	Unreported bool `json:"-"`
}

// In returns a copy of f with the file name and line number prepended to the Where field,
// as in "signet.yaml:12: issuer".
func (f Finding) In(file string) Finding {
	where := file
	if f.Line > 0 {
		where += ":" + strconv.Itoa(f.Line)
	}
	if f.Where != "" {
		where += ": " + f.Where
	}
	f.Where = where
	f.Line = 0
	return f
}

// Text formats f as one line, without its severity.
func (f Finding) Text() string { return f.Where + ": " + f.Description() }

// Description returns the problem and its remedy, if any.
func (f Finding) Description() string {
	if f.Remedy == "" {
		return f.Problem
	}
	return f.Problem + "; " + f.Remedy
}

func (f Finding) String() string { return fmt.Sprintf("%-8s %s", f.Severity, f.Text()) }
