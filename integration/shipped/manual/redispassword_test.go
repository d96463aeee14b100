package manual

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os/exec"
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

// newPassword is the runbook's placeholder, so that its commands run unchanged.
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

	onServers := func(step doctest.Page) {
		for _, server := range servers {
			expect.Equal(t, step.Name+" prints NOT SAVED", pasteOnHost(t, server, step.Commands(t)), false)
		}
		refresh()
	}
	onSentinels := func(step doctest.Page) {
		runOnEach(t, sentinels, oldPassword, step.BlockWith(t, "NEW_"))
		refresh()
	}
	requirepassSteps(t).Follow(t,
		onServers,
		onServers,
		onSentinels,
		func(doctest.Page) { testutil.WriteFile(t, password, newPassword) },
		onServers,
	)

	// The Sentinels' own password changes as a named user's does, with one more command.
	rotation := doctest.Read(t, "docs/operate/recovery.md").Section(t, "Rotate the Redis password")
	hash := func(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) }
	known := oldPassword
	forSentinels := func(step doctest.Page) {
		first, _, _ := strings.Cut(step.Text, "\n")
		commands := strings.Join(doctest.Page{Name: step.Name, Text: first}.Inline(t, "^(ACL|CLIENT) "), "\n")
		local := strings.NewReplacer("signet", "default", "ACL SAVE", "SENTINEL FLUSHCONFIG", "NEW", hash(newSentinelPassword), "OLD", hash(oldPassword))
		runOnEach(t, sentinels, known, local.Replace(commands))
		known = newSentinelPassword
	}
	rotation.Follow(t,
		forSentinels,
		func(doctest.Page) {
			testutil.WriteFile(t, sentinelPassword, newSentinelPassword)
			stack.Restart(t, host)
			runOnEach(t, sentinels, known, strings.Replace(rotation.Inline(t, "sentinel-pass")[0], newPassword, newSentinelPassword, 1))
		},
		forSentinels,
		forSentinels,
	)
	refresh()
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

// TestRequirepassRunbookSavesOrSaysSo pastes the steps on servers whose configuration needs
// other commands than a plain file does.
func TestRequirepassRunbookSavesOrSaysSo(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "redis-tools", "redis-cli", "--version")
	const base = "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nrequirepass " + oldPassword + "\nmasterauth " + oldPassword + "\n"
	aclFile := testutil.TempFile(t, "users.acl", "user default on >"+oldPassword+" ~* &* +@all\n")
	included := testutil.TempFile(t, "site.conf", "user app on >own ~app:* +@all\n")

	for name, test := range map[string]struct {
		settings, masterauth string
		notSaved             bool
	}{
		"ACL file":         {`aclfile "` + aclFile + `"`, newPassword, false},
		"replication user": {"masteruser replica", oldPassword, false},
		"included user":    {`include "` + included + `"`, newPassword, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.StartConfigured(t, base+test.settings+"\n")

			paste := func(step doctest.Page) {
				expect.Equal(t, step.Name+" prints NOT SAVED", pasteOnHost(t, server, step.Commands(t)), test.notSaved)
			}
			pasteOrSaveByHand := func(step doctest.Page) {
				paste(step)
				if test.notSaved {
					replaceInConfig(t, server, oldPassword, newPassword)
				}
			}
			elsewhere := func(doctest.Page) {} // there is neither a Sentinel nor Signet
			requirepassSteps(t).Follow(t, paste, paste, elsewhere, elsewhere, pasteOrSaveByHand)
			server.Stop(t)
			server.Restart(t)

			expect.Equal(t, "masterauth", redisCLI(t, server, newPassword, "CONFIG GET masterauth"), "masterauth\n"+test.masterauth+"\n")
			wantText(t, "the response to the old password", redisCLI(t, server, oldPassword, "PING"), "WRONGPASS")
		})
	}
}

func requirepassSteps(t *testing.T) doctest.Page {
	t.Helper()
	return doctest.Read(t, "docs/operate/recovery.md").Section(t, "Redis with only requirepass")
}

// pasteOnHost runs a step of the password's rotation on a server's host, and reports whether it
// printed NOT SAVED.
func pasteOnHost(t *testing.T, server *redistest.Process, commands string) (notSaved bool) {
	t.Helper()
	local := redistest.OnHost(server.Port, redistest.ContinueIfNotSaved(commands))
	out := RunShell(t, server.Dir, local, "REDISCLI_AUTH="+oldPassword, "PASSWORD="+newPassword)
	if !regexp.MustCompile(`^((OK|\d+|replica|NOT SAVED)\n)+$`).MatchString(out) {
		t.Fatalf("%s\n%s", commands, out)
	}
	return strings.Contains(out, "NOT SAVED")
}

// replaceInConfig edits a server's redis.conf by hand.
func replaceInConfig(t *testing.T, server *redistest.Process, oldnew ...string) {
	t.Helper()
	path := filepath.Join(server.Dir, "redis.conf")
	testutil.WriteFile(t, path, doctest.Replace(t, path, string(testutil.ReadFile(t, path)), oldnew...))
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

// runOnEach enters commands at each process.
func runOnEach(t *testing.T, processes []*redistest.Process, password, commands string) {
	t.Helper()
	for _, p := range processes {
		if out := redisCLI(t, p, password, commands); !regexp.MustCompile(`^(OK\n|\d+\n)+$`).MatchString(out) {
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
