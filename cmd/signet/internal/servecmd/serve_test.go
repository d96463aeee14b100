package servecmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
	"signet/testutil/logtest"
	"signet/testutil/pemtest"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
	"signet/vaultkeys/vaulttest"
)

// runningReplica is `signet serve` or `signet keeper`, run in this process until the test calls stop.
type runningReplica struct {
	t      *testing.T
	log    *logBuffer
	stop   context.CancelFunc // does what a signal does
	code   chan int           // has the exit code
	secret string             // of the client "orders"
	client *http.Client

	public, ops string // the addresses, set by waitListening
}

// logBuffer has the log of a replica.
type logBuffer struct{ logtest.Buffer }

// addresses returns the replica's addresses; ok is false until they are in the log.
func (l *logBuffer) addresses() (public, ops string, ok bool) {
	for line := range strings.Lines(l.String()) {
		var record struct{ Msg, Public, Ops string }
		if json.Unmarshal([]byte(line), &record) == nil && record.Msg == "listening" {
			return record.Public, record.Ops, true
		}
	}
	return "", "", false
}

// replicaFiles returns the files of a replica's directory by their names, and the secret of its
// only client, "orders". vault and redis are the addresses of servers. listen has settings for the
// section listen, in YAML, such as "drain: 0s".
func replicaFiles(t *testing.T, vault, redis, listen string) (files map[string]string, secret string) {
	t.Helper()
	secret, hash := clients.NewSecret()
	return map[string]string{
		"signet.yaml": fmt.Sprintf(`issuer: https://tokens.example.com
listen: {address: "127.0.0.1:0", %s}
ops: {address: "127.0.0.1:0"}
vault: {address: %q, insecure: true, auth: {method: token, token: {file: token}}}
rings: [{name: signet-es256, algorithm: ES256}]
redis: {addresses: [%q], insecure: true}
`, listen, vault, redis),
		"token":        "hvs.SECRET",
		"clients.yaml": fmt.Sprintf("clients: [{id: orders, secrets: [%q], grants: [client_credentials], audiences: [a]}]\n", hash),
	}, secret
}

// startServe starts `signet serve`, and stops it at the end of the test.
func startServe(t *testing.T, config, secret string) *runningReplica {
	t.Helper()
	return startCommand(t, secret, "serve", "--config", config)
}

// startCommand starts a command line, and stops it at the end of the test. secret is the secret of
// the client "orders".
func startCommand(t *testing.T, secret string, args ...string) *runningReplica {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	r := &runningReplica{
		t:      t,
		log:    &logBuffer{},
		stop:   stop,
		code:   make(chan int, 1),
		secret: secret,
		client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}},
	}
	go func() {
		r.code <- signet.Exec(ctx, append(args, "--log-level", "debug"), io.Discard, r.log)
	}()
	t.Cleanup(func() {
		stop()
		r.exitCode()
	})
	return r
}

// waitListening waits until the replica listens, and keeps its addresses.
func (r *runningReplica) waitListening() {
	r.t.Helper()
	r.waitUntil("it listens", func() (ok bool) {
		r.public, r.ops, ok = r.log.addresses()
		return ok
	})
}

// exitCode waits until the replica has ended. It may be called again.
func (r *runningReplica) exitCode() int {
	r.t.Helper()
	select {
	case code := <-r.code:
		r.code <- code // for the next call
		return code
	case <-time.After(20 * time.Second):
		r.t.Fatalf("still running:\n%s", r.log)
		return -1
	}
}

// waitUntil waits until isTrue returns true. condition describes in words what it checks, for the
// error.
func (r *runningReplica) waitUntil(condition string, isTrue func() bool) {
	r.t.Helper()
	polltest.Until(r.t, 20*time.Second, condition, isTrue, r.log)
}

// probe returns the status code at a path of the ops listener; 0 = it does not answer.
func (r *runningReplica) probe(path string) int {
	code, err := r.do(http.MethodGet, "http://"+r.ops+path, nil)
	if err != nil {
		return 0
	}
	return code
}

// page returns the text at a path of the ops listener; "" = it does not answer.
func (r *runningReplica) page(path string) string { return r.get("http://" + r.ops + path) }

// get returns the text at a URL; "" = it does not answer.
func (r *runningReplica) get(address string) string {
	response, err := r.client.Get(address) //nolint:noctx // the client has a timeout
	if err != nil {
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return ""
	}
	return string(text)
}

// jwks asks for the JWK set.
func (r *runningReplica) jwks() (code int, err error) {
	return r.do(http.MethodGet, "http://"+r.public+"/.well-known/jwks.json", nil)
}

// token asks for a token as the client "orders".
func (r *runningReplica) token() (code int, err error) {
	return r.do(http.MethodPost, "http://"+r.public+"/oauth2/token", url.Values{"grant_type": {"client_credentials"}})
}

// do sends a request, and returns the status code of the answer. A request with a form is
// authenticated as the client "orders".
func (r *runningReplica) do(method, target string, form url.Values) (code int, err error) {
	request, err := http.NewRequestWithContext(context.Background(), method, target, strings.NewReader(form.Encode()))
	if err != nil {
		return 0, err
	}
	if form != nil {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		request.SetBasicAuth("orders", r.secret)
	}
	response, err := r.client.Do(request)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, errors.Join(err, response.Body.Close())
}

// TestServe runs a replica from its start to its end. When the replica is stopped, one request is
// still waiting for Vault. The replica must first go on serving for the time of listen.drain, so
// that load balancers notice the end. Then it must refuse new requests, and still answer the
// waiting one.
func TestServe(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 700ms")
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()

	// While the replica runs, it answers all kinds of requests.
	r.waitUntil("it is ready to sign", func() bool { return r.probe("/readyz") == 200 && r.probe("/readyz/sign") == 200 })
	if code, err := r.token(); code != 200 || err != nil {
		t.Fatalf("token: %d, %v", code, err)
	}
	if code := r.probe("/metrics"); code != 200 {
		t.Errorf("metrics: %d", code)
	}
	clitest.WantTexts(t, r.page("/status"), `<dd><span class="value">signs</span>`, "1 token in the last hour")
	if code, err := r.jwks(); code != 200 || err != nil {
		t.Errorf("jwks: %d, %v", code, err)
	}

	// A request for a token waits for Vault.
	vaultAsked, answerNow := holdSignature(fake)
	answered := make(chan error, 1)
	go func() {
		code, err := r.token()
		if code != 200 {
			err = errors.Join(err, fmt.Errorf("status %d", code))
		}
		answered <- err
	}()
	<-vaultAsked

	// The replica is stopped. At first it only tells load balancers that it is not ready.
	r.stop()
	r.waitUntil("it says that it drains", func() bool { return r.probe("/readyz") == 503 })
	if code := r.probe("/livez"); code != 200 {
		t.Errorf("while draining, /livez has %d", code)
	}
	if code, err := r.jwks(); code != 200 || err != nil {
		t.Errorf("while draining, it does not serve: %d, %v", code, err)
	}

	// Then it refuses new requests, but still waits for the request under way.
	r.waitUntil("it refuses new requests", func() bool {
		_, err := r.jwks()
		return err != nil
	})
	if code := r.probe("/livez"); code != 200 {
		t.Errorf("while a request is under way, /livez has %d", code)
	}
	answerNow()
	if err := <-answered; err != nil {
		t.Errorf("the request that was under way: %v", err)
	}
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("exit code %d", code)
	}

	for _, secret := range []string{"hvs.SECRET", secret, "eyJ"} { // eyJ begins every JWT
		if strings.Contains(r.log.String(), secret) {
			t.Errorf("%.4s... is in the log", secret)
		}
	}
}

// holdSignature makes Vault hold back its answers to requests for signatures until answer is
// called. asked is closed at the first such request.
func holdSignature(fake *vaulttest.Fake) (asked <-chan struct{}, answer func()) {
	begun := make(chan struct{})   // closed at the first request
	proceed := make(chan struct{}) // closed by answer
	var once sync.Once
	fake.Hook(func(ctx context.Context, op, path string) {
		if op != "write" || !strings.HasPrefix(path, "transit/sign/") {
			return
		}
		once.Do(func() { close(begun) })
		select {
		case <-proceed:
		case <-ctx.Done(): // the test has failed, and never calls answer
		}
	})
	return begun, func() { close(proceed) }
}

// TestVaultsAuthorityReplaced starts a replica whose ca_cert is not the authority of Vault's
// certificate. The log must say which file to replace. After the file has been replaced, the
// replica must become ready without a restart.
func TestVaultsAuthorityReplaced(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	target, err := url.Parse(vault)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(target))
	t.Cleanup(server.Close)
	files, secret := replicaFiles(t, server.URL, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] = strings.Replace(files["signet.yaml"], "insecure: true, auth", "ca_cert: ca.pem, auth", 1)
	files["ca.pem"], _ = pemtest.Pair(t, "the old authority")
	path := clitest.WriteConfig(t, files)
	r := startServe(t, path, secret)
	r.waitListening()
	r.waitUntil("the log has the remedy", func() bool {
		return strings.Contains(r.log.String(), `"remedy":"trust the server's certificate: put its authority into vault.ca_cert`)
	})
	newAuthority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	filetest.Write(t, filepath.Join(filepath.Dir(path), "ca.pem"), newAuthority)
	r.waitUntil("it is ready", func() bool { return r.probe("/readyz") == http.StatusOK })
}

// TestServeWaits starts a replica while Vault is sealed and Redis does not run. The replica must
// wait for Vault, because it needs the keys. After Vault has been unsealed, it must sign although
// Redis still does not run.
func TestServeWaits(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	fake.Seal(true)
	files, secret := replicaFiles(t, vault, "127.0.0.1:"+redistest.FreePort(t), "drain: 0s")
	// A publish_delay of 10m leads to a warning, which must be in the log. This delay is valid only with
	// a short stale_if_error, because it must be longer than verifiers may keep an old JWK set.
	shortDelay := strings.Replace(files["signet.yaml"], "algorithm: ES256}", "publish_delay: 10m}", 1)
	files["signet.yaml"] = shortDelay + "keys: {stale_if_error: 1m}\n"
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	clitest.WantTexts(t, r.log.String(), `"level":"WARN","msg":"rings[0].publish_delay: 10m is shorter`) // as `serve --check` warns
	r.waitUntil("it has tried", func() bool { return strings.Contains(r.log.String(), "not read yet") })
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/readyz/sign": 503} {
		if code := r.probe(path); code != want {
			t.Errorf("%s: %d, want %d", path, code, want)
		}
	}
	if code, err := r.token(); code != 503 || err != nil {
		t.Errorf("token: %d, %v, want 503", code, err)
	}
	fake.Seal(false)
	r.waitUntil("it is ready without Redis", func() bool { return r.probe("/readyz") == 200 })
	r.waitUntil("it signs", func() bool {
		code, _ := r.token()
		return code == 200
	})
	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("exit code %d", code)
	}
}

// TestServeEnds starts replicas with faults that only an operator can mend. They must end at
// once, and name the fault. Their records must end with a stop, for no replica has crashed.
func TestServeEnds(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	taken, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = taken.Close() })
	takenAddress := fmt.Sprintf("%q", taken.Addr().String())
	// A replica that drains before it ends would run for five minutes, and the test would fail.
	good, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 5m")
	good["signet.yaml"] += "audit: {file: records.jsonl}\n"
	// replace returns the files with one text replaced, in whichever file has it.
	replace := func(old, replacement string) map[string]string {
		changed := map[string]string{}
		for name, content := range good {
			changed[name] = strings.Replace(content, old, replacement, 1)
		}
		return changed
	}
	fake.CreateKey("signet-es256", "ed25519") // only the first case reads this key, and the configuration says ES256
	for name, c := range map[string]struct {
		files     map[string]string
		wantError string
	}{
		"a key in Vault of another type": {good, "does not fit the configuration"},
		"a port that is taken":           {replace(`listen: {address: "127.0.0.1:0"`, `listen: {address: `+takenAddress), "listen.address"},
		"an ops port that is taken":      {replace(`ops: {address: "127.0.0.1:0"`, `ops: {address: `+takenAddress), "ops.address"},
		"an invalid client":              {replace("clients: [{id: orders", "clients: [{id: 'a:b'"), "client id"},
		"no certificate":                 {replace(`drain: 5m`, `tls: {cert: /nowhere.pem, key: /nowhere.key}`), "listen.tls"},
		"no password of Redis":           {replace(`redis: {`, `redis: {password: {file: nothing}, `), "redis.password"},
		"no password of the sentinels":   {replace(`redis: {`, `redis: {master_name: m, sentinel_password: {file: nothing}, `), "redis.sentinel_password"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := clitest.WriteConfig(t, c.files)
			r := startServe(t, config, secret)
			if code := r.exitCode(); code != clitest.ExitFailed {
				t.Errorf("exit code %d, want %d", code, clitest.ExitFailed)
			}
			clitest.WantTexts(t, r.log.String(), c.wantError)
			records := filetest.Read(t, filepath.Join(filepath.Dir(config), "records.jsonl"))
			lines := strings.Split(strings.TrimSpace(string(records)), "\n")
			clitest.WantTexts(t, lines[len(lines)-1], `"event":"stop"`)
		})
	}
}

// TestServeTLS sends requests over TLS. The replica must speak HTTP/2, and must refuse TLS 1.1.
func TestServeTLS(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	cert, key := pemtest.Pair(t, "localhost")
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s, tls: {cert: cert.pem, key: key.pem}")
	files["cert.pem"] = cert
	files["key.pem"] = key
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(cert))
	get := func(c *tls.Config) (httpVersion int, err error) {
		c.RootCAs = pool
		c.ServerName = "localhost"
		client := &http.Client{
			Timeout:   10 * time.Second,
			Transport: &http.Transport{TLSClientConfig: c, ForceAttemptHTTP2: true, DisableKeepAlives: true},
		}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+r.public+"/.well-known/openid-configuration", nil)
		if err != nil {
			return 0, err
		}
		response, err := client.Do(request)
		if err != nil {
			return 0, err
		}
		return response.ProtoMajor, response.Body.Close()
	}
	if version, err := get(&tls.Config{}); version != 2 || err != nil {
		t.Errorf("HTTP/%d, %v, want HTTP/2", version, err)
	}
	if _, err := get(&tls.Config{MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
}

// TestSecondSignal sends two signals to a replica in a process of its own. The first must let
// it drain, here for five minutes, and the second must end it at once.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, _ := replicaFiles(t, vault, "127.0.0.1:1", "drain: 5m") // there is no Redis: this test needs none
	log := &logBuffer{}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "--config", clitest.WriteConfig(t, files))
	cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	sendSignal := func() {
		t.Helper()
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	r := &runningReplica{t: t, log: log} // only to wait for texts in the log
	r.waitListening()

	sendSignal()
	r.waitUntil("it drains", func() bool { return strings.Contains(log.String(), `"msg":"draining"`) })
	select {
	case err := <-ended:
		t.Fatalf("ended at the first signal: %v\n%s", err, log)
	default:
	}

	sendSignal()
	select {
	case err := <-ended:
		status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
		if !ok || !status.Signaled() {
			t.Errorf("ended with %v, %v, and not by the signal", cmd.ProcessState, err)
		}
	case <-time.After(10 * time.Second):
		_ = cmd.Process.Kill()
		t.Errorf("a second signal does not end it:\n%s", log)
	}
}

// TestServeLogsOutageOnce starts a replica while a proxy answers in Vault's place. The replica tries again
// and again, and must log the outage once, with what to do.
func TestServeLogsOutageOnce(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(proxy.Close)
	files, secret := replicaFiles(t, proxy.URL, miniredis.RunT(t).Addr(), "drain: 0s")
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	r.waitUntil("it has tried some times", func() bool { return requests.Load() >= 15 })
	for text, want := range map[string]int{
		"reading a key ring":            1,
		"reading the refresh token key": 1,
		`"remedy":"it goes on once Vault answers; if Vault is running, vault.address may be wrong: ` + proxy.URL: 2, // for each of the two
	} {
		if got := strings.Count(r.log.String(), `"`+strings.TrimPrefix(text, `"`)); got != want {
			t.Errorf("%q is in the log %d times, want %d: %s", text, got, want, r.log)
		}
	}
}

// TestClientsFingerprint runs two replicas with the same clients, and compares their metrics
// signet_clients_fingerprint. At first the metrics must be the same. After a change of the first
// replica's clients file they must differ. After the same change at the second replica they must be
// the same again.
func TestClientsFingerprint(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	paths := []string{clitest.WriteConfig(t, files), clitest.WriteConfig(t, files)}
	replicas := []*runningReplica{startServe(t, paths[0], secret), startServe(t, paths[1], secret)}
	for _, r := range replicas {
		r.waitListening()
	}
	line := regexp.MustCompile("(?m)^signet_clients_fingerprint [1-9].*$")
	same := func() bool {
		a := line.FindString(replicas[0].page("/metrics"))
		b := line.FindString(replicas[1].page("/metrics"))
		return a != "" && a == b
	}
	if !same() {
		t.Error("the fingerprints of the same clients differ")
	}
	removeClients := func(i int) {
		t.Helper()
		filetest.Write(t, filepath.Join(filepath.Dir(paths[i]), "clients.yaml"), "clients: []\n")
	}
	removeClients(0)
	replicas[0].waitUntil("the fingerprints differ", func() bool { return !same() })
	removeClients(1)
	replicas[1].waitUntil("the fingerprints are the same", same)
}
