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

// commandWithInstalled returns a command that runs signet in dir, in a mount namespace whose
// /etc/signet is a copy of installedDir.
func commandWithInstalled(t *testing.T, installedDir, dir, arguments string) *exec.Cmd {
	t.Helper()
	realtest.Need(t, os.Geteuid() == 0, "root, to mount another /etc")
	const script = `mount -t tmpfs tmpfs /etc && cp -r "$1" /etc/signet && cd "$2" && shift 2 && exec "$@"`
	args := append([]string{"--mount", "sh", "-ec", script, "sh", installedDir, dir, os.Args[0]}, strings.Fields(arguments)...)
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
	return cmd
}

// Administrative commands fall back to /etc/signet/signet.yaml, but the long-running
// services (serve and keeper) do not.
func TestFindsInstalledConfig(t *testing.T) {
	t.Parallel()
	installedDir := clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a}]\n"})
	emptyDir := t.TempDir()
	localConfigDir := clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a}]\n"})
	symlinkDir := t.TempDir()
	if err := os.Symlink("nowhere.yaml", filepath.Join(symlinkDir, "signet.yaml")); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		dir, args string
		want      string // complete output
	}{
		"check": {
			dir: emptyDir, args: "serve --check --without-secrets", want: "/etc/signet/signet.yaml is valid\n",
		},
		"mutating command": {
			dir: emptyDir, args: "vault secret-id unwrap",
			want: "note: no signet.yaml in the current directory; using /etc/signet/signet.yaml\n" +
				"signet: usage error: vault.auth in /etc/signet/signet.yaml uses the token auth method, which has no SecretIDs; to revoke its Vault tokens, see docs/incidents/vault-credentials.md#other-auth-methods\n",
		},
		"mutating multi-site command": {
			dir: emptyDir, args: "sessions revoke --yes --sid x",
			want: "note: no signet.yaml in the current directory; using /etc/signet/signet.yaml\n" +
				"signet: usage error: --sid \"x\" is not a valid session ID: want 22 characters (letters, digits, - or _), as shown by `signet sessions list` and in the sid claim\n",
		},
		"local signet.yaml": {
			dir: localConfigDir, args: "serve --check --without-secrets", want: "signet.yaml is valid\n",
		},
		"dangling symlink": {
			dir: symlinkDir, args: "serve --check",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; pass its path with --config, or create one with `signet init`\n",
		},
		"audit command beside a dangling symlink": {
			dir: symlinkDir, args: "audit tokens",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; pass its path with --config, or create one with `signet init`\n",
		},
		"--config": {
			dir: emptyDir, args: "serve --check --config other.yaml",
			want: "signet: reading the configuration: open other.yaml: no such file or directory; pass its path with --config, or create one with `signet init`\n",
		},
		"replica": {
			dir: emptyDir, args: "serve",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; pass its path with --config, or create one with `signet init`\n",
		},
		"keeper": {
			dir: emptyDir, args: "keeper",
			want: "signet: reading the configuration: open signet.yaml: no such file or directory; pass its path with --config, or create one with `signet init`\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := commandWithInstalled(t, installedDir, c.dir, c.args).CombinedOutput()
			if string(out) != c.want {
				t.Errorf("%v\ngot  %s\nwant %s", err, out, c.want)
			}
		})
	}
}
