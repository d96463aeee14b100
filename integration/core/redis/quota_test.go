package redis_test

import (
	"bytes"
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
//
// On a busy machine, some logins time out. Those that had reached Redis count against the quota
// until `sessions list` prunes them, so the test compares the quota with the responses.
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
	memory := numberAfter(t, primary.admin.Info(t.Context(), "memory").Val(), "\nused_memory:")
	primary.do(t, "CONFIG", "SET", "maxmemory", int(memory)+room)

	started, failed := 1, 0
	for i := range batches {
		var logins []any
		for j := range batch {
			logins = append(logins, map[string]any{"subject": fmt.Sprint("user:", i*batch+j), "refresh": true})
		}
		response := replica.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"tokens": logins}).Want(t, http.StatusOK)
		started += bytes.Count(response.Body, []byte(`"refresh_token"`))
		failed += bytes.Count(response.Body, []byte(`"temporarily_unavailable"`))

		replica.StartSession(t, stack.Other, fmt.Sprint("user:", i))
		refresh(stack.Demo)
		refresh(stack.Other)
	}

	if started+failed < quota || started >= quota+batch {
		t.Errorf("the loop started %d sessions and %d logins failed, want %d and less than one batch more", started, failed, quota)
	}
	replica.PostJSON(t, "/v1/tokens", stack.Demo, loopRequest).Want(t, http.StatusTooManyRequests)
	testutil.PollUntil(t, time.Minute, "the gauge shows the full quota", func() bool {
		return replica.Metric(t, "signet_client_session_quota_used_ratio", `client="demo"`) >= 1
	})

	run("sessions", "list").Want(t, 0, "QUOTA USED", fmt.Sprint(" of ", quota))
	var list struct {
		Clients []struct {
			Quota struct{ Used, Limit int } `json:"session_quota"`
		}
	}
	if err := json.Unmarshal([]byte(run("sessions", "list", "-o", "json").Stdout), &list); err != nil || len(list.Clients) != 2 {
		t.Fatalf("got %+v and %v, want two clients", list, err)
	}
	used := list.Clients[0].Quota.Used
	if used < started {
		t.Errorf("the list shows %d of the quota as used, want at least the %d sessions", used, started)
	}
	expect.Equal(t, "the loop's quota", list.Clients[0].Quota.Limit, quota)

	setQuota(used + 20) // with room for attempts that time out
	replica.StartSession(t, stack.Demo, subject)
	testutil.PollUntil(t, time.Minute, "the loop reaches the higher quota", func() bool {
		return replica.PostJSON(t, "/v1/tokens", stack.Demo, loopRequest).Status == http.StatusTooManyRequests
	})
	refresh(stack.Demo)

	runbook := doctest.Read(t, "docs/operate/alerts.md").Section(t, "SignetSessionQuotaFilling")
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
