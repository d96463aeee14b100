package build_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/realtest"
)

// runWithFakes runs a command in the project's root, with env as its only variables besides PATH.
// The fakes are shell scripts that replace the programs of those names.
func runWithFakes(t *testing.T, fakes map[string]string, env []string, command ...string) (string, error) {
	t.Helper()
	realtest.Use(t, command[0])
	dir := t.TempDir()
	for name, script := range fakes {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = testutil.Root()
	cmd.Env = append([]string{"PATH=" + dir + ":" + os.Getenv("PATH")}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

const fakeDocker = `
[ "$1" != "$FAILING" ] || { echo "docker: $1 is broken" >&2; exit 1; }
case $1 in
image) [ "$3" = "$PRESENT" ] ;;
pull) echo "pulled $2" ;;
context) echo "$ENDPOINT" ;;
esac
`

// reportingGo prints what it is asked to compile, and the variables that select the servers.
const reportingGo = `
[ "$1" != env ] || exit 0
echo "ran go $*"
env | grep -E '^(SIGNET_|DOCKER_HOST|TESTCONTAINERS_)|_IMAGE='
`

func TestMakeTestContainers(t *testing.T) {
	const colima = "unix:///home/user/.colima/default/docker.sock"
	for name, c := range map[string]struct {
		env, want, unwanted []string
		fails               bool
	}{
		"missing images": {
			want: []string{
				"pulled hashicorp/vault:1.21\npulled redis:7\n",
				"`make test` runs them",
				"-count=1 ./integration/core/auditing ./integration/core/keys ./integration/core/release ./integration/core/service ./integration/core/vault",
				"SIGNET_TEST_BACKEND=docker",
				"SIGNET_DEVSTACK_BIN=none",
			},
			unwanted: []string{"bin/devstack", "DOCKER_HOST"},
		},
		"chosen images": {
			env:      []string{"VAULT_IMAGE=my-vault", "REDIS_IMAGE=my-redis", "PRESENT=my-vault"},
			want:     []string{"pulled my-redis", "VAULT_IMAGE=my-vault", "REDIS_IMAGE=my-redis"},
			unwanted: []string{"pulled my-vault"},
		},
		"failed pull": {
			env:      []string{"FAILING=pull", "PRESENT=hashicorp/vault:1.21"},
			want:     []string{"docker: pull is broken", "cannot pull redis:7; set REDIS_IMAGE"},
			unwanted: []string{"ran go"},
			fails:    true,
		},
		"stopped daemon": {
			env:      []string{"FAILING=version"},
			want:     []string{"docker: version is broken", "cannot reach the Docker daemon"},
			unwanted: []string{"pulled", "ran go"},
			fails:    true,
		},
		"Colima's context": {
			env:  []string{"ENDPOINT=" + colima},
			want: []string{"DOCKER_HOST=" + colima, "SOCKET_OVERRIDE=/var/run/docker.sock"},
		},
		"Rancher Desktop's context": {
			env:  []string{"SYSTEM=Darwin", "ENDPOINT=unix:///Users/user/.rd/docker.sock"},
			want: []string{"SOCKET_OVERRIDE=/var/run/docker.sock"},
		},
		"DOCKER_HOST beside a context": {
			env:      []string{"ENDPOINT=" + colima, "DOCKER_HOST=unix:///chosen.sock"},
			want:     []string{"DOCKER_HOST=unix:///chosen.sock"},
			unwanted: []string{"SOCKET_OVERRIDE"},
		},
		"docker without contexts": {
			env:  []string{"FAILING=context"},
			want: []string{"ran go test"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			fakes := map[string]string{"docker": fakeDocker, "go": reportingGo, "uname": `echo "${SYSTEM:-Linux}"`}
			out, err := runWithFakes(t, fakes, c.env, "make", "test-containers", "TOOLCHAIN=local")
			if (err != nil) != c.fails {
				t.Errorf("got error %v, want failure: %t\n%s", err, c.fails, out)
			}

			for _, text := range c.want {
				if !strings.Contains(out, text) {
					t.Errorf("the output lacks %q:\n%s", text, out)
				}
			}
			for _, text := range c.unwanted {
				if strings.Contains(out, text) {
					t.Errorf("the output has %q:\n%s", text, out)
				}
			}
		})
	}
}

func TestMakePackageNeedsLinux(t *testing.T) {
	// If the check is lost, the fake rm stops make before it touches dist/.
	fakes := map[string]string{"uname": "echo Darwin", "go": reportingGo, "rm": "exit 1"}
	out, err := runWithFakes(t, fakes, nil, "make", "package", "TOOLCHAIN=local")
	if err == nil {
		t.Errorf("make succeeded:\n%s", out)
	}
	if !strings.Contains(out, "only on Linux") {
		t.Errorf("the output does not name Linux:\n%s", out)
	}
	if strings.Contains(out, "ran go") {
		t.Errorf("make ran go before it failed:\n%s", out)
	}
}

func TestInstallFindsLicenseOfGo(t *testing.T) {
	for name, goroot := range map[string]string{"official": ".", "Homebrew": "libexec"} {
		t.Run(name, func(t *testing.T) {
			dir, target := t.TempDir(), t.TempDir()
			testutil.WriteIn(t, dir, "LICENSE", "the license")
			if err := os.MkdirAll(filepath.Join(dir, goroot), 0o700); err != nil {
				t.Fatal(err)
			}

			fakes := map[string]string{"go": `case $1 in env) echo "$ROOT" ;; list) echo "m@v1.0.0 $MODULE" ;; esac`}
			env := []string{"GO=go", "ROOT=" + filepath.Join(dir, goroot), "MODULE=" + dir}
			if out, err := runWithFakes(t, fakes, env, "deploy/package/licenses.sh", target, "./cmd/signet"); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if got := testutil.ReadFile(t, filepath.Join(target, "go", "LICENSE")); string(got) != "the license" {
				t.Errorf("got the license %q", got)
			}
		})
	}
}
