package vault_test

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/config"
	"signet/integration/harness"
	"signet/testutil"
)

// changeLine matches the lines in which signet init reports a change.
var changeLine = regexp.MustCompile(`(?m)^(created|changed|written) `)

// TestInit runs signet init against a fresh Vault and Redis, starts a replica with the
// generated configuration, and runs the printed command to get a token. Later runs must
// change nothing unless Vault has lost its data.
func TestInit(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the default names would clash with other tests in a shared Vault
	harness.NeedProgram(t, "curl", "curl")
	vault := harness.NewVault(t)
	redis := harness.NewRedis(t)
	vault.EnableAudit(t)
	dir := t.TempDir()
	configFile := filepath.Join(dir, "signet.yaml")
	issuer := "http://" + harness.FreeAddr(t)
	// Both --vault and signet.yaml must take precedence over VAULT_ADDR.
	decoy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("VAULT_ADDR received %s %s", r.Method, r.URL)
	}))
	defer decoy.Close()
	operator := harness.Command{VaultToken: vault.RootToken, Env: []string{"VAULT_ADDR=" + decoy.URL}}
	signetInit := func(args ...string) harness.Result {
		t.Helper()
		return operator.Run(t, append([]string{"init", "--dir", dir}, args...)...)
	}

	// No files may be written in a dry run or when the issuer is invalid.
	servers := []string{"--vault", vault.Addr, "--redis", redis.Addr}
	flags := append(servers, "--issuer", issuer)
	signetInit(append(flags, "--dry-run")...).Want(t, 0, "would create key", "issuer: ")
	signetInit(append(servers, "--issuer", "ftp://x")...).Want(t, 2, "issuer")
	if files, err := filepath.Glob(filepath.Join(dir, "*.yaml")); err != nil || len(files) > 0 {
		t.Fatalf("files were written: %q, %v", files, err)
	}

	// Occupy the default ops port so that signet init must choose another.
	var lc net.ListenConfig
	if listener, err := lc.Listen(t.Context(), "tcp", config.DefaultOpsAddress); err == nil { // an error means that the port is already taken
		defer listener.Close() //nolint:errcheck // never accepts a connection
	}
	out := signetInit(flags...).Want(t, 0).Output()
	if strings.Contains(out, "would ") {
		t.Errorf("the plan was printed although there was no prompt:\n%s", out)
	}
	if n := strings.Count(out, "sgc_"); n != 1 {
		t.Errorf("the secret was printed %d times:\n%s", n, out)
	}
	for _, name := range []string{"credentials", "keeper"} {
		if text := testutil.ReadFile(t, filepath.Join(dir, name, ".gitignore")); !bytes.HasSuffix(text, []byte("\n*\n")) {
			t.Errorf("%s/.gitignore does not ignore everything: %q", name, text)
		}
	}
	written := testutil.ReadFile(t, configFile)

	// The printed command must return a token that is signed by a published key.
	harness.StartChild(t, "signet", harness.SignetBinary(t), "serve", "--config", configFile)
	command := regexp.MustCompile(`(?m)^  (curl .*)$`).FindStringSubmatch(out)
	if command == nil {
		t.Fatalf("output has no curl command:\n%s", out)
	}
	var resp struct {
		AccessToken string `json:"access_token"`
	}
	harness.Eventually(t, 20*time.Second, "the printed command gets a token", func() bool {
		text, err := exec.CommandContext(t.Context(), "sh", "-c", command[1]).Output()
		return err == nil && json.Unmarshal(text, &resp) == nil && resp.AccessToken != ""
	})
	signet := &harness.Signet{URL: issuer}
	if kids := signet.KIDs(t); !slices.Contains(kids, harness.KID(t, resp.AccessToken)) {
		t.Errorf("the token's kid is not among the JWKS keys %q", kids)
	}

	// The last two commands add a client and check the deployment.
	_, addClient, _ := strings.Cut(out, "\n  signet client add ")
	addClient, _, _ = strings.Cut(addClient, "\n")
	operator.Run(t, strings.Fields("client add "+addClient)...).Want(t, 0, "sgc_")
	_, checkFlags, _ := strings.Cut(out, "\n  signet check")
	checkFlags, _, _ = strings.Cut(checkFlags, "\n")
	operator.Run(t, strings.Fields("check"+checkFlags)...).Want(t, 3, "the issuer URL uses http")

	// A second run changes nothing, and rejects another issuer.
	signetInit("--issuer", "https://other.example.com").Want(t, 2, "differs from --issuer")
	out = signetInit(flags...).Want(t, 0).Output()
	if changeLine.MatchString(out) || !bytes.Equal(testutil.ReadFile(t, configFile), written) {
		t.Errorf("the second run changed something:\n%s", out)
	}

	// When run in a new directory, init must not join the existing
	// deployment or leave a configuration behind.
	second := append([]string{"init", "--dir", t.TempDir()}, servers...)
	operator.Run(t, append(second, "--issuer", "https://other.example.com")...).Want(t, 1, issuer, "--name NAME", "--for replica")
	operator.Run(t, append(second, "--issuer", issuer)...).Want(t, 1, "--for replica")

	// After Vault loses its keys and AppRoles, the stored credentials are invalid, so init
	// must write a new role_id and secret_id for both the replicas and the keeper.
	for _, path := range []string{"sys/auth/approle", "sys/mounts/transit"} {
		vault.Must(t, http.MethodDelete, path, nil)
	}
	signetInit().Want(t, 1, "--new-keys") // the revocation log shows that the keys may only have moved
	vault.Must(t, http.MethodDelete, "sys/mounts/signet-revocations", nil)
	out = signetInit().Want(t, 0).Output()
	if n := strings.Count(out, "written      credential"); n != 4 {
		t.Errorf("after Vault lost its data: got %d new credentials, want 4\n%s", n, out)
	}

	// A failed check must not withhold the new client's secret, which no later run can show.
	vault.Must(t, http.MethodPut, "sys/audit/raw", map[string]any{"type": "file", "options": map[string]string{"file_path": "discard", "log_raw": "true"}})
	if err := os.Remove(filepath.Join(dir, "clients.yaml")); err != nil {
		t.Fatal(err)
	}
	signetInit().Want(t, 3, "log_raw", "Secret for client app (shown only once):\n\n  sgc_")
}

func TestInitWithoutRedisSaysToFixThatFirst(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	vault := harness.NewVault(t)
	vault.EnableAudit(t)
	redis := harness.NewProxy(t, harness.NewRedis(t).Addr)
	redis.Cut()
	operator := harness.Command{VaultToken: vault.RootToken, Dir: t.TempDir()}

	out := operator.Run(t, "init", "--issuer", "http://"+harness.FreeAddr(t), "--vault", vault.Addr, "--redis", redis.Addr).
		Want(t, 0, "Redis is unreachable", "sgc_").Stdout

	if !regexp.MustCompile(`finding\n\nFirst fix the connection to Redis.*signet\.yaml\. Then start the service:\n`).MatchString(out) {
		t.Errorf("the first step is not to fix Redis:\n%s", out)
	}

	redis.Restore()
	operator.Run(t, "init").Want(t, 0, "\n\nStart the service:\n")
}
