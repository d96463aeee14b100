package auditcmd

import (
	"regexp"
	"strings"
	"testing"
)

var cellGap = regexp.MustCompile(`  +`)

// compact removes what a terminal's layout may change in a sentence.
func compact(text string) string { return strings.Join(strings.Fields(withoutZones(text)), "") }

// wantOnScreen checks that screen has each of parts, however it is wrapped.
func wantOnScreen(t *testing.T, screen string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(compact(screen), compact(part)) {
			t.Errorf("the terminal lacks %q:\n%s", part, screen)
		}
	}
}

func wantOffScreen(t *testing.T, screen string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(compact(screen), compact(part)) {
			t.Errorf("the terminal shows %q:\n%s", part, screen)
		}
	}
}

// wantNoImitation checks that no line begins like verdict, and that the terminal would break none.
func wantNoImitation(t *testing.T, screen, verdict string) {
	t.Helper()
	if strings.Contains("\n"+screen, "\n"+verdict) {
		t.Errorf("a line begins with %q:\n%s", verdict, screen)
	}
	for line := range strings.SplitSeq(screen, "\n") {
		if len(line) > 80 {
			t.Errorf("the terminal would break %q", line)
		}
	}
}

// imitation returns text that would continue with verdict on a new line if it were printed whole,
// whichever column it starts in.
func imitation(verdict string) string {
	return "`" + strings.Repeat(verdict+" ", 20) + "`"
}
