package server

import (
	"crypto/ed25519"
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
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// When root creates the journal file, the file is handed over to the directory's owner, who
// will run the service later. If the test is not run as root, it only checks that the file
// belongs to the current user.
func TestJournalOwnership(t *testing.T) {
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
	defer s.journal.Close() //nolint:errcheck // the journal is empty
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != owner {
		t.Errorf("got file stat %+v, want Uid %d", info.Sys(), owner)
	}
}

func TestAuditFileError(t *testing.T) {
	t.Parallel()
	for remedy, err := range map[string]error{
		"audit.stdout: true": journal.ErrNotRegular,
		"needs write access": fs.ErrPermission,
		" /srv/signet":       syscall.EROFS, // the advice names the directory, with or without systemd
	} {
		got := AuditFileError("/srv/signet/issuance.jsonl", fmt.Errorf("open: %w", err)).Error()
		if !strings.HasPrefix(got, "audit.file: open: "+err.Error()) || !strings.Contains(got, remedy) {
			t.Errorf("%v: got %s, want remedy %q", err, got, remedy)
		}
	}
}

// A jwksStamp changes when the keys change and at midnight UTC, regardless of the local
// time zone.
func TestJWKSStamp(t *testing.T) {
	t.Parallel()
	evening := time.Date(2026, 3, 1, 23, 59, 0, 0, time.UTC)
	recorded := newJWKSStamp("a", evening)
	for name, c := range map[string]struct {
		etag    string
		at      time.Time
		changed bool
	}{
		"a moment later":         {etag: "a", at: evening.Add(time.Second)},
		"later, in another zone": {etag: "a", at: evening.Add(time.Second).In(time.FixedZone("", 3600))},
		"different keys":         {etag: "b", at: evening, changed: true},
		"the next day":           {etag: "a", at: evening.Add(time.Minute), changed: true},
	} {
		if changed := newJWKSStamp(c.etag, c.at) != recorded; changed != c.changed {
			t.Errorf("%s: changed = %v, want %v", name, changed, c.changed)
		}
	}
}

func TestTransitKeys(t *testing.T) {
	t.Parallel()
	cfg := &config.Config{
		Rings:   []vaultkeys.RingConfig{{Name: "es"}, {Name: "rs"}},
		JWTs:    []signer.Profile{{Name: "a", Key: "github"}, {Name: "b", Key: "github"}},
		Refresh: config.Refresh{MACKey: "mac"},
	}
	expect.Equal(t, "keys", transitKeys(cfg), []string{"es", "github", "mac", "rs"})
}

func TestJWKSRecordHasPublicKeys(t *testing.T) {
	t.Parallel()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	own, former := signer.Key{Ring: "ed", KID: "own", Public: public}, signer.Key{KID: "former", Public: public}

	r := jwksRecord([]signer.Key{own, former}, []signer.Key{former})

	if keys := r.ParsePublicKeys(); len(keys) != 1 || !public.Equal(keys[0]) {
		t.Errorf("got public keys %v, want only that of the ring", keys)
	}
}
