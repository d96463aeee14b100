package servecmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/pemtest"
	"signet/testutil/realtest"
)

// When root runs --check in a directory owned by the service's user, any file that only
// root can access must be reported as a note, not as a violation.
func TestCheckAsRoot(t *testing.T) {
	t.Parallel()
	realtest.Need(t, os.Geteuid() == 0, "root, to become another user")
	const nobody = 65534

	for name, c := range map[string]struct {
		rootOwned string   // file owned by root, if any
		wantNote  []string // substrings of the expected note, if any
	}{
		"the service owns all files": {},
		"root owns a secret":         {rootOwned: "token", wantNote: []string{"warning: user nobody owns ", "vault.auth.token"}},
		"root owns the records":      {rootOwned: "records.jsonl", wantNote: []string{"warning: audit.file is not writable by user nobody"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// t.TempDir cannot be used, because only root can access its parent directory.
			dir, err := os.MkdirTemp("/srv", "signet")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			if err := os.Chown(dir, nobody, nobody); err != nil {
				t.Fatal(err)
			}

			for file, text := range map[string]string{
				"signet.yaml":   clitest.ValidConfig + "audit: {file: records.jsonl}\n",
				"token":         "x",
				"clients.yaml":  "clients: [{id: a}]\n",
				"records.jsonl": "",
			} {
				path := filepath.Join(dir, file)
				testutil.WriteFile(t, path, text)
				if file == c.rootOwned {
					continue
				}
				if err := os.Chown(path, nobody, nobody); err != nil {
					t.Fatal(err)
				}
			}

			cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "--check", "--config", "signet.yaml")
			cmd.Dir = dir

			// Under -cover, the child writes its counters after it has given up root.
			cmd.Env = append(os.Environ(), clitest.AsMain+"=1", "GOCOVERDIR="+dir)
			output, err := cmd.CombinedOutput()
			if err != nil || !strings.HasSuffix(string(output), " is valid\n") {
				t.Errorf("%v\n%s", err, output)
			}
			clitest.WantContains(t, string(output), c.wantNote...)
			if c.wantNote == nil && regexp.MustCompile(`note: |warning: (user|audit)`).Match(output) {
				t.Errorf("unexpected note:\n%s", output)
			}
		})
	}
}

func TestCheckPrintsPlainHTTPNote(t *testing.T) {
	t.Parallel()
	for address, wantNote := range map[string]bool{":8080": true, "127.0.0.1:8080": false} {
		dir := clitest.NewDir(t, map[string]string{"signet.yaml": strings.Replace(clitest.ValidConfig, "127.0.0.1:0", address, 1), "clients.yaml": "clients: []\n"})
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", filepath.Join(dir, "signet.yaml"))
		if strings.Contains(stderr, "plain HTTP") != wantNote {
			t.Errorf("%s: want plain HTTP note = %v, got:\n%s", address, wantNote, stderr)
		}
	}
}

func TestCheckWarnsIfAllSecretsExpired(t *testing.T) {
	t.Parallel()
	withHashes := strings.NewReplacer("ONE", clients.Hash("one"), "TWO", clients.Hash("two")).Replace
	for name, c := range map[string]struct {
		secrets string
		warns   bool
	}{
		"no secrets":        {"", false},
		"one never expires": {"{hash: ONE, expires: 2020-01-01}, TWO", false},
		"one expires later": {"{hash: ONE, expires: 9000-01-01}, {hash: TWO, expires: 2020-01-01}", false},
		"all have expired":  {"{hash: ONE, expires: 2021-01-01}, {hash: TWO, expires: 2020-01-01}", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := clitest.NewDir(t, map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": withHashes("clients:\n- {id: a, secrets: [" + c.secrets + "]}\n")})
			_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", filepath.Join(dir, "signet.yaml"))
			if c.warns {
				clitest.WantContains(t, stderr, "warning: clients.yaml:2: clients[a].secrets: every secret has expired, the last at 2021-01-01 00:00:00 UTC")
			} else if strings.Contains(stderr, "expired") {
				t.Errorf("unexpected warning:\n%s", stderr)
			}
		})
	}
}

func TestCheckSkipsHostFilesOnlyWithoutSecrets(t *testing.T) {
	t.Parallel()
	config := filepath.Join(clitest.NewDir(t, map[string]string{
		"signet.yaml": clitest.ValidConfig, "token": "x",
		"clients.yaml": "clients: [{id: a, keys: {file: /no/keys.pem}, certificates: [{ca_cert: /no/ca.pem, dns: a}]}]\n",
	}), "signet.yaml")
	_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", config)
	clitest.WantContains(t, stderr, "note: /no/ca.pem was not read", "note: /no/keys.pem was not read")
	_, stderr = signet.Run(t, clitest.ExitFound, "serve", "--check", "--config", config)
	clitest.WantContains(t, stderr, "/no/ca.pem: no such file", "/no/keys.pem: no such file")
}

// --check must report all problems in a single run.
func TestServeCheck(t *testing.T) {
	t.Parallel()
	const noClients = "clients: []\n"
	cert, key := pemtest.Pair(t, "a.example.com")
	_, otherKey := pemtest.Pair(t, "b.example.com")
	withTLS := strings.Replace(clitest.ValidConfig, `"127.0.0.1:0"}`, `"127.0.0.1:0", tls: {cert: cert.pem, key: key.pem}}`, 1)

	for name, c := range map[string]struct {
		files      map[string]string
		flag       string   // optional extra flag
		wantErrors []string // substrings of the errors; empty if valid
	}{
		"valid": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": noClients},
		},
		"valid with a client": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: a}]\n"},
		},
		"valid with TLS": {
			files: map[string]string{"signet.yaml": withTLS, "token": "x", "clients.yaml": noClients, "cert.pem": cert, "key.pem": key},
		},
		"invalid configuration": {
			files:      map[string]string{"signet.yaml": "isuer: x\nrings: []\n"},
			wantErrors: []string{"violations found", ":1: isuer", "rings: at least one key ring is required"},
		},
		"malformed YAML": {
			files:      map[string]string{"signet.yaml": "{"},
			wantErrors: []string{"violations found", "signet.yaml:"},
		},
		"missing secret": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": noClients},
			wantErrors: []string{"vault.auth.token", "token", "add --without-secrets"},
		},
		"valid with --without-secrets": {
			files: map[string]string{"signet.yaml": withTLS + "audit: {file: /no/such/directory/records}\n", "clients.yaml": "clients: [{id: a}]\n"},
			flag:  "--without-secrets",
		},
		"invalid client with --without-secrets": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a, ttl: 9h, keys: {file: a.pem}}]\n"},
			flag:       "--without-secrets",
			wantErrors: []string{"clients[a].ttl: 9h is longer than the max_ttl", "clients[a].keys.file: open", "a.pem: no such file"},
		},
		"empty secret": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "token": "\n", "clients.yaml": noClients},
			wantErrors: []string{"vault.auth.token", "empty"},
		},
		"invalid client": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: 'a:b'}]\n"},
			wantErrors: []string{"clients.yaml:1", "client ID"},
		},
		"client with unknown ring": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: a, ring: other}]\n"},
			wantErrors: []string{"other"},
		},
		"missing clients file": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x"},
			wantErrors: []string{"clients.yaml", "signet client add"},
		},
		"audit.file is the clients file": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: clients.yaml}\n", "token": "x", "clients.yaml": noClients},
			wantErrors: []string{"audit.file: ", "clients.yaml: the file does not end in an issuance record"},
		},
		"audit.file is the configuration": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: signet.yaml}\n", "token": "x", "clients.yaml": noClients},
			wantErrors: []string{"audit.file: ", "signet.yaml: the file does not end in an issuance record"},
		},
		"audit.file is a device": {
			files:      map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: /dev/null}\n", "token": "x", "clients.yaml": noClients},
			wantErrors: []string{"audit.file: /dev/null: not a regular file", "audit.stdout: true"},
		},
		"several problems": {
			files:      map[string]string{"signet.yaml": withTLS, "clients.yaml": "clients: [{id: 'a:b'}]\n"},
			wantErrors: []string{"vault.auth.token", "clients.yaml:1", "listen.tls"},
		},
		"mismatched TLS key": {
			files:      map[string]string{"signet.yaml": withTLS, "token": "x", "clients.yaml": noClients, "cert.pem": cert, "key.pem": otherKey},
			wantErrors: []string{"listen.tls", "does not match"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := clitest.WriteConfig(t, c.files)
			args := []string{"serve", "--check", "--config", path}
			if c.flag != "" {
				args = append(args, c.flag)
			}

			if len(c.wantErrors) > 0 {
				stdout, stderr := signet.Run(t, clitest.ExitFound, args...)
				clitest.WantContains(t, stderr, c.wantErrors...)
				if stdout != "" {
					t.Errorf("unexpected stdout: %s", stdout)
				}
				return
			}

			stdout, stderr := signet.Run(t, clitest.ExitOK, args...)
			if want := path + " is valid\n"; stdout != want {
				t.Errorf("got stdout %q, want %q", stdout, want)
			}
			if c.files["clients.yaml"] != noClients {
				if stderr != "" {
					t.Errorf("got stderr %q, want none", stderr)
				}
				return
			}

			note := "note: " + filepath.Join(filepath.Dir(path), "clients.yaml") + " has no clients"
			if !strings.HasPrefix(stderr, note) {
				t.Errorf("got stderr %q, want prefix %q", stderr, note)
			}
		})
	}
}

// Many verifiers cache a JWKS for 15 minutes. A shorter publish_delay causes only a
// warning, because existing installations use such values. HS256 rings are exempt, because
// their keys are not published.
func TestCheckWarnsAboutShortPublishDelay(t *testing.T) {
	t.Parallel()
	// These settings make a publish_delay of 10s valid.
	const keys = "keys: {refresh_interval: 1s, jwks_max_age: 1s, stale_if_error: 1s, clock_skew: 1s}\n"
	for delay, wantWarning := range map[string]bool{"15m": false, "14m59s": true, "10s": true} {
		rings := "algorithm: ES256, publish_delay: " + delay + "}, {name: signet-hs256, algorithm: HS256, publish_delay: 0s}]"
		path := clitest.WriteConfig(t, map[string]string{
			"signet.yaml":  strings.Replace(clitest.ValidConfig, "algorithm: ES256}]", rings, 1) + keys,
			"token":        "x",
			"clients.yaml": "clients: [{id: a}]\n",
		})
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--config", path)
		if !wantWarning {
			if stderr != "" {
				t.Errorf("publish_delay %s: %s", delay, stderr)
			}
			continue
		}
		want := "warning: rings[0].publish_delay: " + delay + " is shorter than "
		if !strings.HasPrefix(stderr, want) || strings.Count(stderr, "\n") != 1 {
			t.Errorf("publish_delay %s: got %q, want one line starting with %q", delay, stderr, want)
		}
	}
}

func TestCheckWritable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	testutil.WriteFile(t, file, "")
	for path, wantError := range map[string]bool{
		"":                                      false, // no file is configured
		file:                                    false,
		filepath.Join(dir, "new"):               false,
		filepath.Join(dir, "new", "dir", "new"): false, // `signet serve` creates missing directories
		filepath.Join(file, "new"):              true,  // the parent is not a directory
	} {
		if err := checkWritable(path); (err != nil) != wantError {
			t.Errorf("%q: got %v, want error = %v", path, err, wantError)
		}
	}
}

func TestCheckNotesSessionsThatExpireWithTheirToken(t *testing.T) {
	t.Parallel()
	const login = `grants: [issue, refresh_token], subjects: ["user:*"], `
	for name, c := range map[string]struct {
		refresh, entry string
		note, warning  bool
	}{
		"idle equals ttl":      {entry: login + "ttl: 15m, idle: 15m", note: true},
		"idle is raised":       {entry: login + "ttl: 1h, idle: 15m", note: true, warning: true},
		"idle is inherited":    {refresh: "idle: 1h", entry: login + "ttl: 1h", note: true},
		"default ttl":          {entry: login + "idle: 15m"},
		"idle equals absolute": {entry: login + "ttl: 15m, idle: 15m, absolute: 15m"},
		"no sessions":          {entry: "grants: [client_credentials], ttl: 15m, idle: 15m"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := clitest.WriteConfig(t, map[string]string{
				"signet.yaml":  clitest.ValidConfig + "refresh: {" + c.refresh + "}\n",
				"token":        "x",
				"clients.yaml": "clients: [{id: app, audiences: [api], scopes: [read], " + c.entry + "}]\n",
			})
			_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--config", path)

			var note, warning bool
			for line := range strings.Lines(stderr) {
				if strings.Contains(line, "clients[app]") && strings.Contains(line, "ttl") {
					note = note || strings.HasPrefix(line, "note: ")
					warning = warning || strings.HasPrefix(line, "warning: ")
				}
			}
			if note != c.note || warning != c.warning {
				t.Errorf("got %q, want a note: %t, and a warning: %t", stderr, c.note, c.warning)
			}
		})
	}
}

func TestCheckIgnoresExpiredSecretOfDisabledClient(t *testing.T) {
	t.Parallel()
	path := clitest.WriteConfig(t, map[string]string{
		"signet.yaml":  clitest.ValidConfig,
		"clients.yaml": "clients: [{id: a, enabled: false, secrets: [{hash: " + clients.Hash("a") + ", expires: 2020-01-01}]}]",
	})

	_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", path)

	if strings.Contains(stderr, "expired") {
		t.Errorf("got %q, want no warning", stderr)
	}
}
