package clientcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// TestClientSecret rotates a secret with --file set to a symlink to the clients file. The
// file's mode and its other contents must be preserved.
func TestClientSecret(t *testing.T) {
	t.Parallel()
	const fileTemplate = "# team clients\nclients:\n- id: orders # owner: Bob\n  secrets: [OLD]\n"
	oldHash := clients.Hash("old")
	dir := clitest.NewDir(t, map[string]string{"clients.yaml": strings.Replace(fileTemplate, "OLD", oldHash, 1)})
	file, link := filepath.Join(dir, "clients.yaml"), filepath.Join(dir, "link")
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("clients.yaml", link); err != nil {
		t.Fatal(err)
	}
	run := func(flags ...string) string {
		t.Helper()
		stdout, stderr := signet.Run(t, clitest.ExitOK, append([]string{"client", "secret", "--file", link, "--id", "orders"}, flags...)...)
		if stderr != "" && !strings.Contains(stderr, "usage data is unavailable: could not find a signet.yaml") {
			t.Errorf("unexpected stderr: %s", stderr)
		}
		return stdout
	}
	wantSecrets := func(hashes ...string) {
		t.Helper()
		want := strings.Replace(fileTemplate, "OLD", strings.Join(hashes, ", "), 1)
		if got := string(testutil.ReadFile(t, file)); got != want {
			t.Errorf("got file\n%s\nwant\n%s", got, want)
		}
		if info, err := os.Lstat(file); err != nil || info.Mode() != 0o640 {
			t.Errorf("got mode %v, %v, want 0640", info.Mode(), err)
		}
	}

	addOutput := run()
	secret := strings.Fields(addOutput)[5] // follows "Client secret (shown only once):"
	clitest.WantContains(t, addOutput, "Client secret (shown only once):\n\n  sgc_", "signet client secret orders --file "+link+" --drop-old\n")
	wantSecrets(oldHash, clients.Hash(secret))

	clitest.WantContains(t, run("--drop-old"), "Removed:\n\n  "+oldHash+"\n")
	wantSecrets(clients.Hash(secret))
	clitest.WantContains(t, run("--drop-old"), "Nothing to do")
	wantSecrets(clients.Hash(secret))

	var addResult struct{ ID, Secret, Hash string }
	if err := json.Unmarshal([]byte(run("-o", "json")), &addResult); err != nil {
		t.Fatal(err)
	}
	if addResult.ID != "orders" || addResult.Hash != clients.Hash(addResult.Secret) {
		t.Errorf("got %+v, want client orders and the hash of its secret", addResult)
	}
	wantSecrets(clients.Hash(secret), addResult.Hash)
	var dropResult struct{ Dropped []string }
	if err := json.Unmarshal([]byte(run("--drop-old", "-o", "json")), &dropResult); err != nil {
		t.Fatal(err)
	}
	if len(dropResult.Dropped) != 1 || dropResult.Dropped[0] != clients.Hash(secret) {
		t.Errorf("got %+v, want only the previous hash", dropResult)
	}
}

// On failure, the command must leave the file unchanged and must not print a secret.
func TestClientSecretErrors(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"clients.yaml": "clients: [{id: orders}]\n", "wrong.yaml": "clients: [{id: orders, grant: x}]\n"})
	if err := os.Symlink("none.yaml", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}

	for line, c := range map[string]struct {
		code int
		want string
	}{
		"--config DIR/none.yaml --id orders":             {clitest.ExitFailed, "none.yaml: no such file"},
		"--file= --id orders":                            {clitest.ExitUsage, "--file is empty: give it a value"},
		"--file DIR --id orders":                         {clitest.ExitUsage, "is a directory: specify a file in it, such as "},
		"--file DIR/none.yaml --id orders":               {clitest.ExitFailed, dir + "/none.yaml does not exist: "},
		"--file DIR/link --id orders":                    {clitest.ExitFailed, dir + "/link does not exist: "},
		"--file DIR/clients.yaml --id a":                 {clitest.ExitFailed, dir + `/clients.yaml was not changed: client "a" is not in this file`},
		"--file DIR/wrong.yaml --id orders":              {clitest.ExitFailed, "wrong.yaml:1: clients[orders].grant: unknown key"},
		"--file DIR/clients.yaml --drop-old":             {clitest.ExitUsage, "missing the client ID"},
		"--file DIR/clients.yaml --drop-old --id orders": {clitest.ExitFailed, "client orders has no secret"},
	} {
		args := strings.Fields("client secret " + strings.ReplaceAll(line, "DIR", dir))
		stdout, stderr := signet.Run(t, c.code, args...)
		clitest.WantContains(t, stderr, c.want)
		if stdout != "" {
			t.Errorf("%s: unexpected stdout: %s", line, stdout)
		}
	}

	if got := string(testutil.ReadFile(t, filepath.Join(dir, "clients.yaml"))); got != "clients: [{id: orders}]\n" {
		t.Errorf("the file changed: %s", got)
	}
}
