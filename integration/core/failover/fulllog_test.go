package failover_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// logBuckets is how many buckets a full log has.
const logBuckets = 1024

// readHead returns the members of the log's head.
func (s *logoutSite) readHead(t *testing.T) (head map[string]any) {
	t.Helper()
	data, _ := s.Vault.Must(t, http.MethodGet, logHead, nil)["data"].(map[string]any)
	text, _ := data["segment"].(string)
	if err := json.Unmarshal([]byte(text), &head); err != nil {
		t.Fatal(err)
	}
	return head
}

func (s *logoutSite) writeSegment(t *testing.T, name string, segment map[string]any) {
	t.Helper()
	text, err := json.Marshal(segment)
	if err != nil {
		t.Fatal(err)
	}
	s.Vault.Must(t, http.MethodPost, strings.TrimSuffix(logHead, "head")+name, map[string]any{"data": map[string]string{"segment": string(text)}})
}

// setRoom makes the head say that every bucket is full until the given time.
func (s *logoutSite) setRoom(t *testing.T, at time.Time) {
	t.Helper()
	head := s.readHead(t)
	head["n"], head["buckets"] = logBuckets, slices.Repeat([][2]int64{{1, at.Unix()}}, logBuckets)
	s.writeSegment(t, "head", head)
}

// fillLog makes a log without buckets full. Only the head says so, which saves a million entries.
func (s *logoutSite) fillLog(t *testing.T) {
	t.Helper()
	head := s.readHead(t)
	writes := []map[string]any{{"tag": "planted", "at": time.Now().UnixMicro()}}
	const concurrency = 8
	var wg sync.WaitGroup
	for first := range concurrency {
		wg.Go(func() {
			for number := first; number < logBuckets; number += concurrency {
				s.writeSegment(t, strconv.Itoa(number), map[string]any{"v": head["v"], "log": head["log"], "n": number, "writes": writes})
			}
		})
	}
	wg.Wait()
	s.setRoom(t, time.Now().Add(time.Hour))
}

func TestLongFullLog(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process)
	t.Parallel()
	n := newNode(t, "redis")
	servers, o := newStandalone(n), singleServer(n)
	o.Times = &longLivedTokens
	s := newLogoutSite(t, o)
	kinds := len(revocationKinds)
	valid, logged, unlogged := s.newLogins(t, 2), s.newLogins(t, kinds), s.newLogins(t, kinds)

	// A backup with the reports of processes that have since stopped would fail `keys revoke`.
	s.Signet(0).Stop(t)
	s.Signet(1).Stop(t)
	servers.checkpoint(t, nil)
	s.Restart(t, s.Signet(0))
	s.Restart(t, s.Signet(1))
	s.revokeAll(t, logged)

	s.Signet(0).Stop(t)
	s.Signet(1).Stop(t)
	s.fillLog(t)
	s.Restart(t, s.Signet(0)) // a full log does not keep a replica from becoming ready
	s.Restart(t, s.Signet(1))
	expect.Equal(t, "the log's use", s.Signet(1).Metric(t, "signet_revocation_log_used_ratio", ""), 1)
	if !strings.Contains(s.Signet(1).Ops(t, "/status"), "The revocation log is full") {
		t.Error("/status does not say that the log is full")
	}
	for i, kind := range revocationKinds {
		expect.Equal(t, "status of a revocation by "+kind, s.revoke(t, 1, kind, unlogged[i]), http.StatusServiceUnavailable)
	}
	s.wantEnded(t, "with a full log", unlogged)

	n.child.Kill()
	for replica := range 2 {
		s.wantStatus(t, "with a full log, and without Redis", replica, http.StatusServiceUnavailable, slices.Concat(unlogged[:1], valid[:1]))
	}
	servers.restore(t, n, 0)
	s.wantEnded(t, "with a full log, after a restore", logged)
	s.wantActive(t, "with a full log, after a restore", true, valid)

	// The replica has queued the other revocations, and writes them once there is room.
	s.setRoom(t, time.Now().Add(-time.Hour))
	harness.Eventually(t, time.Minute, "the queued revocations are written", func() bool { return s.allConfirmed(t) })
	s.awaitRejected(t, "once the log has room", unlogged)
	s.wantRefreshes(t, true, valid)

	// The logout of all users and a revoked key need no room.
	s.setRoom(t, time.Now().Add(time.Hour))
	kid := harness.KID(t, valid[0].access)
	for _, args := range [][]string{{"sessions", "revoke-all"}, {"keys", "revoke", "--kid", kid}} {
		harness.Command{VaultToken: s.Vault.RootToken}.Run(t, append(args, "--yes", "--config", s.Config(0))...).Want(t, 0)
	}
	head := s.readHead(t)
	expect.Equal(t, "the log's revoked kids", head["kids"], any([]any{kid}))
	expect.Equal(t, "the log has the logout of all users", head["logout_all"] != nil, true)
}
