package rsyslog_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestGuideTakesTenCommands counts from prepare.sh to the schedule, for Vault's owner with one
// replica and one Vault node, who takes the rsyslog variant before the ordinary steps. Each side of
// a pipe counts, and so does a Vault command in the prose.
func TestGuideTakesTenCommands(t *testing.T) {
	t.Parallel()
	guide := doctest.Read(t, "docs/audit/hosts.md")
	guide.Text = guide.Section(t, "Ship both logs with rsyslog").Text + guide.Text
	guide.Text = regexp.MustCompile("(?s)^.*?systemctl enable --now.*?```\n").FindString(guide.Text)

	commands := regexp.MustCompile(`[^\n|&;]+`).FindAllString(guide.Commands(t), -1)
	if !strings.Contains(commands[0], "prepare.sh") || !strings.Contains(commands[len(commands)-2], "signet audit check") {
		t.Errorf("got %q, want prepare.sh first, and the check just before the schedule", commands)
	}
	commands = append(commands, regexp.MustCompile("`(vault|sudo) [^`]+`").FindAllString(guide.Prose(), -1)...)
	if len(commands) > 10 {
		t.Errorf("got %d commands, want at most 10:\n%s", len(commands), strings.Join(commands, "\n"))
	}
	if wait := regexp.MustCompile(`(?i).*\b(wait|sleep)\b.*`).FindString(guide.Text); wait != "" {
		t.Errorf("the guide makes its reader wait: %s", wait)
	}
}
