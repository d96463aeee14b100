package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// rpmPath returns the path of an .rpm that "make package" built.
func rpmPath(t *testing.T, name string) string {
	t.Helper()
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	return distFile(t, fmt.Sprintf("%s-%s-1.%s.rpm", name, testutil.Version(t), arch))
}

// rpm runs rpm on the host and returns its standard output.
func (h *host) rpm(args ...string) string {
	h.t.Helper()
	rpm := realtest.NeedProgram(h.t, "rpm", "rpm")
	cmd := exec.CommandContext(h.t.Context(), rpm, append([]string{"--root", h.root, "--dbpath", "/var/lib/rpm"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		h.t.Fatalf("rpm %v: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}

// runScriptlet runs one of the scriptlets in Signet's .rpm and returns its output. The
// argument remaining is the number of versions that stay installed, which rpm passes to every
// scriptlet. The host has no shell, so the scriptlet runs outside it, as with dpkg.
func (h *host) runScriptlet(tag, remaining string) string {
	h.t.Helper()
	script := h.rpm("--query", "--queryformat", "%{"+tag+"}", "--package", rpmPath(h.t, "signet"))
	cmd := exec.CommandContext(h.t.Context(), "sh", "-c", script, tag, remaining)
	cmd.Env = append(os.Environ(), "DPKG_ROOT="+h.root)
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("scriptlet %s: %v\n%s", tag, err, out)
	}
	return string(out)
}

// TestRPM installs the .rpm into an empty root, obtains a token from the installed binary,
// and removes the package again.
func TestRPM(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the default names would clash with other tests in a shared Vault
	h := newEmptyHost(t)
	h.rpm("--install", "--nodeps", "--noscripts", rpmPath(t, "signet"))
	h.runScriptlet("POSTIN", "1")
	h.findServiceUser()

	// On Fedora and its relatives, these directories are read-only, so a package that
	// claims them conflicts with the filesystem package.
	owned := strings.Fields(h.rpm("--query", "--list", "signet"))
	for _, dir := range []string{"/usr/bin", "/usr/lib"} {
		if slices.Contains(owned, dir) {
			t.Errorf("the package owns %s", dir)
		}
	}
	// "cn" is %config(noreplace), without which an upgrade would discard the operator's changes.
	if flags := h.rpm("--query", "--queryformat", "[%{FILENAMES} %{FILEFLAGS:fflags}\n]", "signet"); !strings.Contains(flags, "/etc/logrotate.d/signet cn\n") {
		t.Errorf("the logrotate file is not marked as configuration:\n%s", flags)
	}

	// Containers are reached at "localhost", which an empty root cannot resolve.
	if err := os.WriteFile(h.path("etc/hosts"), []byte("127.0.0.1 localhost\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	vault, redis := harness.NewVault(t), harness.NewRedis(t)
	out := h.runAsRoot([]string{"VAULT_TOKEN=" + vault.RootToken}, "/usr/bin/signet", "init", "--dir", "/etc/signet",
		"--issuer", "https://tokens.example.com", "--vault", vault.Addr, "--redis", redis.Addr)
	h.serve(regexp.MustCompile(`app:sgc_[\w-]+`).FindString(out))

	const warning = "The Vault credentials are still valid"
	if out := h.runScriptlet("POSTUN", "1"); strings.Contains(out, warning) {
		t.Errorf("an upgrade printed the warning that is meant for removal:\n%s", out)
	}
	h.runScriptlet("PREUN", "0")
	h.rpm("--erase", "--noscripts", "signet")
	if out := h.runScriptlet("POSTUN", "0"); !strings.Contains(out, warning) {
		t.Errorf("removal does not warn about the Vault credentials:\n%s", out)
	}
	for path, want := range map[string]bool{"usr/bin/signet": false, "usr/share/doc/signet": false, "etc/signet/signet.yaml": true, "var/log/signet/issuance.jsonl": true} {
		if got := h.has(path); got != want {
			t.Errorf("after removal, %s exists: got %t, want %t", path, got, want)
		}
	}
}
