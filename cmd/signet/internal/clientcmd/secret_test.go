package clientcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
)

// TestClientSecret changes the secret of a client in three steps, as an operator does: a new secret beside
// the old one, then the new one alone, and then nothing is left to do. The clients file is named by a link.
// It must keep its mode, and everything but the secrets.
func TestClientSecret(t *testing.T) {
	t.Parallel()
	const before = "# ours\nclients:\n- id: orders # Bob's\n  secrets: [OLD]\n"
	old := clients.Hash("old")
	dir := clitest.NewDir(t, map[string]string{"clients.yaml": strings.Replace(before, "OLD", old, 1)})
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
		if stderr != "" && !strings.Contains(stderr, "the last uses are not known: no signet.yaml") {
			t.Errorf("stderr: %s", stderr)
		}
		return stdout
	}
	wantSecrets := func(hashes ...string) {
		t.Helper()
		want := strings.Replace(before, "OLD", strings.Join(hashes, ", "), 1)
		if got := string(filetest.Read(t, file)); got != want {
			t.Errorf("the file has\n%s\nwant\n%s", got, want)
		}
		if info, err := os.Lstat(file); err != nil || info.Mode() != 0o640 {
			t.Errorf("the file's mode is %v, %v", info.Mode(), err)
		}
	}

	added := run()
	secret := strings.Fields(added)[5] // behind "Client secret, shown only now:"
	clitest.WantTexts(t, added, "Client secret, shown only now:\n\n  sgc_", "signet client secret --file "+link+" --id orders --drop-old\n")
	wantSecrets(old, clients.Hash(secret))

	clitest.WantTexts(t, run("--drop-old"), "Removed:\n\n  "+old+"\n")
	wantSecrets(clients.Hash(secret))
	clitest.WantTexts(t, run("--drop-old"), "Nothing to do")
	wantSecrets(clients.Hash(secret))

	var made struct{ ID, Secret, Hash string }
	if err := json.Unmarshal([]byte(run("-o", "json")), &made); err != nil {
		t.Fatal(err)
	}
	if made.ID != "orders" || made.Hash != clients.Hash(made.Secret) {
		t.Errorf("got %+v", made)
	}
	wantSecrets(clients.Hash(secret), made.Hash)
	var dropped struct{ Dropped []string }
	if err := json.Unmarshal([]byte(run("--drop-old", "-o", "json")), &dropped); err != nil {
		t.Fatal(err)
	}
	if len(dropped.Dropped) != 1 || dropped.Dropped[0] != clients.Hash(secret) {
		t.Errorf("got %+v", dropped)
	}
}

// TestClientSecretRefuses names files in which no secret can be added. Each must stay as it is, and no secret
// may be printed.
func TestClientSecretRefuses(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"clients.yaml": "clients: [{id: orders}]\n", "wrong.yaml": "clients: [{id: orders, grant: x}]\n"})
	if err := os.Symlink("none.yaml", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for line, c := range map[string]struct {
		code int
		want string
	}{
		"--id orders":                                    {clitest.ExitUsage, `required flag(s) "file" not set`},
		"--file= --id orders":                            {clitest.ExitUsage, "--file says nothing: give it a value"},
		"--file DIR --id orders":                         {clitest.ExitUsage, "is a directory: name a file in it, such as "},
		"--file DIR/none.yaml --id orders":               {clitest.ExitFailed, "there is no " + dir + "/none.yaml: "},
		"--file DIR/link --id orders":                    {clitest.ExitFailed, "there is no " + dir + "/link: "},
		"--file DIR/clients.yaml --id a":                 {clitest.ExitFailed, dir + `/clients.yaml stays as it is: it has no client "a"`},
		"--file DIR/wrong.yaml --id orders":              {clitest.ExitFailed, "wrong.yaml:1: clients[orders].grant: unknown key"},
		"--file DIR/clients.yaml --drop-old":             {clitest.ExitUsage, `required flag(s) "id" not set`},
		"--file DIR/clients.yaml --drop-old --id orders": {clitest.ExitFailed, "the client orders has no secret"},
	} {
		args := strings.Fields("client secret " + strings.ReplaceAll(line, "DIR", dir))
		stdout, stderr := signet.Run(t, c.code, args...)
		clitest.WantTexts(t, stderr, c.want)
		if stdout != "" {
			t.Errorf("%s: stdout: %s", line, stdout)
		}
	}
	if got := string(filetest.Read(t, filepath.Join(dir, "clients.yaml"))); got != "clients: [{id: orders}]\n" {
		t.Errorf("the file has %s", got)
	}
}
