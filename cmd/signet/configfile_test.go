package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/realtest"
)

// TestFindsInstalledConfig runs commands without --config on a host that has /etc/signet/signet.yaml. A
// command takes that file if the working directory has no signet.yaml. Services do not.
//
// Each row is a process in a mount namespace, where /etc has only this file.
func TestFindsInstalledConfig(t *testing.T) {
	t.Parallel()
	realtest.Need(t, os.Geteuid() == 0, "root, to mount another /etc")
	installed := clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a}]\n"})
	empty := t.TempDir()
	withLocal := clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a}]\n"})
	withLink := t.TempDir()
	if err := os.Symlink("nowhere.yaml", filepath.Join(withLink, "signet.yaml")); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		dir, args string
		want      string // all that the command prints
	}{
		"a check": {
			dir: empty, args: "serve --check --without-secrets", want: "/etc/signet/signet.yaml is valid\n",
		},
		"a command that changes something": {
			dir: empty, args: "vault secret-id unwrap",
			want: "note: there is no signet.yaml here, so this is about /etc/signet/signet.yaml\n" +
				"signet: wrong usage: vault.auth of /etc/signet/signet.yaml logs in by token, which has no secret ids\n",
		},
		"a command that changes something, at several sites": {
			dir: empty, args: "sessions revoke --yes --sid x",
			want: "note: there is no signet.yaml here, so this is about /etc/signet/signet.yaml\n" +
				"signet: wrong usage: --sid \"x\" is no sid: it has 22 letters, digits, - and _, as `signet sessions list` and the claim sid have it\n",
		},
		"a signet.yaml in the working directory": {
			dir: withLocal, args: "serve --check --without-secrets", want: "signet.yaml is valid\n",
		},
		"a signet.yaml that is a link to nowhere": {
			dir: withLink, args: "serve --check",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; name it with --config, or have `signet init` write one\n",
		},
		"--config": {
			dir: empty, args: "serve --check --config other.yaml",
			want: "signet: reading the configuration: open other.yaml: no such file or directory; name it with --config, or have `signet init` write one\n",
		},
		"a replica": {
			dir: empty, args: "serve",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; name it with --config, or have `signet init` write one\n",
		},
		"a keeper": {
			dir: empty, args: "keeper",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; name it with --config, or have `signet init` write one\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const script = `mount -t tmpfs tmpfs /etc && cp -r "$1" /etc/signet && cd "$2" && shift 2 && exec "$@"`
			args := append([]string{"--mount", "sh", "-ec", script, "sh", installed, c.dir, os.Args[0]}, strings.Fields(c.args)...)
			cmd := exec.CommandContext(t.Context(), "unshare", args...)
			cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
			out, err := cmd.CombinedOutput()
			if string(out) != c.want {
				t.Errorf("%v\ngot  %s\nwant %s", err, out, c.want)
			}
		})
	}
}
