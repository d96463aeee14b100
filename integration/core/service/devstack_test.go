package service_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// TestDevstackPersistsState restarts the devstack with the same --data directory. Signing
// keys and refresh tokens must survive.
func TestDevstackPersistsState(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	redistest.Program(t) // miniredis has no persistence
	args := []string{"--data", filepath.Join(t.TempDir(), "data"), "--algorithms", "EdDSA,ES256"}
	first := harness.StartDevstack(t, args...)
	s, client := readEnvFile(t, first)
	_, refreshToken := s.StartSession(t, client, "user:alice")
	kids := s.KIDs(t)
	first.Stop(t)
	if _, err := os.Stat(filepath.Join(first.Dir, "env")); !os.IsNotExist(err) {
		t.Errorf("env file still exists after the stack stopped: %v", err)
	}

	second := harness.StartDevstack(t, args...)
	s, client = readEnvFile(t, second)
	got := s.KIDs(t)
	if len(kids) != 2 || len(got) != 2 {
		t.Fatalf("got kids %v before the restart and %v after it, want two each time", kids, got)
	}
	expect.Equal(t, "the first kid after the restart", got[0], kids[0])
	s.Refresh(t, client, refreshToken).Want(t, http.StatusOK)
}

var exportLine = regexp.MustCompile(`(?m)^export (\w+)='([^']*)'$`)

// readEnvFile returns the replica and client described by the devstack's env file, and
// checks that every variable is set.
func readEnvFile(t *testing.T, d *harness.Devstack) (*harness.Signet, harness.Client) {
	t.Helper()
	raw := testutil.ReadFile(t, filepath.Join(d.Dir, "env"))
	env := map[string]string{}
	for _, match := range exportLine.FindAllStringSubmatch(string(raw), -1) {
		name, value := match[1], match[2]
		env[name] = value
	}
	for _, name := range []string{
		"SIGNET_URL", "SIGNET_OPS_URL", "SIGNET_CLIENT_ID", "SIGNET_CLIENT_SECRET", "VAULT_ADDR", "VAULT_TOKEN",
		"SIGNET_RING", "REDIS_URL", "SIGNET_CONFIG", "SIGNET_VAULT_LOG", "SIGNET_RECORDS",
	} {
		if env[name] == "" {
			t.Errorf("the env file does not set %s", name)
		}
	}
	s := &harness.Signet{URL: env["SIGNET_URL"], OpsURL: env["SIGNET_OPS_URL"]}
	return s, harness.Client{ID: env["SIGNET_CLIENT_ID"], Secret: env["SIGNET_CLIENT_SECRET"]}
}

// TestDevstackHasNoWarnings runs `signet vault check` in a shell that has sourced the
// devstack's env file, and reads the status page. The embedded Redis has no append-only file,
// so with that Redis the page must have exactly that warning.
func TestDevstackHasNoWarnings(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // a rootless container cannot write to the test's directory
	d := harness.StartDevstack(t)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `. "$1" && exec "$2" vault check --config "$SIGNET_CONFIG"`,
		"sh", filepath.Join(d.Dir, "env"), harness.SignetBinary(t))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	s, _ := readEnvFile(t, d)
	warning := regexp.MustCompile(`class="card (warn|bad)"|id="alarm-`)
	want := 0
	if strings.Contains(d.Output(), "embedded miniredis") {
		want = 1
	}
	harness.Eventually(t, 30*time.Second, "Redis is checked and the status page has no other warning", func() bool {
		log := string(testutil.ReadFile(t, filepath.Join(d.Dir, "signet.log")))
		page := s.Ops(t, "/status")
		return strings.Contains(log, "Redis check done") &&
			len(warning.FindAllString(page, -1)) == want && strings.Count(page, "appendonly is no") == want
	})
}
