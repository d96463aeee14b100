package deployredis_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"signet/refresh"
	"signet/testutil/filetest"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

// TestRestoreUnderSentinel restores a backup by the steps of docs/redis.md. A failover precedes the
// backup, so the primary is not the server that was configured as the primary. One session is
// created before the backup and one after it. After the restore and another failover only the older
// session must be listed.
func TestRestoreUnderSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t)
	promote(t, s, s.servers[1])
	primary, replica := s.servers[1], s.servers[0]

	// A session, the backup, and another session.
	store := newStore(redistest.Open(t, s.config), 1)
	_, older := mustLogin(t, store)
	if err := primary.admin.Save(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	dumpFile := filepath.Join(primary.Dir, "dump.rdb")
	backup := filetest.Read(t, dumpFile)
	_, newer := mustLogin(t, store)

	// The restore. The primary starts without the append-only file, so that it reads the backup.
	for _, server := range slices.Concat(s.sentinels, s.servers) {
		server.Stop(t)
	}
	appendOnlyDir := filepath.Join(primary.Dir, "appendonlydir")
	if err := os.Rename(appendOnlyDir, appendOnlyDir+".before"); err != nil {
		t.Fatal(err)
	}
	filetest.Write(t, dumpFile, backup)
	primary.Restart(t, "--appendonly", "no")
	polltest.Until(t, time.Minute, "the restored server writes its append-only file again", func() bool {
		return primary.admin.ConfigSet(t.Context(), "appendonly", "yes").Err() == nil
	})
	replica.Restart(t)
	waitForReplica(t, primary.admin)
	for _, sentinel := range s.sentinels {
		sentinel.Restart(t, "--sentinel")
	}
	s.waitUntilReady(t)

	// The other server becomes the primary, and must have the same sessions.
	promote(t, s, replica)
	polltest.Until(t, time.Minute, "the sessions are listed", func() bool {
		sessions, _, err := store.List(t.Context(), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}})
		if err != nil {
			return false
		}
		if len(sessions) != 1 || sessions[0].SID != older.SID {
			t.Fatalf("sessions %+v, want %s from the backup, without the newer %s", sessions, older.SID, newer.SID)
		}
		return true
	})
}
