package server

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/audit/journal"
	"signet/config"
)

// TestRecordsOfRoot checks that a new file of issuance records belongs to the owner of its directory,
// even if root creates the file. Root does so when an operator tries out `signet serve` by hand. Later
// the owner of the directory runs the service, and must be able to write to the file. If the test does
// not run as root, it can only check that the file belongs to the current user.
func TestRecordsOfRoot(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	file := filepath.Join(t.TempDir(), "issuance.jsonl")
	owner := os.Geteuid()
	if owner == 0 {
		owner = nobody
	}
	if err := os.Chown(filepath.Dir(file), owner, -1); err != nil {
		t.Fatal(err)
	}
	cfg := &config.Config{Audit: config.Audit{File: file, Replica: "a"}}
	s := &service{process: newProcess(cfg, "dev", slog.New(slog.DiscardHandler))}
	if err := s.openJournal(nil); err != nil {
		t.Fatal(err)
	}
	defer s.journal.Close() //nolint:errcheck // nothing is in it
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	// The failure message prints all fields of the file's Stat_t. The owner is the field Uid.
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != owner {
		t.Errorf("the records belong to %+v, and the directory to %d", info.Sys(), owner)
	}
}

// TestRecordsError checks which remedy the errors about the file of the issuance records have.
func TestRecordsError(t *testing.T) {
	t.Parallel()
	for remedy, err := range map[string]error{
		"audit.stdout: true":         journal.ErrNotRegular,
		"this user must be able":     fs.ErrPermission,
		"ReadWritePaths=/srv/signet": syscall.EROFS, // from ProtectSystem in the packages' systemd units
	} {
		got := AuditFileError("/srv/signet/issuance.jsonl", fmt.Errorf("open: %w", err)).Error()
		if !strings.HasPrefix(got, "audit.file: open: "+err.Error()) || !strings.Contains(got, remedy) {
			t.Errorf("%v: %s, want the remedy %q", err, got, remedy)
		}
	}
}

// TestPublishedNote: the published keys are recorded again when they change, and on the next day of UTC, whatever the zone of
// this machine.
func TestPublishedNote(t *testing.T) {
	t.Parallel()
	evening := time.Date(2026, 3, 1, 23, 59, 0, 0, time.UTC)
	noted := publishedNoteOf("a", evening)
	for name, c := range map[string]struct {
		etag  string
		at    time.Time
		isNew bool
	}{
		"a moment later":         {etag: "a", at: evening.Add(time.Second)},
		"later, in another zone": {etag: "a", at: evening.Add(time.Second).In(time.FixedZone("", 3600))},
		"other keys":             {etag: "b", at: evening, isNew: true},
		"the next day":           {etag: "a", at: evening.Add(time.Minute), isNew: true},
	} {
		if isNew := publishedNoteOf(c.etag, c.at) != noted; isNew != c.isNew {
			t.Errorf("%s: new: %v, want %v", name, isNew, c.isNew)
		}
	}
}
