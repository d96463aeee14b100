package packaging

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// A host is a directory that simulates a machine's root filesystem. Tests install packages
// into it and run programs in it with chroot.
type host struct {
	t    *testing.T
	root string
	user string // UID:GID of the service
}

// newHost returns a host with Signet's .deb installed.
func newHost(t *testing.T) *host {
	t.Helper()
	h := newEmptyHost(t)
	h.dpkg("--install", debPath(t, "signet"))
	h.findServiceUser()
	return h
}

// findServiceUser sets h.user to the user that the package created.
func (h *host) findServiceUser() {
	h.t.Helper()
	user := regexp.MustCompile(`(?m)^signet:x:(\d+:\d+):`).FindStringSubmatch(h.read("etc/passwd"))
	if user == nil {
		h.t.Fatal("the package did not create the signet user")
	}
	h.user = user[1]
}

// distFile returns the path of a file that "make package" built.
func distFile(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(testutil.Root(), "dist", name)
	_, err := os.Stat(path)
	realtest.Need(t, err == nil, path+" (make package)")
	return path
}

// debPath returns the path of a .deb that "make package" built.
func debPath(t *testing.T, name string) string {
	t.Helper()
	return distFile(t, fmt.Sprintf("%s_%s_%s.deb", name, testutil.Version(t), runtime.GOARCH))
}

// newEmptyHost returns a host with no packages installed.
func newEmptyHost(t *testing.T) *host {
	t.Helper()
	for program, debianPackage := range map[string]string{"dpkg": "dpkg", "systemd-sysusers": "systemd", "systemd-tmpfiles": "systemd", "curl": "curl"} {
		realtest.NeedProgram(t, debianPackage, program)
	}
	realtest.Need(t, os.Geteuid() == 0, "root, to install a package")
	h := &host{t: t, root: t.TempDir()}
	for path, mode := range map[string]os.FileMode{"var/lib/dpkg": 0o755, "root": 0o700, "tmp": 0o777 | os.ModeSticky} {
		dir := h.path(path)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, mode); err != nil { // MkdirAll applies the umask
			t.Fatal(err)
		}
	}
	return h
}

// dpkg runs dpkg on the host and returns its output. A conffile prompt is fatal, as it
// would be in an unattended upgrade. The --refuse options override any local dpkg settings
// that would answer the prompt automatically.
//
// The host has no shell, so maintainer scripts run outside the chroot
// (--force-script-chrootless). The package's dependencies are not installed on the host
// either (--force-depends).
func (h *host) dpkg(args ...string) (output string) {
	h.t.Helper()
	options := []string{"--root=" + h.root, "--force-script-chrootless", "--force-depends", "--refuse-confold", "--refuse-confnew", "--refuse-confdef"}
	text, err := exec.CommandContext(h.t.Context(), "dpkg", append(options, args...)...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("dpkg %v: %v\n%s", args, err, text)
	}
	return string(text)
}

// path maps a path on the host to the real filesystem.
func (h *host) path(name string) string { return filepath.Join(h.root, name) }

func (h *host) has(path string) bool {
	_, err := os.Lstat(h.path(path))
	return err == nil
}

func (h *host) read(path string) string {
	h.t.Helper()
	return string(testutil.ReadFile(h.t, h.path(path)))
}

// runAsRoot runs a program on the host with exactly the given environment and returns its stdout.
func (h *host) runAsRoot(env []string, command ...string) string {
	h.t.Helper()
	cmd := exec.CommandContext(h.t.Context(), "chroot", append([]string{h.root}, command...)...)
	var out, stderr bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = env, &out, &stderr
	if err := cmd.Run(); err != nil {
		h.t.Fatalf("%v: %v\n%s%s", command, err, out.String(), stderr.String())
	}
	return out.String()
}

// serve runs the systemd unit's command as the service user with an empty environment, and
// waits until the service issues a token. The client argument is the ID:SECRET pair with
// which to request the token.
func (h *host) serve(client string) {
	h.t.Helper()
	unit := h.read("usr/lib/systemd/system/signet.service")
	execStart := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)
	if execStart == nil {
		h.t.Fatalf("the systemd unit has no ExecStart line:\n%s", unit)
	}

	chroot, err := exec.LookPath("chroot")
	if err != nil {
		h.t.Fatal(err)
	}

	// Concurrent tests may be using the default ports.
	address := harness.FreeAddr(h.t)
	config := regexp.MustCompile(`(?m)^(listen|ops): .*\n`).ReplaceAllString(h.read("etc/signet/signet.yaml"), "")
	config += fmt.Sprintf("listen: {address: %q}\nops: {address: %q}\n", address, harness.FreeAddr(h.t))
	testutil.WriteFile(h.t, h.path("etc/signet/signet.yaml"), config)
	command := append([]string{"-i", chroot, "--userspec=" + h.user, h.root}, strings.Fields(execStart[1])...)
	harness.StartChild(h.t, "signet", "env", command...)

	harness.Eventually(h.t, 20*time.Second, "the service issues a token", func() bool {
		body, err := exec.CommandContext(h.t.Context(), "curl", "-fsS", "-u", client, "http://"+address+"/oauth2/token", "-d", "grant_type=client_credentials").Output()
		return err == nil && strings.Contains(string(body), `"access_token"`)
	})
	if records := h.read("var/log/signet/issuance.jsonl"); !strings.Contains(records, `"client_id":"app"`) {
		h.t.Errorf("the token's issuance record is missing from the file that logrotate manages:\n%s", records)
	}
}

// newNamespaceProxy starts an HTTPS proxy to Vault and returns its URL. Like Vault
// Enterprise, the proxy rejects requests that lack the given namespace. Requests to
// sys/health and sys/audit must use the root namespace instead.
func newNamespaceProxy(t *testing.T, vault *harness.Vault, namespace string, files redistest.PEMFiles) (baseURL string) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	proxy := testutil.Forward(t, vault.Addr)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want := namespace
		if r.URL.Path == "/v1/sys/health" || strings.HasPrefix(r.URL.Path, "/v1/sys/audit") {
			want = ""
		}
		if r.Header.Get("X-Vault-Namespace") != want {
			http.Error(w, `{"errors":["no such namespace"]}`, http.StatusNotFound)
			return
		}
		r.Header.Del("X-Vault-Namespace")
		if r.URL.Path != "/v1/sys/health" {
			proxy.ServeHTTP(w, r)
			return
		}

		// `signet init` leaves the namespace out for a server that says that it has none.
		r.Header.Del("Accept-Encoding")
		health := httptest.NewRecorder()
		proxy.ServeHTTP(health, r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(health.Code)
		_, _ = fmt.Fprint(w, strings.Replace(health.Body.String(), `"enterprise":false`, `"enterprise":true`, 1))
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// TestPackage installs the package on two hosts as described in docs/deploy/install.md and checks
// that both issue tokens. The setup is typical of an enterprise: a private CA, a Vault
// namespace, and Redis ACL users.
func TestPackage(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the default names would clash with other tests in a shared Vault
	first, second := newHost(t), newHost(t)
	if first.has("etc/signet/signet.yaml") {
		t.Error("the package ships a configuration, so the service would start with it")
	}
	if first.has("usr/bin/signet-dev") {
		t.Error("the package ships signet-dev, whose keys are insecure")
	}
	files := redistest.Certificates(t)
	testutil.WriteFile(t, first.path("root/ca.pem"), testutil.ReadFile(t, files.CA))
	vault := harness.NewVault(t)
	vaultURL := newNamespaceProxy(t, vault, "team/tokens", files)
	redis := startRedisWithUsers(t, files, "redis-password")

	vaultToken := "VAULT_TOKEN=" + vault.RootToken
	env := []string{vaultToken, "VAULT_NAMESPACE=team/tokens", "VAULT_CACERT=/root/ca.pem", "REDIS_PASSWORD=redis-password"}
	out := first.runAsRoot(env, "/usr/bin/signet", "init", "--dir", "/etc/signet", "--issuer", "https://tokens.example.com",
		"--vault", vaultURL, "--redis", "rediss://signet@"+redis.Addr, "--redis-ca", "/root/ca.pem")
	if strings.Contains(out, "redis:") { // prefix of a Redis finding
		t.Errorf("signet init reported a problem with Redis:\n%s", out)
	}
	client := regexp.MustCompile(`app:sgc_[\w-]+`).FindString(out)
	first.serve(client)

	// The first host creates an archive that contains separate credentials for the second
	// host.
	archive := first.runAsRoot([]string{vaultToken}, "/usr/bin/signet", "init", "--dir", "/etc/signet", "--for", "replica")
	unpack := exec.CommandContext(t.Context(), "tar", "-x", "-C", second.path("etc/signet"))
	unpack.Stdin = strings.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	second.serve(client)
	if second.has("etc/signet/keeper") || strings.Contains(second.read("etc/signet/signet.yaml"), "keeper") {
		t.Error("the second host received the keeper's credentials")
	}
	if first.read("etc/signet/credentials/secret_id") == second.read("etc/signet/credentials/secret_id") {
		t.Error("both hosts have the same SecretID")
	}

	// Running init again on the first host must not change anything.
	out = first.runAsRoot([]string{vaultToken}, "/usr/bin/signet", "init", "--dir", "/etc/signet")
	if regexp.MustCompile(`(?m)^(would|created|changed|written) `).MatchString(out) {
		t.Errorf("the second run changed something:\n%s", out)
	}
}

// startRedisWithUsers starts Redis with TLS and the users in deploy/redis/users.acl, all
// with the same password. [redistest.StartConfigured] replaces the PORT and DIR
// placeholders in the configuration.
func startRedisWithUsers(t *testing.T, files redistest.PEMFiles, password string) *redistest.Process {
	t.Helper()
	users := string(testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy/redis/users.acl")))
	hash := fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
	users = regexp.MustCompile(`#HASH_\w+`).ReplaceAllString(users, hash)
	return redistest.StartConfigured(t, fmt.Sprintf(`bind 127.0.0.1
port 0
tls-port PORT
tls-auth-clients no
tls-cert-file %s
tls-key-file %s
tls-ca-cert-file %s
dir DIR
appendonly yes
maxmemory-policy noeviction
%s`, files.Cert, files.Key, files.CA, users))
}

// TestPackagedManual checks that every link in the installed manual resolves, that manual.html
// has every page, and that no tests or test data are installed with it.
func TestPackagedManual(t *testing.T) {
	t.Parallel()
	manual := newHost(t).path("usr/share/doc/signet")
	link := regexp.MustCompile(`\]\(([^)\s#]+)`)
	html := string(testutil.ReadFile(t, filepath.Join(manual, "manual.html")))

	linkCount := 0
	err := filepath.WalkDir(manual, func(page string, _ fs.DirEntry, err error) error {
		if filepath.Base(page) == "testdata" || strings.HasSuffix(page, "_test.go") {
			t.Errorf("%s is installed, but only tests need it", strings.TrimPrefix(page, manual+"/"))
		}

		if err != nil || filepath.Ext(page) != ".md" || strings.HasPrefix(page, manual+"/licenses/") {
			return err
		}
		if name := strings.TrimPrefix(page, manual+"/"); !strings.Contains(html, `<article id="`+name+`"`) {
			t.Errorf("manual.html lacks %s", name)
		}

		for _, match := range link.FindAllStringSubmatch(string(testutil.ReadFile(t, page)), -1) {
			target := match[1]
			if strings.Contains(target, ":") { // https: or mailto:
				continue
			}

			linkCount++
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), target)); err != nil {
				t.Errorf("%s links to %s, which is not installed", strings.TrimPrefix(page, manual+"/"), target)
			}
		}

		return nil
	})

	if err != nil || linkCount == 0 {
		t.Errorf("followed %d links with error %v, want at least one and no error", linkCount, err)
	}
}

// releasedLogrotate is the content of /etc/logrotate.d/signet in the previous release. The
// packaged file must not change. Operators edit it to retain records longer, so a new
// version would trigger a dpkg prompt and stall unattended upgrades.
const releasedLogrotate = `/var/log/signet/issuance.jsonl {
    weekly
    rotate 104
    compress
    delaycompress
    missingok
    nocreate
    postrotate
        systemctl kill --signal=HUP signet.service 2>/dev/null || true # it may not run
    endscript
}
`

// TestUnattendedUpgrade installs the package over a logrotate file that the operator has
// edited. dpkg must not prompt, and must preserve the operator's changes.
func TestUnattendedUpgrade(t *testing.T) {
	t.Parallel()
	const logrotate = "etc/logrotate.d/signet"
	h := newHost(t)
	if got := h.read(logrotate); got != releasedLogrotate {
		t.Fatalf("%s differs from the released file, so dpkg would prompt:\n%s", logrotate, got)
	}
	edited := strings.Replace(releasedLogrotate, "104", "520", 1)
	testutil.WriteFile(t, h.path(logrotate), edited)

	h.dpkg("--install", debPath(t, "signet"))

	if got := h.read(logrotate); got != edited {
		t.Errorf("the operator's %s was replaced:\n%s", logrotate, got)
	}
}

// TestPurge checks that purging an unused package leaves nothing behind. If the package was
// used, purging must keep the configuration and the records, and dpkg's output must mention
// their directories.
func TestPurge(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	if out := h.dpkg("--purge", "signet"); strings.Contains(out, "Vault") {
		t.Errorf("purging an unused package printed the warning about Vault credentials:\n%s", out)
	}
	for _, dir := range []string{"etc/signet", "var/log/signet", "var/lib/signet", "var/lib/signet-audit"} {
		if h.has(dir) {
			t.Errorf("purging an unused package left %s behind", dir)
		}
	}

	h.dpkg("--install", debPath(t, "signet"))
	keptFiles := []string{"etc/signet/signet.yaml", "var/lib/signet-audit/2026-11-15.json", "var/log/signet/issuance.jsonl"}
	for _, path := range keptFiles {
		testutil.WriteFile(t, h.path(path), "the operator's data")
	}
	// A removed package may be reinstalled, so the warning about Vault credentials is
	// printed only on purge.
	if out := h.dpkg("--remove", "signet"); strings.Contains(out, "Vault") {
		t.Errorf("dpkg --remove printed the warning that is meant for --purge:\n%s", out)
	}
	out := h.dpkg("--purge", "signet")
	for _, path := range keptFiles {
		if !h.has(path) {
			t.Errorf("%s was removed", path)
		}
		if dir := filepath.Dir("/" + path); !strings.Contains(out, dir) {
			t.Errorf("dpkg does not report that %s was kept:\n%s", dir, out)
		}
	}
	if !strings.Contains(out, "The Vault credentials are still valid") {
		t.Errorf("dpkg does not warn that the Vault credentials are still valid:\n%s", out)
	}
}
