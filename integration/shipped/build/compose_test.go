package build_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// upFakes imitate a machine whose signet:dev has the version $BUILT.
var upFakes = map[string]string{
	"curl": "",
	"docker": `case $1 in
images) case $* in *"version=$BUILT signet:dev") echo 0123456789ab ;; esac ;;
esac`,
	"compose": `case $1 in
port) echo "127.0.0.1:1$3" ;;
*) echo "ran $*" && [ "$1" != "$FAILING" ] ;;
esac`,
}

// privateDeploy copies what deploy/up.sh needs to a checkout of version 2.0.0 that only its owner
// can read, and returns the deploy directory.
func privateDeploy(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	testutil.WriteIn(t, root, "VERSION", "2.0.0\n")
	dir := filepath.Join(root, "deploy")
	if err := os.MkdirAll(filepath.Join(dir, "compose"), 0o700); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"up.sh", "compose/signet.yaml", "compose/clients.yaml"} {
		text := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", name))
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestMakeUpReplacesEarlierRelease(t *testing.T) {
	const build, up = "ran build init", "ran up --detach"
	for name, c := range map[string]struct {
		env   string
		want  []string
		fails bool
	}{
		"current image": {env: "BUILT=2.0.0", want: []string{up}},
		"earlier image": {env: "BUILT=1.0.0", want: []string{build, up}},
		"user's image":  {env: "BUILT=1.0.0 SIGNET_IMAGE=mine", want: []string{up}},
		"failed build":  {env: "BUILT=1.0.0 FAILING=build", want: []string{build}, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			script := filepath.Join(privateDeploy(t), "up.sh")

			out, err := runWithFakes(t, upFakes, strings.Fields("COMPOSE=compose "+c.env), "sh", script)

			if (err != nil) != c.fails {
				t.Errorf("got error %v, want failure: %t\n%s", err, c.fails, out)
			}
			expect.Equal(t, "Compose's commands", regexp.MustCompile(`(?m)^ran .*`).FindAllString(out, -1), c.want)
		})
	}
}

func TestMakeUpWithStrictUmask(t *testing.T) {
	dir := privateDeploy(t)

	out, err := runWithFakes(t, upFakes, []string{"COMPOSE=compose"}, "sh", filepath.Join(dir, "up.sh"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	for name, want := range map[string]fs.FileMode{"compose": 0o755, "compose/signet.yaml": 0o644, "compose/clients.yaml": 0o644} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "mode of "+name, info.Mode().Perm(), want)
	}
}

func TestMakeUpPrintsNextSteps(t *testing.T) {
	out, err := runWithFakes(t, upFakes, []string{"COMPOSE=compose"}, "sh", filepath.Join(privateDeploy(t), "up.sh"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	for _, want := range []string{"http://127.0.0.1:19090/status", "http://127.0.0.1:18080/oauth2/token", ". deploy/compose/env"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestComposeSignetPassesArgumentsAndInput(t *testing.T) {
	const allRecords = "--records=/records*/issuance.jsonl* "
	fakes := map[string]string{"docker-compose": `echo "$* <$(cat)>"`}
	for args, want := range map[string]string{
		"":                              "help <>",
		"keys list":                     "keys list <>",
		"audit reconcile":               allRecords + "audit reconcile <>",
		"audit trace -":                 allRecords + "audit trace - <input>",
		"audit tokens --records=-":      "audit tokens --records=- <input>",
		"audit report --records a.json": "audit report --records a.json <>",
	} {
		t.Run("signet "+args, func(t *testing.T) {
			out, err := runWithFakes(t, fakes, nil, "sh", "-c", ". deploy/compose/env; signet "+args+" <<END\ninput\nEND")
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}

			_, got, _ := strings.Cut(strings.TrimSpace(out), " init ")
			expect.Equal(t, "arguments and <input>", got, want)
		})
	}
}
