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
	"signet/testutil/expect"
)

// run runs `signet client` with the fixture's configuration, and returns all of its output. In
// line, DIR stands for the clients directory.
func (f clientsFixture) run(t *testing.T, wantCode int, line string) string {
	t.Helper()
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "DIR", f.file(""))
	}
	return runClient(t, wantCode, append(args, "--config", filepath.Join(f.dir, "signet.yaml"))...)
}

func (f clientsFixture) read(t *testing.T, name string) string {
	t.Helper()
	return string(testutil.ReadFile(t, f.file(name)))
}

func TestRelativePathsInLinkedFile(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{
		"key.json": `{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`,
	})
	target := filepath.Join(f.dir, "team.yaml")
	testutil.WriteFile(t, target, "clients:\n  - id: pay\n    keys: {file: key.json}\n")
	if err := os.Symlink(target, f.file("shop.yaml")); err != nil {
		t.Fatal(err)
	}
	f.run(t, clitest.ExitOK, "add orders --audience api")
	f.run(t, clitest.ExitOK, "secret pay")
}

func TestAddInConfigDirectory(t *testing.T) {
	t.Chdir(clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig}))
	for _, id := range []string{"orders", "shop"} { // the first creates the file
		stdout, stderr := signet.Run(t, clitest.ExitOK, "client", "add", id, "--audience", "https://billing.example.com", "--scope", "billing:read")
		clitest.WantContains(t, stdout, "Updated clients.yaml: added client "+id, "curl -sS -u "+id+" https://")
		clitest.WantContains(t, stderr, "may use the client_credentials grant")
		wantAbsent(t, stderr, "warning")
		client, err := clients.Draft(clients.Config{Path: "clients.yaml"}, "", "").Authenticate(id, strings.Fields(stdout)[5])
		if err != nil || !client.Allows(clients.GrantClientCredentials) {
			t.Errorf("%s: got %+v, %v, want a client with the client_credentials grant", id, client, err)
		}
	}
}

func TestAddDefaultGrant(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]bool{
		"":                            true,
		"--scope a --dpop":            true,
		"--grant issue":               false,
		"--introspect":                false,
		"--sessions own":              false,
		"--subject user:*":            false,
		"--jwt app":                   false,
		"--exchange a":                false,
		`--users {"issuer":"absent"}`: false,
	} {
		// The entry may be invalid without a grant, but must not get the default one.
		file := testutil.TempFile(t, "clients.yaml", "clients: []\n")
		var out strings.Builder
		signet.Exec(t.Context(), append([]string{"client", "add", "x", "--file", file, "--audience", "api"}, strings.Fields(flags)...), &out, &out)
		granted := strings.Contains(string(testutil.ReadFile(t, file)), "client_credentials")
		if said := strings.Contains(out.String(), "the default without --grant"); granted != want || said != want {
			t.Errorf("%q: got grant %t and note %t, want %t:\n%s", flags, granted, said, want, &out)
		}
	}
}

func TestAddChoosesFile(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{".hidden.yaml": "", "README.md": ""})
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "add a --audience api"), "Updated "+f.file("clients.yaml"))
	if err := os.Rename(f.file("clients.yaml"), f.file("shop.yaml")); err != nil {
		t.Fatal(err)
	}
	stdout, _ := signet.Run(t, clitest.ExitOK, "client", "add", "--id", "b", "--audience", "api", "-o", "json", "--config", filepath.Join(f.dir, "signet.yaml"))
	var result secretOutput
	if err := json.Unmarshal([]byte(stdout), &result); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	expect.Equal(t, "File", result.File, f.file("shop.yaml"))
	clitest.WantContains(t, f.read(t, "shop.yaml"), clients.Hash(result.Secret))
	f.run(t, clitest.ExitOK, "add c --audience api --file DIR/bank.yaml")
	clitest.WantContains(t, f.run(t, clitest.ExitUsage, "add d --audience api"), f.file("bank.yaml")+", "+f.file("shop.yaml"), "choose one with --file")

	if err := os.RemoveAll(f.file("")); err != nil {
		t.Fatal(err)
	}
	clitest.WantContains(t, f.run(t, clitest.ExitUsage, "add e --audience api"), "as a file or as a directory")
}

// On failure, the command must neither write a file nor print a secret.
func TestAddFails(t *testing.T) {
	t.Parallel()
	const shop = "clients:\n  - id: orders\n"
	f := newClientsFixture(t, map[string]string{"shop.yaml": shop})
	for line, c := range map[string]struct {
		code int
		want string
	}{
		"":                                   {clitest.ExitUsage, "missing the client ID"},
		"x --id x":                           {clitest.ExitUsage, "not both"},
		"x --scope a b":                      {clitest.ExitUsage, "repeat the flag"},
		"x --file=":                          {clitest.ExitUsage, "--file is empty"},
		"x --exchange a":                     {clitest.ExitUsage, "require --grant token_exchange"},
		"a:b":                                {clitest.ExitUsage, "is not a valid client ID"},
		"x --ttl 9h":                         {clitest.ExitFailed, "replicas would reject the client: clients[x].ttl: 9h is longer than the max_ttl"},
		"x --ring y --file DIR/new.yaml":     {clitest.ExitFailed, `unknown ring "y"`},
		"x --file DIR/new.txt":               {clitest.ExitFailed, "replicas would not read this file"},
		"x --file DIR":                       {clitest.ExitUsage, "is a directory"},
		"x --file DIR/../other.yaml":         {clitest.ExitUsage, "reads its clients from"},
		"orders":                             {clitest.ExitFailed, "already exists at " + f.file("shop.yaml") + ":2"},
		"orders --file DIR/new.yaml":         {clitest.ExitFailed, "already exists at " + f.file("shop.yaml") + ":2"},
		"x --expires 1d --certificate {a:b}": {clitest.ExitUsage, "--expires applies to a secret"},

		`x --assertion {"issuer":"ci","subject":"a"}`: {clitest.ExitFailed, `unknown issuer "ci"`},
	} {
		out := f.run(t, c.code, "add --audience api "+line)
		clitest.WantContains(t, out, c.want)
		wantAbsent(t, out, "sgc_")
	}
	clitest.WantContains(t, f.run(t, clitest.ExitUsage, "add x"), "missing --audience")
	// With only --file, the command finds the configuration although the file does not exist yet.
	clitest.WantContains(t, runClient(t, clitest.ExitFailed, "add", "x", "--audience", "api", "--ttl", "9h", "--file", f.file("new.yaml")), "max_ttl")
	if files, _ := os.ReadDir(f.file("")); len(files) != 1 || f.read(t, "shop.yaml") != shop {
		t.Errorf("the clients changed: %v\n%s", files, f.read(t, "shop.yaml"))
	}
}

func TestAddNamesErrorsInFile(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": "clients:\n  - id: orders\n    ttl: 3\n"})
	clitest.WantContains(t, f.run(t, clitest.ExitFailed, "add x --audience api"), "until you fix", "shop.yaml:3: clients[orders].ttl")
}

func TestCommandsKeepJSON(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": `{"clients": [{"id": "orders", "secrets": ["` + ordersHash + `"]}]}`})
	for _, step := range []struct{ line, want string }{
		{"add x --audience api", "added client x"},
		{"secret orders --expire-old 2100-01-01 --expires 2200-01-01", "Added its hash"},
		{"secret orders --drop-old", `"secrets": [{"hash": "` + ordersHash + `", "expires": "2100-01-01"}, `}, // the line that undoes it
		{"remove orders --yes", "removed client orders"},
	} {
		clitest.WantContains(t, f.run(t, clitest.ExitOK, step.line), step.want)
		if text := f.read(t, "shop.yaml"); !json.Valid([]byte(text)) {
			t.Fatalf("after %s, the file is not JSON:\n%s", step.line, text)
		}
	}
}

func TestAddDoesNotCallValidFileInvalid(t *testing.T) {
	t.Parallel()
	const shop = "clients:\n  - id: orders\n...\n"
	f := newClientsFixture(t, map[string]string{"shop.yaml": shop})
	out := f.run(t, clitest.ExitFailed, "add x --audience api")
	clitest.WantContains(t, out, "cannot safely edit", "- id: x", `secrets: ["HASH"]`)
	wantAbsent(t, out, "invalid", "sgc_", "sha256:")
	if got := f.read(t, "shop.yaml"); got != shop {
		t.Errorf("the file changed:\n%s", got)
	}
}
