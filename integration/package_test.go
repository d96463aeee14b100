package integration_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// host simulates another host by a directory, which is its root. Packages are installed into the
// directory, and programs run there by chroot.
type host struct {
	t    *testing.T
	root string
	user string // UID:GID of the service
}

// newHost returns a host with Signet's .deb installed.
func newHost(t *testing.T) *host {
	t.Helper()
	h := emptyHost(t)
	h.dpkg("--install", builtPackage(t))
	user := regexp.MustCompile(`(?m)^signet:x:(\d+:\d+):`).FindStringSubmatch(h.read("etc/passwd"))
	if user == nil {
		t.Fatal("the package made no user")
	}
	h.user = user[1]
	return h
}

// builtPackage returns the path of the .deb that `make package` has made.
func builtPackage(t *testing.T) string {
	t.Helper()
	version := filetest.Read(t, filepath.Join(integration.Root(), "VERSION"))
	deb := filepath.Join(integration.Root(), "dist", fmt.Sprintf("signet_%s_%s.deb", strings.TrimSpace(string(version)), runtime.GOARCH))
	_, err := os.Stat(deb)
	realtest.Need(t, err == nil, deb+", which `make package` makes")
	return deb
}

// emptyHost returns a host without any package.
func emptyHost(t *testing.T) *host {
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

// dpkg runs dpkg for this host, and returns its output. As in an unattended upgrade, nobody can
// answer dpkg's question what to do with a changed configuration file, so that question fails the
// test. This machine's own settings may answer it for all packages; the --refuse options override
// them.
//
// The host has no shell, so the package's scripts run outside of it (--force-script-chrootless). It
// also lacks the packages on which Signet's package depends (--force-depends).
func (h *host) dpkg(args ...string) (output string) {
	h.t.Helper()
	options := []string{"--root=" + h.root, "--force-script-chrootless", "--force-depends", "--refuse-confold", "--refuse-confnew", "--refuse-confdef"}
	text, err := exec.CommandContext(h.t.Context(), "dpkg", append(options, args...)...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("dpkg %v: %v\n%s", args, err, text)
	}
	return string(text)
}

// path returns where a file of the host is on this machine.
func (h *host) path(inHost string) string { return filepath.Join(h.root, inHost) }

func (h *host) has(path string) bool {
	_, err := os.Lstat(h.path(path))
	return err == nil
}

func (h *host) read(path string) string {
	h.t.Helper()
	return string(filetest.Read(h.t, h.path(path)))
}

// asRoot runs a program of the host with these environment variables and no others, and
// returns its standard output.
func (h *host) asRoot(env []string, command ...string) string {
	h.t.Helper()
	cmd := exec.CommandContext(h.t.Context(), "chroot", append([]string{h.root}, command...)...)
	var out, errs bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = env, &out, &errs
	if err := cmd.Run(); err != nil {
		h.t.Fatalf("%v: %v\n%s%s", command, err, out.String(), errs.String())
	}
	return out.String()
}

// serve starts the command of the package's systemd unit, as the service's user and without an
// environment, and waits until the client gets a token. client is the id and the secret, as
// curl takes them.
func (h *host) serve(client string) {
	h.t.Helper()
	unit := h.read("usr/lib/systemd/system/signet.service")
	execStart := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)
	if execStart == nil {
		h.t.Fatalf("no command in the unit:\n%s", unit)
	}
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		h.t.Fatal(err)
	}
	// Other tests may use the default ports at the same time, so choose free ones.
	address := integration.FreeAddr(h.t)
	config := regexp.MustCompile(`(?m)^(listen|ops): .*\n`).ReplaceAllString(h.read("etc/signet/signet.yaml"), "")
	config += fmt.Sprintf("listen: {address: %q}\nops: {address: %q}\n", address, integration.FreeAddr(h.t))
	filetest.Write(h.t, h.path("etc/signet/signet.yaml"), config)
	// `env -i` starts a program without an environment.
	command := append([]string{"-i", chroot, "--userspec=" + h.user, h.root}, strings.Fields(execStart[1])...)
	integration.StartChild(h.t, "signet", "env", command...)
	integration.Eventually(h.t, 20*time.Second, "a token", func() bool {
		answer, err := exec.CommandContext(h.t.Context(), "curl", "-fsS", "-u", client, "http://"+address+"/oauth2/token", "-d", "grant_type=client_credentials").Output()
		return err == nil && strings.Contains(string(answer), `"access_token"`)
	})
	if records := h.read("var/log/signet/issuance.jsonl"); !strings.Contains(records, `"client_id":"app"`) {
		h.t.Errorf("the token is not in the file that logrotate rotates:\n%s", records)
	}
}

// newNamespaceProxy starts an https proxy to Vault, and returns its URL. The proxy behaves like
// Vault Enterprise with everything in one namespace: it refuses requests that do not name that
// namespace. Only sys/health and sys/audit are in the root namespace, so requests for them must
// name none.
func newNamespaceProxy(t *testing.T, vault *integration.Vault, namespace string, files redistest.PEMFiles) (baseURL string) {
	t.Helper()
	target, err := url.Parse(vault.Addr)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		wanted := namespace
		if r.URL.Path == "/v1/sys/health" || strings.HasPrefix(r.URL.Path, "/v1/sys/audit") {
			wanted = ""
		}
		if r.Header.Get("X-Vault-Namespace") != wanted {
			http.Error(w, `{"errors":["no such namespace"]}`, http.StatusNotFound)
			return
		}
		r.Header.Del("X-Vault-Namespace")
		proxy.ServeHTTP(w, r)
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// TestPackage installs the package on two hosts, and sets them up as docs/install.md says. Both
// must then issue tokens. Vault and Redis are configured as in a large company: a private authority
// has issued their certificates, Vault has a namespace for Signet, and Redis requires a user and a
// password.
func TestPackage(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process, integration.Docker) // other tests use the default names in Vault too
	first, second := newHost(t), newHost(t)
	if first.has("etc/signet/signet.yaml") {
		t.Error("the package brings a configuration: the service would start with it")
	}
	if first.has("usr/bin/signet-dev") {
		t.Error("the package brings signet-dev, whose keys are worth nothing")
	}
	files := redistest.Certificates(t)
	filetest.Write(t, first.path("root/ca.pem"), filetest.Read(t, files.CA))
	vault := integration.NewVault(t)
	vaultURL := newNamespaceProxy(t, vault, "team/tokens", files)
	redis := startRedisWithUsers(t, files, "redis-password")

	vaultToken := "VAULT_TOKEN=" + vault.RootToken
	env := []string{vaultToken, "VAULT_NAMESPACE=team/tokens", "VAULT_CACERT=/root/ca.pem", "REDIS_PASSWORD=redis-password"}
	out := first.asRoot(env, "/usr/bin/signet", "init", "--dir", "/etc/signet", "--issuer", "https://tokens.example.com",
		"--vault", vaultURL, "--redis", "rediss://signet@"+redis.Addr, "--redis-ca", "/root/ca.pem")
	if strings.Contains(out, "redis:") { // the beginning of a finding about Redis
		t.Errorf("it finds something wrong with Redis:\n%s", out)
	}
	client := regexp.MustCompile(`app:sgc_[\w-]+`).FindString(out)
	first.serve(client)

	// The first host makes an archive for the second, with credentials of its own.
	archive := first.asRoot([]string{vaultToken}, "/usr/bin/signet", "init", "--dir", "/etc/signet", "--for", "replica")
	unpack := exec.CommandContext(t.Context(), "tar", "-x", "-C", second.path("etc/signet"))
	unpack.Stdin = strings.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	second.serve(client)
	if second.has("etc/signet/keeper") || strings.Contains(second.read("etc/signet/signet.yaml"), "keeper") {
		t.Error("the second host has the keeper's credentials, which are not for replicas")
	}
	if first.read("etc/signet/credentials/secret_id") == second.read("etc/signet/credentials/secret_id") {
		t.Error("both hosts have the same secret id")
	}

	// A second run on the first host must change nothing.
	out = first.asRoot([]string{vaultToken}, "/usr/bin/signet", "init", "--dir", "/etc/signet")
	if regexp.MustCompile(`(?m)^(would|created|changed|written) `).MatchString(out) {
		t.Errorf("run again, it changes something:\n%s", out)
	}
}

// startRedisWithUsers starts a Redis with TLS and the users of deploy/redis/users.acl, who all have the
// same password. StartConfigured replaces PORT and DIR in the configuration.
func startRedisWithUsers(t *testing.T, files redistest.PEMFiles, password string) *redistest.Process {
	t.Helper()
	users := string(filetest.Read(t, filepath.Join(integration.Root(), "deploy/redis/users.acl")))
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

// TestPackagedManual follows the links of the installed manual. Each page that they name must
// be installed too.
func TestPackagedManual(t *testing.T) {
	t.Parallel()
	manual := newHost(t).path("usr/share/doc/signet")
	link := regexp.MustCompile(`\]\(([^)\s#]+)`)
	followed := 0
	err := filepath.WalkDir(manual, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" || strings.HasPrefix(page, manual+"/licenses/") {
			return err
		}
		for _, found := range link.FindAllStringSubmatch(string(filetest.Read(t, page)), -1) {
			target := found[1]
			if strings.Contains(target, ":") { // https: or mailto:
				continue
			}
			followed++
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), target)); err != nil {
				t.Errorf("%s links to %s, which is not installed", strings.TrimPrefix(page, manual+"/"), target)
			}
		}
		return nil
	})
	if err != nil || followed == 0 {
		t.Errorf("%d links followed: %v", followed, err)
	}
}

// firstLogrotate is /etc/logrotate.d/signet as in the first packages. Later packages must contain
// the same text. Some operators have edited the file, to keep records for longer. If a package
// contained a new text, dpkg would ask these operators which text to take, and an unattended
// upgrade would stop.
const firstLogrotate = `/var/log/signet/issuance.jsonl {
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

// olderPackage makes a package with the configuration files of Signet 0.3.0, and returns its
// path.
func olderPackage(t *testing.T) (deb string) {
	t.Helper()
	tree := t.TempDir()
	for path, text := range map[string]string{
		"DEBIAN/control":                 "Package: signet\nVersion: 0.3.0\nArchitecture: " + runtime.GOARCH + "\nMaintainer: a test <test@example.com>\nDescription: the conffiles of Signet 0.3.0\n",
		"DEBIAN/conffiles":               "/etc/signet/signet.yaml.example\n/etc/logrotate.d/signet\n",
		"etc/signet/signet.yaml.example": "issuer: https://tokens.example.com\n",
		"etc/logrotate.d/signet":         firstLogrotate,
	} {
		path = filepath.Join(tree, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		filetest.Write(t, path, text)
	}
	deb = filepath.Join(t.TempDir(), "older.deb")
	if out, err := exec.CommandContext(t.Context(), "dpkg-deb", "--build", "--root-owner-group", tree, deb).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return deb
}

// TestUnattendedUpgrade upgrades from an older package, after the operator has left its example
// configuration as it was, moved it or edited it. dpkg must not ask anything. It must remove the
// example, which new packages do not contain. Everything that the operator wrote must stay.
func TestUnattendedUpgrade(t *testing.T) {
	t.Parallel()
	const example, logrotate = "etc/signet/signet.yaml.example", "etc/logrotate.d/signet"
	for name, c := range map[string]struct {
		change func(*host) error // what the operator did with the example
		kept   string            // the operator's copy after the upgrade; "" = there is none
	}{
		"untouched": {change: func(*host) error { return nil }, kept: ""},
		"moved": {change: func(h *host) error {
			return os.Rename(h.path(example), h.path("etc/signet/mine"))
		}, kept: "etc/signet/mine"},
		"edited": {change: func(h *host) error {
			return os.WriteFile(h.path(example), []byte("issuer: https://mine.example.com\n"), 0o600)
		}, kept: example + ".dpkg-bak"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := emptyHost(t)
			h.dpkg("--install", olderPackage(t))
			if err := c.change(h); err != nil {
				t.Fatal(err)
			}
			editedLogrotate := strings.Replace(firstLogrotate, "104", "520", 1)
			filetest.Write(t, h.path(logrotate), editedLogrotate)
			h.dpkg("--install", builtPackage(t))
			if h.has(example) {
				t.Errorf("%s is still there", example)
			}
			if c.kept != "" && !h.has(c.kept) {
				t.Errorf("the operator's copy %s is gone", c.kept)
			}
			if h.read(logrotate) != editedLogrotate {
				t.Errorf("the operator's %s was replaced:\n%s", logrotate, h.read(logrotate))
			}
		})
	}
}

// TestPurge purges the package twice. If it was never used, nothing may be left. Otherwise the
// configuration and the records must stay, and dpkg's output must name them.
func TestPurge(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	if out := h.dpkg("--purge", "signet"); strings.Contains(out, "Vault") {
		t.Errorf("an unused package speaks of a login in Vault:\n%s", out)
	}
	for _, dir := range []string{"etc/signet", "var/log/signet", "var/lib/signet"} {
		if h.has(dir) {
			t.Errorf("an unused package leaves %s", dir)
		}
	}

	h.dpkg("--install", builtPackage(t))
	kept := []string{"etc/signet/signet.yaml", "var/log/signet/issuance.jsonl"}
	for _, path := range kept {
		filetest.Write(t, h.path(path), "mine")
	}
	// After `dpkg --remove` the package may be installed again, so it is too early for advice.
	if out := h.dpkg("--remove", "signet"); strings.Contains(out, "Vault") {
		t.Errorf("remove gives the advice of purge:\n%s", out)
	}
	out := h.dpkg("--purge", "signet")
	for _, path := range kept {
		if !h.has(path) {
			t.Errorf("%s is gone", path)
		}
		if dir := filepath.Dir("/" + path); !strings.Contains(out, dir) {
			t.Errorf("dpkg does not say that %s is left:\n%s", dir, out)
		}
	}
	if !strings.Contains(out, "The login in Vault still works") {
		t.Errorf("dpkg does not say that the login still works:\n%s", out)
	}
}
