package harness

import (
	"cmp"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"signet/httpapi/openapitest"
)

// Signet is a running replica and a client for its HTTP API.
type Signet struct {
	URL, OpsURL string // base URLs of the public listener and the ops (health and metrics) listener

	process    *Child
	earlierLog string // output before the last Restart
	config     string // path of the configuration file
	records    string // path of the issuance records file

	issued     tokenList
	watcher    *openapitest.Watcher // validates HTTP traffic against docs/openapi.yaml
	retryOn503 bool
}

// StartSignet starts another replica without waiting for it to become ready.
func (s *Stack) StartSignet(t testing.TB) *Signet {
	t.Helper()
	publicAddr, opsAddr := FreeAddr(t), FreeAddr(t)
	if len(s.signets) == 0 {
		// Clients that use discovery require the issuer to match the URL from which they
		// fetched the metadata (RFC 8414 section 3.3).
		s.issuer = "http://" + publicAddr
	}
	config := s.writeConfig(t, "signet-"+strconv.Itoa(len(s.signets))+".yaml", publicAddr, opsAddr)
	signet := &Signet{
		URL: "http://" + publicAddr, OpsURL: "http://" + opsAddr,
		config: config, records: s.recordsFile(config),
		watcher: openapitest.Watch(t), retryOn503: s.options.RetryOn503,
	}
	signet.process = s.startServe(t, config)
	s.signets = append(s.signets, signet)
	return signet
}

func (s *Stack) startServe(t testing.TB, config string) *Child {
	t.Helper()
	logLevel := cmp.Or(s.options.LogLevel, "info")
	return startProcess(t, "signet", os.Environ(), s.Binary, "serve", "--config", config, "--log-level", logLevel)
}

// Restart stops a replica, starts it again and waits until it can sign. The new process
// runs s.Binary, which may be a different version. The replica keeps its addresses,
// configuration and issuance records.
func (s *Stack) Restart(t testing.TB, signet *Signet) {
	t.Helper()
	signet.Stop(t)
	signet.earlierLog = signet.Log()
	signet.process = s.startServe(t, signet.config)
	signet.WaitReady(t)
}

// WaitReady waits until the replica is serving and able to sign.
func (s *Signet) WaitReady(t testing.TB) {
	t.Helper()
	s.WaitServing(t)
	s.waitForProbe(t, "/readyz/sign")
}

// WaitServing waits until the replica is serving, even if it cannot sign yet.
func (s *Signet) WaitServing(t testing.TB) { t.Helper(); s.waitForProbe(t, "/readyz") }

// waitForProbe waits until the health check at path returns 200.
func (s *Signet) waitForProbe(t testing.TB, path string) {
	t.Helper()
	Eventually(t, 30*time.Second, path+" returns 200", func() bool {
		if s.process.Exited() {
			t.Fatalf("signet exited during startup:\n%s", tail(s.process.Log(), 1000))
		}
		return s.Probe(path) == http.StatusOK
	})
}

// Probe sends a GET request to the ops listener and returns the status code, or 0 if the
// request fails.
func (s *Signet) Probe(path string) int {
	resp, err := s.tryGet(s.OpsURL + path)
	if err != nil {
		return 0
	}
	return resp.Status
}

// Ops sends a GET request to the ops listener and returns the response body.
func (s *Signet) Ops(t testing.TB, path string) string {
	t.Helper()
	resp, err := s.tryGet(s.OpsURL + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(resp.Body)
}

// Metric returns the sum of all series of the named metric that have the given label, such
// as kind="stale". An empty label matches every series. Metric returns 0 if no series matches.
func (s *Signet) Metric(t testing.TB, name, label string) float64 {
	t.Helper()
	sum := 0.0
	for line := range strings.Lines(s.Ops(t, "/metrics")) { // NAME{LABELS} VALUE or NAME VALUE
		named := strings.HasPrefix(line, name+"{") || strings.HasPrefix(line, name+" ")
		if !named || !strings.Contains(line, label) {
			continue
		}
		fields := strings.Fields(line) // a label's value may contain spaces
		v, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if err != nil {
			t.Fatalf("parsing metrics line %q: %v", line, err)
		}
		sum += v
	}
	return sum
}

// Log returns the replica's output so far, across restarts.
func (s *Signet) Log() string { return s.earlierLog + s.process.Log() }

// Kill simulates a crash with SIGKILL.
func (s *Signet) Kill() { s.process.Kill() }

// Stop shuts the replica down with SIGTERM.
func (s *Signet) Stop(t testing.TB) { t.Helper(); s.process.Stop(t) }

// A tokenList collects the tokens that a replica has issued, so that [Stack.checkLogs] can
// verify that they were not logged.
type tokenList struct {
	mu   sync.Mutex
	list []string
}

// maxTokens limits the size of a tokenList, because long tests issue a huge number of
// tokens. Checking the earliest ones is enough: a replica that logs any tokens will have
// logged those too.
const maxTokens = 2000

func (l *tokenList) add(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if token != "" && len(l.list) < maxTokens {
		l.list = append(l.list, token)
	}
}

func (l *tokenList) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

// Pause suspends the replica with SIGSTOP to simulate a paused container. The replica's
// connections stay open but unresponsive until resume is called or the test ends. Pause
// requires the Process backend.
func (s *Signet) Pause(t testing.TB) (resume func()) {
	t.Helper()
	process := s.process.cmd.Process
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	resume = func() { _ = process.Signal(syscall.SIGCONT) } // fails only if the process has exited
	t.Cleanup(resume)
	return resume
}
