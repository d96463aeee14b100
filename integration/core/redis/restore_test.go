package redis_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// TestRestoreUnderSentinel follows the restore procedure in docs/operate/recovery.md. The test
// first forces a failover so that the current primary is not the one named in the
// configuration files. After the restore and a second failover, the session created before
// the backup must be the only one left.
func TestRestoreUnderSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t, currentFiles)
	promote(t, s, s.servers[1])
	primary, replica := s.servers[1], s.servers[0]

	// Create one session before the backup and one after.
	store := newStore(redistest.Open(t, s.config))
	_, oldSession := mustLogin(t, store)
	// SAVE fails while the primary is writing a snapshot for its replica.
	testutil.PollUntil(t, time.Minute, "the primary saves a snapshot", func() bool {
		return primary.admin.Save(t.Context()).Err() == nil
	})
	dumpFile := filepath.Join(primary.Dir, "dump.rdb")
	backup := testutil.ReadFile(t, dumpFile)
	_, newSession := mustLogin(t, store)

	// Stop everything, then restart the primary without its append-only file so that it
	// loads the backup.
	for _, server := range slices.Concat(s.sentinels, s.servers) {
		server.Stop(t)
	}
	appendOnlyDir := filepath.Join(primary.Dir, "appendonlydir")
	if err := os.Rename(appendOnlyDir, appendOnlyDir+".before"); err != nil {
		t.Fatal(err)
	}
	testutil.WriteFile(t, dumpFile, backup)
	primary.Restart(t, "--appendonly", "no")
	testutil.PollUntil(t, time.Minute, "the append-only file is enabled again", func() bool {
		return primary.admin.ConfigSet(t.Context(), "appendonly", "yes").Err() == nil
	})
	replica.Restart(t)
	waitForReplica(t, primary.admin)
	for _, sentinel := range s.sentinels {
		sentinel.Restart(t, "--sentinel")
	}
	s.waitUntilReady(t)

	// Promote the replica, and check that it has the restored sessions too.
	promote(t, s, replica)
	testutil.PollUntil(t, time.Minute, "the sessions are listed", func() bool {
		sessions, _, err := store.List(t.Context(), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}})
		if err != nil {
			return false
		}
		if len(sessions) != 1 || sessions[0].SID != oldSession.SID {
			t.Fatalf("got sessions %+v, want only session %s from the backup, not the later session %s", sessions, oldSession.SID, newSession.SID)
		}
		return true
	})
}
