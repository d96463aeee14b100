package auditing_test

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestLongRevocationWithReason revokes a session with --reason, undoes that in both stores and
// refreshes it. The reason must not keep the auditor from reporting the token.
func TestLongRevocationWithReason(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	t.Parallel()
	const sessionReason, keyReason = "lost laptop, INC-1042", "rehearsal <7>"
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true})
	a, o, replica := newAuditor(t, stack), &operator{stack: stack}, stack.Signet(0)

	access, refresh := replica.StartSession(t, stack.Demo, "user:mallory")
	sid := claimsOf(t, access).SID
	key := "signet:s:" + sid
	session := stack.Redis.Client.Get(t.Context(), key).Val()
	o.run(t, "sessions", "revoke", "--sid="+sid, "--reason", sessionReason, "--yes")
	newInsider(stack, "127.0.0.1").removeFromLog(t, sid)
	stack.Restart(t, replica) // so that it forgets the revocation
	waitBeyondMargin(t)
	if err := stack.Redis.Client.Set(t.Context(), key, session, redis.KeepTTL).Err(); err != nil {
		t.Fatal(err)
	}
	stack.Signet(0).Refresh(t, stack.Demo, refresh).Want(t, http.StatusOK)
	o.run(t, "keys", "revoke", "--all", "--reason", keyReason, "--yes")

	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	records := append(a.copyRecords(t), stack.Records(0)+audit.CommandsSuffix)
	inputs := slices.Concat([]string{"--config", a.config, "--vault-log", log}, repeatFlag("--records", records))
	result := harness.Command{VaultToken: a.token}.Run(t, append([]string{"audit", "reconcile", "--margin", margin.String(), "-o", "json"}, inputs...)...).Want(t, exitFindings)
	var got reconcileOutput
	if err := json.Unmarshal([]byte(result.Stdout), &got); err != nil {
		t.Fatalf("%v\n%s", err, result.Output())
	}
	if !slices.ContainsFunc(got.Findings, func(f finding) bool { return f.Kind == "ended_session" }) {
		t.Errorf("got %+v, want an ended_session finding", got.Findings)
	}

	out := filepath.Join(t.TempDir(), "report.html")
	result = harness.Command{VaultToken: a.token}.Run(t, append([]string{"audit", "report", "--out", out}, inputs...)...)
	page := string(testutil.ReadFile(t, out))
	for _, want := range []string{sessionReason, "rehearsal &lt;7&gt;"} {
		if !strings.Contains(page, want) {
			t.Errorf("the report does not contain %q:\n%s", want, result.Output())
		}
	}
}
