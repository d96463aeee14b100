package integration

import (
	"cmp"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/httpapi/openapitest"
)

// Signet is a running replica and a client for its HTTP API.
type Signet struct {
	URL, OpsURL string // public listener; health and metrics listener

	process    *Child
	earlierLog string // output before the last Restart
	config     string // configuration file path
	records    string // issuance records path

	issued     tokenList
	watcher    *openapitest.Watcher // validates exchanges against docs/openapi.yaml
	retryOn503 bool
}

// StartSignet starts another replica without waiting for it to become ready.
func (s *Stack) StartSignet(t testing.TB) *Signet {
	t.Helper()
	publicAddr, opsAddr := FreeAddr(t), FreeAddr(t)
	if len(s.signets) == 0 {
		// Discovery clients require the issuer to match the metadata URL (RFC 8414
		// section 3.3).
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
	return start(t, "signet", os.Environ(), s.Binary, "serve", "--config", config, "--log-level", logLevel)
}

// Restart stops a replica, starts it again with s.Binary, which may be another version, and
// waits until it can sign. The replica keeps its addresses, configuration and records.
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
	s.waitProbe(t, "/readyz/sign")
}

// WaitServing waits until the replica is serving, even if it cannot sign yet.
func (s *Signet) WaitServing(t testing.TB) { t.Helper(); s.waitProbe(t, "/readyz") }

// waitProbe waits until a health check returns 200.
func (s *Signet) waitProbe(t testing.TB, path string) {
	t.Helper()
	Eventually(t, 30*time.Second, path+" returns 200", func() bool {
		if s.process.Exited() {
			t.Fatalf("signet exited during startup:\n%s", tail(s.process.Log(), 1000))
		}
		return s.Probe(path) == http.StatusOK
	})
}

// Probe returns the status of a GET on the ops listener, or 0 if the request fails.
func (s *Signet) Probe(path string) int {
	resp, err := s.tryGet(s.OpsURL + path)
	if err != nil {
		return 0
	}
	return resp.Status
}

// Ops returns the body of a GET on the ops listener.
func (s *Signet) Ops(t testing.TB, path string) string {
	t.Helper()
	resp, err := s.tryGet(s.OpsURL + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(resp.Body)
}

// Metric returns the sum of a metric's series that match label, such as kind="stale", or
// 0 if there are none.
func (s *Signet) Metric(t testing.TB, name, label string) float64 {
	t.Helper()
	sum := 0.0
	for line := range strings.Lines(s.Ops(t, "/metrics")) { // NAME{LABELS} VALUE
		series, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "} ")
		if !strings.HasPrefix(series, name+"{") || !strings.Contains(series, label) {
			continue
		}
		v, err := strconv.ParseFloat(value, 64)
		if err != nil {
			t.Fatalf("metrics: %q: %v", line, err)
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

// A tokenList collects the tokens a replica has issued, for Stack.checkLogs.
type tokenList struct {
	mu   sync.Mutex
	list []string
}

// maxTokens caps a tokenList, because long tests issue a great many tokens. A log that
// leaks tokens will leak the first ones too.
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
