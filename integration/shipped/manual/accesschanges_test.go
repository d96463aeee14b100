package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestAccessChanges runs the example access-changes.sh against the records of a
// replica that loads several versions of its clients file.
func TestAccessChanges(t *testing.T) {
	t.Parallel()
	for program, pkg := range map[string]string{"git": "git", "jq": "jq", "yq": "yq", "sha256sum": "coreutils"} {
		harness.NeedProgram(t, pkg, program)
	}
	stack := harness.New(t, &harness.Options{LogLevel: "error"})
	dir, repository, programs := filepath.Dir(stack.Config(0)), t.TempDir(), t.TempDir()
	testutil.WriteFile(t, filepath.Join(dir, "signet.yaml"), testutil.ReadFile(t, stack.Config(0)))
	if err := os.Symlink(harness.SignetForCommands(t), filepath.Join(programs, "signet")); err != nil {
		t.Fatal(err)
	}
	git := func(commands string) string {
		return strings.TrimSpace(RunShell(t, repository, commands, "GIT_AUTHOR_NAME=Ada", "GIT_COMMITTER_NAME=Ada", "EMAIL=ada@example.com"))
	}
	// values.yaml holds what the chart would render, so that cat can stand in for Helm.
	if err := os.WriteFile(filepath.Join(programs, "helm"), []byte("#!/bin/sh\nexec cat\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	commit := func(subject, clients string) string {
		testutil.WriteFile(t, filepath.Join(repository, "clients.yaml"), clients)
		git(`jq -Rs '{kind: "ConfigMap", metadata: {name: "signet-clients"}, data: {"clients.yaml": .}}' clients.yaml > values.yaml`)
		return git("git add . && git commit -qm " + subject + " && git rev-parse HEAD")
	}
	records := func() string { return string(testutil.ReadFile(t, stack.Records(0))) }
	deploy := func(clients string) {
		before := len(records())
		testutil.WriteFile(t, filepath.Join(dir, "next"), clients)
		RunShell(t, dir, "mv next clients.yaml")
		harness.Eventually(t, 30*time.Second, "the replica loads the file", func() bool { return strings.Contains(records()[before:], `"event":"clients"`) })
	}
	now := func() string { return time.Now().UTC().Format("2006-01-02T15:04:05.000000Z") }

	git("git init -q --initial-branch=main")
	first := string(testutil.ReadFile(t, filepath.Join(dir, "clients.yaml")))
	orders := func(scope string) string {
		return first + `  - {id: orders, secrets: ["` + harness.NewClient(t, "orders").Hash + `"], grants: [client_credentials], audiences: [https://api.example.com], scopes: [` + scope + "]}\n"
	}
	installed := commit("install", first)
	skipped := commit("skipped", orders("read"))
	since, older := now(), records()
	wide := orders("admin")
	widened := commit("widen", wide)
	deploy(wide)
	broken := commit("typo", wide+"  - {id: typo, scope: all}\n")
	deploy(wide + "  - {id: typo, scope: all}\n")
	reverted := commit("revert", first)
	deploy(first)
	until, backdoor := now(), orders("backdoor")
	git("git checkout -qb unprotected")
	commit("backdoor", backdoor)
	git("git tag main")
	deploy(backdoor)
	stack.Signet(0).Stop(t)
	testutil.WriteFile(t, filepath.Join(dir, "rotated"), strings.TrimPrefix(records(), older))

	script := doctest.Read(t, "docs/examples/audit/access-changes.sh").Text
	forHelm := doctest.Replace(t, "access-changes.sh", script, "\nfile=clients.yaml\nchart=\n", "\nfile=values.yaml\nchart=deploy/chart\n")
	changes := ` loaded: ` + widened + ` widen \(Ada, .*compared with ` + installed + `.*client orders: added.*admin` +
		`.* rejected: ` + broken + `.* loaded: ` + reverted + `.*compared with ` + widened + `.*client orders: removed`
	for name, c := range map[string]struct {
		script, want string
		args         []string
		code         int
	}{
		"period":             {script, `^== \S+Z in effect: ` + installed + `[^\n]*\n== \S+Z` + changes, []string{since, until}, 0},
		"Helm":               {forHelm, changes, []string{since, until}, 0},
		"installation":       {script, `^== \S+Z loaded: ` + installed + `.*compared with nothing.*demo`, []string{"2020-01-01", since}, 0},
		"no earlier version": {script, `^== \S+Z loaded: ` + widened + `[^\n]*\ncompared with ` + skipped + `.*client orders: changed`, []string{since, until, "--records", "rotated"}, 0},
		"not on the branch":  {script, changes + `.* loaded: NOT IN main: SHA-256 \w{64}\n$`, []string{since, now()}, 1},
		"no records":         {script, `^$`, []string{since, until, "--records", "missing"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			command := harness.Command{Program: "sh", Dir: dir, Env: []string{"PATH=" + programs + ":" + os.Getenv("PATH")}}
			result := command.Run(t, append([]string{testutil.TempFile(t, "access-changes.sh", c.script), repository}, c.args...)...).Want(t, c.code)
			if !regexp.MustCompile("(?s)" + c.want).MatchString(result.Stdout) {
				t.Errorf("the output does not match %s:\n%s", c.want, result.Output())
			}
		})
	}
}
