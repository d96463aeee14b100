// Package finding defines how Signet reports key alarms and problems with its
// configuration, Vault and Redis.
package finding

import (
	"fmt"
	"strconv"
)

// Severity classifies a finding.
type Severity string

// Severity levels.
const (
	Fail    Severity = "fail"    // Signet cannot work, or a guarantee in docs/vault.md does not hold
	Warn    Severity = "warn"    // Signet works, but something is at risk
	Unknown Severity = "unknown" // the check could not run
)

// A Finding is a problem, or a check that could not run.
type Finding struct {
	Severity Severity `json:"severity"`
	// Where locates the problem: a setting such as rings[0].publish_delay, a Vault path or
	// identity, a ring, or a server. It is empty for a whole file.
	Where string `json:"where"`
	// Line is the setting's 1-based line number, or zero. [Finding.In] folds it into Where.
	Line    int    `json:"-"`
	Problem string `json:"problem"`
	// Remedy says what to do, with commands in backticks.
	Remedy string `json:"remedy"`
}

// In returns f with the file and line prepended to Where, as in "signet.yaml:12: issuer".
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
func (f Finding) Text() string {
	text := f.Where + ": " + f.Problem
	if f.Remedy != "" {
		text += "; " + f.Remedy
	}
	return text
}

func (f Finding) String() string { return fmt.Sprintf("%-8s %s", f.Severity, f.Text()) }
