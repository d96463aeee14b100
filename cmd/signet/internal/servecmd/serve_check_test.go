package servecmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
	"signet/testutil/pemtest"
	"signet/testutil/realtest"
)

// TestCheckAsRoot runs `signet serve --check` as root, in a directory that belongs to the user
// of the service. If root owns one of the files, the check can read and write it, but the service
// cannot. The configuration is valid all the same, but a note must name the setting of that file and
// the user of the service.
func TestCheckAsRoot(t *testing.T) {
	t.Parallel()
	realtest.Need(t, os.Geteuid() == 0, "root, to become another user")
	const nobody = 65534
	for name, c := range map[string]struct {
		ofRoot   string   // the file that root owns; "" = none
		wantNote []string // parts of the note; nil = there must be no note
	}{
		"the service owns all files": {},
		"root owns a secret":         {ofRoot: "token", wantNote: []string{"note: nobody owns ", "vault.auth.token"}},
		"root owns the records":      {ofRoot: "records.jsonl", wantNote: []string{"note: audit.file: the user nobody cannot write it"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			etc, err := os.MkdirTemp("/srv", "signet") // not t.TempDir, which is in a directory that only root can enter
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(etc) })
			if err := os.Chown(etc, nobody, nobody); err != nil {
				t.Fatal(err)
			}
			for file, text := range map[string]string{
				"signet.yaml":   clitest.ValidConfig + "audit: {file: records.jsonl}\n",
				"token":         "x",
				"clients.yaml":  "clients: [{id: a}]\n",
				"records.jsonl": "",
			} {
				path := filepath.Join(etc, file)
				filetest.Write(t, path, text)
				if file == c.ofRoot {
					continue
				}
				if err := os.Chown(path, nobody, nobody); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "--check", "--config", "signet.yaml")
			cmd.Dir = etc
			cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
			output, err := cmd.CombinedOutput()
			if err != nil || !strings.HasSuffix(string(output), " is valid\n") {
				t.Errorf("%v\n%s", err, output)
			}
			clitest.WantTexts(t, string(output), c.wantNote...)
			if c.wantNote == nil && strings.Contains(string(output), "note: ") {
				t.Errorf("it has a note:\n%s", output)
			}
		})
	}
}

func TestCheckNotesPlainHTTP(t *testing.T) {
	t.Parallel()
	for address, wantNote := range map[string]bool{":8080": true, "127.0.0.1:8080": false} {
		dir := clitest.NewDir(t, map[string]string{"signet.yaml": strings.Replace(clitest.ValidConfig, "127.0.0.1:0", address, 1), "clients.yaml": "clients: []\n"})
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", filepath.Join(dir, "signet.yaml"))
		if strings.Contains(stderr, "plain HTTP") != wantNote {
			t.Errorf("%s: want a note about plain HTTP: %v, got:\n%s", address, wantNote, stderr)
		}
	}
}

// TestServeCheck runs `signet serve --check` on valid directories, and on directories in which
// something is wrong or missing. The command must report everything that is wrong in one run.
func TestServeCheck(t *testing.T) {
	t.Parallel()
	const noClients = "clients: []\n"
	cert, key := pemtest.Pair(t, "a.example.com")
	_, otherKey := pemtest.Pair(t, "b.example.com")
	withTLS := strings.Replace(clitest.ValidConfig, `"127.0.0.1:0"}`, `"127.0.0.1:0", tls: {cert: cert.pem, key: key.pem}}`, 1)
	for name, c := range map[string]struct {
		files map[string]string
		flag  string   // one more flag; "" = none
		wrong []string // what the errors say; none = the directory is valid
	}{
		"valid": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": noClients},
		},
		"valid, with a client": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: a}]\n"},
		},
		"valid, with TLS": {
			files: map[string]string{"signet.yaml": withTLS, "token": "x", "clients.yaml": noClients, "cert.pem": cert, "key.pem": key},
		},
		"an invalid configuration": {
			files: map[string]string{"signet.yaml": "isuer: x\nrings: []\n"},
			wrong: []string{"violations found", ":1: isuer", "rings: there is no key ring"},
		},
		"a configuration that is not YAML": {
			files: map[string]string{"signet.yaml": "{"},
			wrong: []string{"violations found", "signet.yaml:"},
		},
		"a missing secret": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": noClients},
			wrong: []string{"vault.auth.token", "token", "add --without-secrets"},
		},
		"valid, in a pipeline without secrets and certificates": {
			files: map[string]string{"signet.yaml": withTLS + "audit: {file: /no/such/directory/records}\n", "clients.yaml": "clients: [{id: a}]\n"},
			flag:  "--without-secrets",
		},
		"an invalid client, in a pipeline": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a, ttl: 9h, keys: {file: a.pem}}]\n"},
			flag:  "--without-secrets",
			wrong: []string{"clients[a].ttl: 9h is longer than max_ttl", "clients[a].keys.file: open", "a.pem: no such file"},
		},
		"an empty secret": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "\n", "clients.yaml": noClients},
			wrong: []string{"vault.auth.token", "empty"},
		},
		"an invalid client": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: 'a:b'}]\n"},
			wrong: []string{"clients.yaml:1", "client id"},
		},
		"a client of a ring that is not there": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x", "clients.yaml": "clients: [{id: a, ring: other}]\n"},
			wrong: []string{"other"},
		},
		"no clients file": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig, "token": "x"},
			wrong: []string{"clients.yaml", "signet client new"},
		},
		"records into the clients file": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: clients.yaml}\n", "token": "x", "clients.yaml": noClients},
			wrong: []string{"audit.file: ", "clients.yaml: it does not end in an issuance record"},
		},
		"records into the configuration": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: signet.yaml}\n", "token": "x", "clients.yaml": noClients},
			wrong: []string{"audit.file: ", "signet.yaml: it does not end in an issuance record"},
		},
		"records into a device": {
			files: map[string]string{"signet.yaml": clitest.ValidConfig + "audit: {file: /dev/null}\n", "token": "x", "clients.yaml": noClients},
			wrong: []string{"audit.file: /dev/null: it is not a regular file", "audit.stdout: true"},
		},
		"three things at once": {
			files: map[string]string{"signet.yaml": withTLS, "clients.yaml": "clients: [{id: 'a:b'}]\n"},
			wrong: []string{"vault.auth.token", "clients.yaml:1", "listen.tls"},
		},
		"the key of another certificate": {
			files: map[string]string{"signet.yaml": withTLS, "token": "x", "clients.yaml": noClients, "cert.pem": cert, "key.pem": otherKey},
			wrong: []string{"listen.tls", "does not match"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := clitest.WriteConfig(t, c.files)
			args := []string{"serve", "--check", "--config", path}
			if c.flag != "" {
				args = append(args, c.flag)
			}
			if len(c.wrong) > 0 {
				stdout, stderr := signet.Run(t, clitest.ExitFound, args...)
				clitest.WantTexts(t, stderr, c.wrong...)
				if stdout != "" {
					t.Errorf("stdout: %s", stdout)
				}
				return
			}
			stdout, stderr := signet.Run(t, clitest.ExitOK, args...)
			if want := path + " is valid\n"; stdout != want {
				t.Errorf("stdout: %q, want %q", stdout, want)
			}
			if c.files["clients.yaml"] != noClients {
				if stderr != "" {
					t.Errorf("stderr: %q, want nothing", stderr)
				}
				return
			}
			note := "note: " + filepath.Join(filepath.Dir(path), "clients.yaml") + " lists nobody"
			if !strings.HasPrefix(stderr, note) {
				t.Errorf("stderr: %q, want %q", stderr, note)
			}
		})
	}
}

// TestWarnsOfConvertedNumbers writes claims with numbers that YAML converts, such as an id with
// leading zeros, which is octal. `serve --check` must warn of them. It must not refuse them,
// because an existing installation may rely on the converted number.
func TestWarnsOfConvertedNumbers(t *testing.T) {
	t.Parallel()
	for claims, wantWarning := range map[string]string{
		"claims: {iss: 0012345}":                                 "claims.iss: YAML reads the number 0012345 as 5349, and the JWT says so too; write it in quotes, or 5349 if that is meant\n",
		"claims: {iss: a, ids: [7, {id: 0x1F}]}":                 "claims.ids: YAML reads the number 0x1F as 31,",
		"header: {ver: 1_000}, claims: {iss: a}":                 "header.ver: YAML reads the number 1_000 as 1000,",
		"claims: {iss: 12345, sub: \"0012345\", n: -17, r: 1.5}": "", // none
	} {
		path := clitest.WriteConfig(t, map[string]string{
			"signet.yaml":  clitest.ValidConfig + "jwts: [{name: bank, key: bank, " + claims + "}]\n",
			"token":        "x",
			"clients.yaml": "clients: [{id: a}]\n",
		})
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--config", path)
		if wantWarning == "" {
			if stderr != "" {
				t.Errorf("%s: %s", claims, stderr)
			}
			continue
		}
		if want := "warning: jwts[0]." + wantWarning; !strings.HasPrefix(stderr, want) {
			t.Errorf("%s: %q, want %q", claims, stderr, want)
		}
	}
}

// TestWarnsOfShortPublishDelay sets publish_delay to values around 15 minutes, the time for which
// many verifiers keep a key set. A shorter delay must lead to a warning, and not to an error,
// because existing installations have such values. The second ring has no delay and must lead to no
// warning: HS256 has no public keys to publish.
func TestWarnsOfShortPublishDelay(t *testing.T) {
	t.Parallel()
	// With such short times, Signet itself is content with a publish_delay of 10s.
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
			t.Errorf("publish_delay %s: %q, want one line that begins with %q", delay, stderr, want)
		}
	}
}

// TestCheckWritable checks paths at which `signet serve` could write its records, and some at which
// it could not.
func TestCheckWritable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	filetest.Write(t, file, "")
	for path, wantError := range map[string]bool{
		"":                                      false, // no file is configured
		file:                                    false,
		filepath.Join(dir, "new"):               false,
		filepath.Join(dir, "new", "dir", "new"): false, // `signet serve` makes the missing directories
		filepath.Join(file, "new"):              true,  // a file is no directory
	} {
		if err := checkWritable(path); (err != nil) != wantError {
			t.Errorf("%q: %v, want an error: %v", path, err, wantError)
		}
	}
}
