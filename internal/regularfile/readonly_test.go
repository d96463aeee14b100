package regularfile_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"signet/internal/regularfile"
)

func TestReadOnlyHintMentionsSystemdOnlyUnderSystemd(t *testing.T) {
	for invocationID, want := range map[string]string{
		"":         "mount a writable volume at /srv/signet",
		"4f1c09d2": "ReadWritePaths=/srv/signet",
	} {
		t.Setenv("INVOCATION_ID", invocationID)
		err := regularfile.WithReadOnlyHint("/srv/signet/jwks.json", syscall.EROFS)
		if !errors.Is(err, syscall.EROFS) || !strings.Contains(err.Error(), want) {
			t.Errorf("INVOCATION_ID=%q: got %v, want EROFS and %q", invocationID, err, want)
		}
		if got, want := strings.Contains(err.Error(), "systemd"), invocationID != ""; got != want {
			t.Errorf("INVOCATION_ID=%q: error mentions systemd = %t, want %t", invocationID, got, want)
		}
	}
}
