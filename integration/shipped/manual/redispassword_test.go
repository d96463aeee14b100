package manual

import (
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

// The new passwords are the runbook's placeholders, so that its commands run unchanged.
const (
	oldPassword         = "OLD_PASSWORD"
	newPassword         = "NEW_PASSWORD"
	newSentinelPassword = "NEW_SENTINEL_PASSWORD"
)

// TestRequirepassRunbook changes the password of a primary, its replica and their Sentinels. A
// session must survive that, a restart of them all, and a failover.
func TestRequirepassRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "redis-tools", "redis-cli")
	servers, sentinels := startWithRequirepass(t)
	password, sentinelPassword := testutil.TempFile(t, "redis", oldPassword), testutil.TempFile(t, "sentinel", oldPassword)
	stack := harness.New(t, &harness.Options{
		RedisServers: &harness.RedisServers{Addresses: []string{sentinels[0].Addr}, MasterName: "mymaster"},
		RetryOn503:   true,
		EditConfig: func(config string) string {
			settings := `redis: {timeout: 1s, password: {file: "` + password + `"}, sentinel_password: {file: "` + sentinelPassword + `"}, `
			return strings.Replace(config, "redis: {", settings, 1)
		},
	})
	host := stack.Signet(0)
	_, token := host.StartSession(t, stack.Demo, "user:alice")
	refresh := func() {
		harness.Eventually(t, time.Minute, "the session is refreshed", func() bool {
			resp := host.WithoutRetries().Refresh(t, stack.Demo, token)
			if resp.Status == http.StatusOK {
				token = resp.String(t, "refresh_token")
			}
			return resp.Status == http.StatusOK
		})
	}

	section := doctest.Read(t, "docs/recovery.md").Section(t, "Redis with only requirepass")
	for _, step := range regexp.MustCompile(`(?m)^\d\. `).Split(section.Text, -1)[1:] {
		switch {
		case strings.HasPrefix(step, "On every server"):
			runOnEach(t, servers, step)
		case strings.HasPrefix(step, "On every Sentinel"):
			runOnEach(t, sentinels, step)
		case strings.HasPrefix(step, "Give it to Signet"):
			testutil.WriteFile(t, password, newPassword)
		case strings.HasPrefix(step, "Change `redis.sentinel_password`"):
			testutil.WriteFile(t, sentinelPassword, newSentinelPassword)
			stack.Restart(t, host)
		default:
			t.Fatalf("unknown step: %s", step)
		}
		refresh()
	}
	wantOnlyNewPassword(t, servers, sentinels)

	for _, p := range slices.Concat(sentinels, servers) {
		p.Stop(t)
	}
	for _, server := range servers {
		server.Restart(t)
	}
	awaitReply(t, servers[1], newPassword, "INFO replication", "master_link_status:up")
	for _, sentinel := range sentinels {
		sentinel.Restart(t, "--sentinel")
	}
	wantOnlyNewPassword(t, servers, sentinels)

	// Only now may the Sentinels be impatient, because a busy machine could cause a failover.
	servers[0].Stop(t)
	for _, sentinel := range sentinels {
		awaitReply(t, sentinel, newSentinelPassword, "SENTINEL SET mymaster down-after-milliseconds 3000", "OK")
	}
	awaitReply(t, servers[1], newPassword, "INFO replication", "role:master")
	refresh()
	servers[0].Restart(t, "--replicaof", "127.0.0.1", servers[1].Port)
	awaitReply(t, servers[0], newPassword, "INFO replication", "master_link_status:up")
}

// startWithRequirepass starts a primary, a replica and three Sentinels that share oldPassword.
func startWithRequirepass(t *testing.T) (servers, sentinels []*redistest.Process) {
	t.Helper()
	const (
		common = "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nrequirepass " + oldPassword + "\n"
		server = common + "appendonly yes\nrepl-diskless-sync-delay 0\nmasterauth " + oldPassword + "\n"
	)
	primary := redistest.StartConfigured(t, server)
	replica := redistest.StartConfigured(t, server+"replicaof 127.0.0.1 "+primary.Port+"\n")
	awaitReply(t, replica, oldPassword, "INFO replication", "master_link_status:up")

	config := common + "sentinel monitor mymaster 127.0.0.1 " + primary.Port + " 2\n" +
		"sentinel auth-pass mymaster " + oldPassword + "\n" +
		"sentinel failover-timeout mymaster 10000\n"
	for range 3 {
		sentinels = append(sentinels, redistest.StartConfigured(t, config, "--sentinel"))
	}
	for _, sentinel := range sentinels {
		awaitReply(t, sentinel, oldPassword, "INFO sentinel", "slaves=1,sentinels=3")
	}
	return []*redistest.Process{primary, replica}, sentinels
}

// runOnEach enters a step's commands at each process.
func runOnEach(t *testing.T, processes []*redistest.Process, step string) {
	t.Helper()
	commands := doctest.Page{Name: step, Text: step}.BlockWith(t, "NEW_")
	for _, p := range processes {
		if out := redisCLI(t, p, oldPassword, commands); !regexp.MustCompile(`^(OK\n|\d+\n)+$`).MatchString(out) {
			t.Fatalf("%s\n%s", commands, out)
		}
	}
}

// wantOnlyNewPassword checks that replication works, and that nothing accepts the old password.
func wantOnlyNewPassword(t *testing.T, servers, sentinels []*redistest.Process) {
	t.Helper()
	awaitReply(t, servers[0], newPassword, "SET mark value\nWAIT 1 1000", "OK\n1\n")
	for _, sentinel := range sentinels {
		awaitReply(t, sentinel, newSentinelPassword, "SENTINEL REPLICAS mymaster", "master-link-status\nok")
	}

	for _, p := range slices.Concat(servers, sentinels) {
		if out := redisCLI(t, p, oldPassword, "PING"); !strings.Contains(out, "WRONGPASS") {
			t.Errorf("%s: got %q with the old password, want WRONGPASS", p.Addr, out)
		}
	}
}

func awaitReply(t *testing.T, p *redistest.Process, password, commands, want string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, commands+" returns "+want, func() bool {
		return strings.Contains(redisCLI(t, p, password, commands), want)
	})
}

// redisCLI returns the output of commands, including any errors.
func redisCLI(t *testing.T, p *redistest.Process, password, commands string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "redis-cli", "-h", "127.0.0.1", "-p", p.Port)
	cmd.Env = []string{"REDISCLI_AUTH=" + password}
	cmd.Stdin = strings.NewReader(commands + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out) + err.Error()
	}
	return string(out)
}
