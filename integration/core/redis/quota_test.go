package redis_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// TestSessionQuotaConfinesLoginLoop lets the client demo try far more logins than Redis has room
// for, and then recovers in both of the runbook's ways.
func TestSessionQuotaConfinesLoginLoop(t *testing.T) {
	t.Parallel()
	const (
		quota   = 200
		room    = 2 << 20 // for about 3,700 sessions, or the buffers of Signet's connections
		batch   = 100
		batches = 80
	)
	install := newInstallation(t, releasedFiles)
	process := redistest.StartConfigured(t, install.config(t, currentFiles+"/redis.conf"))
	primary := &redisServer{Process: process, admin: install.openAdmin(t, process.Addr)}
	t.Cleanup(func() { _ = primary.admin.Close() })
	options := stackOptions(t, install.signetConfig(process.Addr))
	options.RetryOn503 = true
	stack := harness.New(t, options)
	replica := stack.Signet(0)

	clientsFile := filepath.Join(filepath.Dir(stack.Config(0)), "clients.yaml")
	entries := string(testutil.ReadFile(t, clientsFile))
	setQuota := func(n int) {
		t.Helper()
		fingerprint := replica.Metric(t, "signet_clients_fingerprint", "")
		testutil.WriteFile(t, clientsFile, doctest.Replace(t, clientsFile, entries, "id: demo\n", fmt.Sprintf("id: demo\n    session_quota: %d\n", n)))
		testutil.PollUntil(t, time.Minute, "the replica loads the quota", func() bool {
			return replica.Metric(t, "signet_clients_fingerprint", "") != fingerprint
		})
	}
	run := func(args ...string) harness.Result {
		t.Helper()
		return harness.Command{}.Run(t, slices.Concat(args, []string{"--config", stack.Config(0)})...).Want(t, 0)
	}
	tokens := map[harness.Client]string{}
	refresh := func(client harness.Client) {
		t.Helper()
		tokens[client] = replica.Refresh(t, client, tokens[client]).Want(t, http.StatusOK).String(t, "refresh_token")
	}

	setQuota(quota)
	_, tokens[stack.Demo] = replica.StartSession(t, stack.Demo, subject)
	_, tokens[stack.Other] = replica.StartSession(t, stack.Other, subject)
	used := numberAfter(t, primary.admin.Info(t.Context(), "memory").Val(), "\nused_memory:")
	primary.do(t, "CONFIG", "SET", "maxmemory", int(used)+room)

	for i := range batches {
		var logins []any
		for j := range batch {
			logins = append(logins, map[string]any{"subject": fmt.Sprint("user:", i*batch+j), "refresh": true})
		}
		replica.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"tokens": logins}).Want(t, http.StatusOK)

		replica.StartSession(t, stack.Other, fmt.Sprint("user:", i))
		refresh(stack.Demo)
		refresh(stack.Other)
	}

	replica.PostJSON(t, "/v1/tokens", stack.Demo, loopRequest).Want(t, http.StatusTooManyRequests)
	testutil.PollUntil(t, time.Minute, "the gauge shows the full quota", func() bool {
		return replica.Metric(t, "signet_client_session_quota_used_ratio", `client="demo"`) >= 1
	})
	var list struct {
		Clients []struct {
			Quota struct{ Used, Limit int } `json:"session_quota"`
		}
	}
	if err := json.Unmarshal([]byte(run("sessions", "list", "-o", "json").Stdout), &list); err != nil || len(list.Clients) != 2 {
		t.Fatalf("got %+v and %v, want two clients", list, err)
	}
	started := list.Clients[0].Quota.Used
	if started < quota || started >= quota+batch {
		t.Errorf("the loop started %d sessions, want %d and less than one batch more", started, quota)
	}
	expect.Equal(t, "the loop's quota", list.Clients[0].Quota.Limit, quota)
	run("sessions", "list").Want(t, 0, "QUOTA USED", fmt.Sprintf("%d of %d", started, quota))

	setQuota(started + 1)
	replica.StartSession(t, stack.Demo, subject)
	replica.PostJSON(t, "/v1/tokens", stack.Demo, loopRequest).Want(t, http.StatusTooManyRequests)
	refresh(stack.Demo)

	runbook := doctest.Read(t, "docs/operations.md").Section(t, "SignetSessionQuotaFilling")
	revoke := regexp.MustCompile("`signet (sessions revoke .*?) ID`").FindStringSubmatch(runbook.Text)
	if revoke == nil {
		t.Fatalf("the runbook revokes nothing:\n%s", runbook.Text)
	}
	run(append(strings.Fields(revoke[1]), stack.Demo.ID, "--yes")...)
	replica.StartSession(t, stack.Demo, subject)
	replica.Refresh(t, stack.Demo, tokens[stack.Demo]).WantError(t, http.StatusBadRequest, "invalid_grant")
	refresh(stack.Other)

	expect.Equal(t, "commands that the released ACL denied", readDenials(t, primary.admin, "signet"), nil)
}
