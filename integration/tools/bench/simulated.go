package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"signet/integration/tools/bench/loadgen"
)

// A two-core machine cannot show how well Signet uses a Vault server with many cores. The
// benchmark's simulated section therefore uses a proxy to delay each signing request as a
// 16-core Vault would. Both the direct calls to Vault and a second Signet replica go
// through this proxy. All delays are multiplied by slowdown, so that the real Vault is
// never the bottleneck. As a result, only the ratios are meaningful.
const (
	simulatedCores     = 16
	simulatedRoundTrip = 2 * time.Millisecond
	slowdown           = 25
	// requestCost is Vault's CPU time per request, excluding the time spent signing.
	requestCost = 640 * time.Microsecond
	// adaptTime is the warm-up before the first round, during which the replica's adaptive
	// in-flight limit settles.
	adaptTime = 12 * time.Second
)

// A delayingProxy forwards requests to Vault. Each signing request occupies one of the
// proxy's simulated cores for as long as Vault would take to process it.
type delayingProxy struct {
	vault http.Handler
	cores chan struct{} // a semaphore
}

func newDelayingProxy(vault http.Handler) *delayingProxy {
	return &delayingProxy{vault: vault, cores: make(chan struct{}, simulatedCores)}
}

func (p *delayingProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for _, key := range benchKeys {
		if r.URL.Path != "/v1/transit/sign/"+key.ring() {
			continue
		}
		items, err := countInputs(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		time.Sleep(slowdown * simulatedRoundTrip)
		p.cores <- struct{}{}
		delayElapsed := time.After(slowdown * (requestCost + time.Duration(items)*key.cost))
		// Forward the request while the timer runs, so that the real signing time overlaps
		// with the delay instead of adding to it.
		resp := httptest.NewRecorder()
		p.vault.ServeHTTP(resp, r)
		<-delayElapsed
		<-p.cores
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(resp.Code)
		_, _ = resp.Body.WriteTo(w) // fails only if the caller has disconnected
		return
	}
	p.vault.ServeHTTP(w, r)
}

// countInputs returns the number of signatures that r requests. It leaves r.Body readable.
func countInputs(r *http.Request) (int, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, fmt.Errorf("reading the request: %w", err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var req struct {
		BatchInput []json.RawMessage `json:"batch_input"`
	}
	if err := json.Unmarshal(body, &req); err != nil {
		return 0, fmt.Errorf("decoding the request: %w", err)
	}
	return max(1, len(req.BatchInput)), nil
}

// A simulation consists of a delayingProxy and a replica that reaches Vault through it.
type simulation struct {
	proxy   *httptest.Server
	replica *replica
}

// startSimulation starts the proxy and the replica. The caller must call stop.
func startSimulation(ctx context.Context, s *stack) (*simulation, error) {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.host("VAULT_ADDR")})
	forward.Transport = &http.Transport{MaxIdleConnsPerHost: simulatedCores}
	proxy := httptest.NewServer(newDelayingProxy(forward))
	r, err := s.startReplica(ctx, "simulated", s.env["VAULT_ADDR"], proxy.URL)
	if err != nil {
		proxy.Close()
		return nil, err
	}
	return &simulation{proxy: proxy, replica: r}, nil
}

func (sim *simulation) stop() {
	sim.replica.stop()
	sim.proxy.Close()
}

// addSeries adds two simulated series for each key: one that calls Vault directly and one
// that goes through Signet.
func (sim *simulation) addSeries(all map[string]series) {
	for _, key := range benchKeys {
		direct, viaSignet := all[key.directSeriesName()], all[key.signetSeriesName()]
		direct.addr, direct.slow, direct.simulated = strings.TrimPrefix(sim.proxy.URL, "http://"), true, true
		viaSignet.addr, viaSignet.ops, viaSignet.slow, viaSignet.simulated = sim.replica.public, sim.replica.ops, true, true
		all[key.directSeriesName()+simulatedSuffix], all[key.signetSeriesName()+simulatedSuffix] = direct, viaSignet
	}
}

// awaitOK retries request for up to 20 seconds, until it receives a 200 response.
func awaitOK(ctx context.Context, addr string, request []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	for {
		_, err := loadgen.Once(ctx, addr, request)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
