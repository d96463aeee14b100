package keyscmd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
)

// publisher serves the two documents of a replica, and has the directory that they are copied to.
type publisher struct {
	issuer string
	set    jose.JSONWebKeySet
	status int    // of the answer with the JWK set
	url    string // of the server, without a path; the documents are below /eu, as in the issuer
	out    string // the directory for --out
}

// newPublisher starts a server with the given keys. A test that runs signet in this process may
// also set p.set later. If signet runs in another process, that would be a data race with the
// server, so the test must pass the keys here.
func newPublisher(t *testing.T, keys ...jose.JSONWebKey) *publisher {
	t.Helper()
	p := &publisher{issuer: "https://tokens.example.com/eu", status: http.StatusOK, out: t.TempDir(), set: jose.JSONWebKeySet{Keys: keys}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /eu/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{
			"issuer":         p.issuer,
			"jwks_uri":       p.url + "/copy", // the command must not read the keys from here, but from --from
			"token_endpoint": p.issuer + "/oauth2/token",
		})
	})
	mux.HandleFunc("GET /eu/.well-known/jwks.json", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(p.status)
		_ = json.NewEncoder(w).Encode(p.set)
	})
	mux.HandleFunc("/copy", func(http.ResponseWriter, *http.Request) { t.Error("the keys were read at jwks_uri") })
	server := httptest.NewUnstartedServer(mux)
	p.url = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// publish runs `signet keys publish`. It ends the test if the exit code is not wantCode, and
// fails it for each text that the command does not print.
func (p *publisher) publish(t *testing.T, wantCode int, flags []string, texts ...string) (stdout string) {
	t.Helper()
	args := []string{"keys", "publish", "--from", p.url + "/eu/", "--out", p.out}
	stdout, stderr := signet.Run(t, wantCode, append(args, flags...)...)
	clitest.WantTexts(t, stdout+stderr, texts...)
	return stdout
}

// path returns where a document of the copy is.
func (p *publisher) path(name string) string { return filepath.Join(p.out, "eu", ".well-known", name) }

func (p *publisher) read(t *testing.T, name string) string {
	t.Helper()
	return string(filetest.Read(t, p.path(name)))
}

// TestKeysPublish publishes a copy four times: with one key, with a second key, with the same two
// keys in another order, and after the second key was revoked. Each time the command must report
// which keys are new or gone. If only the order has changed, it must not write the files again.
func TestKeysPublish(t *testing.T) {
	t.Parallel()
	es, rs := clitest.NewJWKs(t)
	p := newPublisher(t)

	// The first copy has one key.
	p.set.Keys = []jose.JSONWebKey{es}
	p.publish(t, clitest.ExitOK, nil, "new: es, ES256", "has 1 key of https://tokens.example.com/eu")
	wantDiscovery := `{"id_token_signing_alg_values_supported":["ES256"],"issuer":"https://tokens.example.com/eu",` +
		`"jwks_uri":"https://tokens.example.com/eu/.well-known/jwks.json","response_types_supported":["id_token"],"subject_types_supported":["public"]}`
	if got := p.read(t, "openid-configuration"); got != wantDiscovery {
		t.Errorf("openid-configuration is\n%s, want\n%s", got, wantDiscovery)
	}
	for _, path := range []string{"eu", "eu/.well-known", "eu/.well-known/jwks.json"} {
		info, err := os.Stat(filepath.Join(p.out, path))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm()&0o044 != 0o044 {
			t.Errorf("others cannot read %s: %v", path, info.Mode())
		}
	}

	// The replica gets a second key.
	p.set.Keys = []jose.JSONWebKey{rs, es}
	stdout := p.publish(t, clitest.ExitOK, nil, "new: rs, RS256", "has 2 keys")
	if strings.Contains(stdout, "new: es") {
		t.Errorf("a key that was there before is called new:\n%s", stdout)
	}

	// Another replica, whose configuration lists its rings in another order, has the same keys.
	before := p.read(t, "jwks.json")
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(p.path("jwks.json"), old, old); err != nil {
		t.Fatal(err)
	}
	slices.Reverse(p.set.Keys)
	stdout = p.publish(t, clitest.ExitOK, nil)
	if strings.Count(stdout, "\n") != 1 { // one line has the number of keys, and each change has a line
		t.Errorf("it reports changes:\n%s", stdout)
	}
	if p.read(t, "jwks.json") != before {
		t.Error("the file has changed")
	}
	info, err := os.Stat(p.path("jwks.json"))
	if err != nil {
		t.Fatal(err)
	}
	if time.Since(info.ModTime()) < time.Minute {
		t.Error("the file was written again, without a change")
	}

	// The second key was revoked.
	p.set.Keys = []jose.JSONWebKey{es}
	p.publish(t, clitest.ExitOK, nil, "gone: rs, RS256: it may be revoked", "has 1 key")
	if strings.Contains(p.read(t, "jwks.json"), "RS256") || strings.Contains(p.read(t, "openid-configuration"), "RS256") {
		t.Error("the revoked key is still there")
	}
}

// TestKeysPublishByRing publishes only the keys with the algorithm of the ring "clouds", which is
// RS256. Then it gives a directory, a ring and a configuration that cannot be used, and wants an
// error for each.
func TestKeysPublishByRing(t *testing.T) {
	t.Parallel()
	es, rs := clitest.NewJWKs(t)
	p := newPublisher(t)
	p.set.Keys = []jose.JSONWebKey{es, rs}
	withSecondRing := strings.Replace(clitest.ValidConfig, "ES256}]", "ES256}, {name: clouds, algorithm: RS256}]", 1)
	config := clitest.WriteConfig(t, map[string]string{
		"signet.yaml":  withSecondRing,
		"token":        "x",
		"clients.yaml": "clients: []\n",
	})
	p.publish(t, clitest.ExitOK, []string{"--ring", "clouds", "--config", config}, "has 1 key")
	if set := p.read(t, "jwks.json"); strings.Contains(set, "ES256") || !strings.Contains(set, `"kid":"rs"`) {
		t.Errorf("the ring's set is %s", set)
	}

	p.publish(t, clitest.ExitUsage, []string{"--out="}, "--out is empty")
	p.publish(t, clitest.ExitUsage, []string{"--ring", "other", "--config", config}, `has no ring "other"`)
	p.publish(t, clitest.ExitFailed, []string{"--ring", "clouds", "--config", "nowhere.yaml"}, "--ring needs the configuration", "nowhere.yaml")
}

// TestKeysPublishRefuses publishes a good copy, and then lets the replica serve something that
// must not be published. The command must fail, and leave the copy as it was.
func TestKeysPublishRefuses(t *testing.T) {
	t.Parallel()
	es, _ := clitest.NewJWKs(t)
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change    func(*publisher)
		code      int
		wantError string
	}{
		"no key": {
			change:    func(p *publisher) { p.set.Keys = []jose.JSONWebKey{} },
			code:      clitest.ExitFailed,
			wantError: "with an empty set, clouds refuse every token",
		},
		"a replica that has not read its keys yet": {
			change:    func(p *publisher) { p.status = http.StatusServiceUnavailable },
			code:      clitest.ExitFailed,
			wantError: "jwks.json: it is answered with 503",
		},
		"a private key": {
			change:    func(p *publisher) { p.set.Keys[0].Key = private },
			code:      clitest.ExitFailed,
			wantError: "no public key that can be published",
		},
		"another issuer": {
			change:    func(p *publisher) { p.issuer = "https://staging.example.com/eu" },
			code:      clitest.ExitFailed,
			wantError: `documents of "https://tokens.example.com/eu"`,
		},
		"no issuer": {
			change:    func(p *publisher) { p.issuer = "" },
			code:      clitest.ExitFailed,
			wantError: "--from must lead to Signet",
		},
		"a connection without TLS, on which keys can be changed": {
			change:    func(p *publisher) { p.url = "http://signet.internal" },
			code:      clitest.ExitUsage,
			wantError: "--from must be an https URL",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPublisher(t)
			p.set.Keys = []jose.JSONWebKey{es}
			p.publish(t, clitest.ExitOK, nil)
			set, discovery := p.read(t, "jwks.json"), p.read(t, "openid-configuration")
			c.change(p)
			p.publish(t, c.code, nil, c.wantError)
			if p.read(t, "jwks.json") != set || p.read(t, "openid-configuration") != discovery {
				t.Error("the copy has changed")
			}
		})
	}
}

// TestPublishFromUntrusted asks a server whose certificate is not trusted. The error must name
// the flag that helps.
func TestPublishFromUntrusted(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	t.Cleanup(server.Close)
	_, stderr := signet.Run(t, clitest.ExitFailed, "keys", "publish", "--from", server.URL, "--out", t.TempDir())
	clitest.WantTexts(t, stderr, "name the PEM file of its authority with --ca-cert")
}

// TestPublishUnderUmask publishes under the umask of a hardened host, which would let only the
// owner read the files. A web server that runs as another user must be able to read all of
// them.
func TestPublishUnderUmask(t *testing.T) {
	es, _ := clitest.NewJWKs(t)
	p := newPublisher(t, es)
	p.out = filepath.Join(p.out, "srv", "www") // the command must make both directories

	// A shell sets the umask, and then runs the test binary, which runs as signet if clitest.AsMain is set.
	const underUmask = `umask 077 && exec "$0" "$@"`
	testBinary := os.Args[0]
	cmd := exec.CommandContext(t.Context(), "sh", "-c", underUmask, testBinary, "keys", "publish", "--from", p.url+"/eu/", "--out", p.out)
	cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	err := filepath.WalkDir(filepath.Dir(p.out), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		want := fs.FileMode(0o644)
		if entry.IsDir() {
			want = 0o755
		}
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %o, want %o", path, info.Mode().Perm(), want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
