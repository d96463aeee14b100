package loadgen

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "signet/testutil/testenv"
)

// configFor starts a server and returns a Config with three connections. Each request echoes
// the previous response body in its "last" parameter.
func configFor(t *testing.T, handle http.HandlerFunc) Config {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return Config{
		Addr:        server.Listener.Addr().String(),
		Connections: 3,
		Warmup:      20 * time.Millisecond,
		Duration:    time.Second,
		OnBoundary:  func() {},
		NewCaller: func() Caller {
			return func(resp []byte) ([]byte, error) {
				return fmt.Appendf(nil, "GET /?last=%s HTTP/1.1\r\nHost: x\r\n\r\n", resp), nil
			}
		},
	}
}

// TestRun checks the results for a server that rejects every third request with a 503.
func TestRun(t *testing.T) {
	t.Parallel()
	var requests, rejected, firstRequests atomic.Int64
	cfg := configFor(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%3 == 0 {
			rejected.Add(1)
			http.Error(w, "unavailable", http.StatusServiceUnavailable)
			return
		}
		switch last := r.URL.Query().Get("last"); last {
		case "":
			firstRequests.Add(1)
		case "x":
		default:
			t.Errorf("got previous response %q, want %q", last, "x")
		}
		_, _ = fmt.Fprint(w, "x")
	})

	boundaryCalls := 0
	cfg.OnBoundary = func() { boundaryCalls++ }
	r, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	successes := requests.Load() - rejected.Load()
	if r.Responses == 0 || int64(r.Responses) > successes {
		t.Errorf("counted %d responses, but the server sent %d successful ones, including the warm-up", r.Responses, successes)
	}
	if r.Rate != float64(r.Responses) { // Duration is one second
		t.Errorf("got rate %g for %d responses in a second", r.Rate, r.Responses)
	}
	if int64(r.Rejected) != rejected.Load() {
		t.Errorf("counted %d rejections, want %d", r.Rejected, rejected.Load())
	}
	if r.P50 <= 0 || r.P99 < r.P50 || r.P999 < r.P99 {
		t.Errorf("got percentiles %s, %s, %s; want them positive and increasing", r.P50, r.P99, r.P999)
	}
	if boundaryCalls != 2 {
		t.Errorf("OnBoundary was called %d times, want 2", boundaryCalls)
	}
	if firstRequests.Load() != int64(cfg.Connections) {
		t.Errorf("got %d first requests, want %d", firstRequests.Load(), cfg.Connections)
	}
}

func TestRunFails(t *testing.T) {
	t.Parallel()
	errCaller := errors.New("unexpected response")
	failingCaller := func() Caller {
		return func([]byte) ([]byte, error) { return nil, errCaller }
	}
	stopped := httptest.NewServer(nil)
	stopped.Close()
	for name, test := range map[string]struct {
		modify func(*Config)
		want   string // substring of the error
	}{
		"non-200 status": {modify: func(*Config) {}, want: "status 429: too busy"},
		"no server":      {modify: func(cfg *Config) { cfg.Addr = stopped.Listener.Addr().String() }, want: "refused"},
		"caller error":   {modify: func(cfg *Config) { cfg.NewCaller = failingCaller }, want: errCaller.Error()},
	} {
		cfg := configFor(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "too busy", http.StatusTooManyRequests) })
		cfg.Duration = 10 * time.Millisecond
		test.modify(&cfg)
		if _, err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got error %v, want %q", name, err, test.want)
		}
	}
}

func TestRunInterrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cfg := configFor(t, func(http.ResponseWriter, *http.Request) { cancel() })
	if _, err := Run(ctx, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want %v", err, context.Canceled)
	}
}

func TestPercentile(t *testing.T) {
	t.Parallel()
	var sorted []time.Duration // 1 to 2000
	for i := range 2000 {
		sorted = append(sorted, time.Duration(i+1))
	}
	for permille, want := range map[int]time.Duration{500: 1000, 990: 1980, 999: 1998} {
		if got := percentile(sorted, permille); got != want {
			t.Errorf("quantile %d/1000: got %d, want %d", permille, got, want)
		}
	}
	if got := percentile(sorted[:1], 500); got != 1 {
		t.Errorf("median of {1}: got %d, want 1", got)
	}
}

func TestReader(t *testing.T) {
	t.Parallel()
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	for name, test := range map[string]struct {
		stream string
		status int
		body   string
	}{
		"Content-Length":              {stream: "HTTP/1.1 200 OK\r\ncontent-length:  2\t\r\nX: y\r\n\r\nab", status: 200, body: "ab"},
		"no reason phrase":            {stream: "HTTP/1.1 404\r\nContent-Length: 1\r\n\r\na", status: 404, body: "a"},
		"chunks":                      {stream: chunked + "2\r\nab\r\nA\r\n0123456789\r\n0\r\n\r\n", status: 200, body: "ab0123456789"},
		"response after a longer one": {stream: chunked + "3\r\nabc\r\n0\r\n\r\nHTTP/1.1 503 No\r\nContent-Length: 1\r\n\r\nx", status: 503, body: "x"},
	} {
		status, body, err := readLast(test.stream)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if status != test.status || body != test.body {
			t.Errorf("%s: read %d %q, want %d %q", name, status, body, test.status, test.body)
		}
	}
}

func TestReaderRejectsMalformedResponses(t *testing.T) {
	t.Parallel()
	for name, stream := range map[string]string{
		"HTTP/1.0":                   "HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\na",
		"undelimited body":           "HTTP/1.1 200 OK\r\n\r\na",
		"negative length":            "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\na",
		"length over the limit":      "HTTP/1.1 200 OK\r\nContent-Length: 99999999\r\n\r\na",
		"truncated body":             "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na",
		"gzip":                       "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\na",
		"chunk longer than declared": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
		"204 No Content":             "HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n",
		"not HTTP":                   "+PONG\r\n",
	} {
		if status, body, err := readLast(stream); err == nil {
			t.Errorf("%s: read %d %q, want an error", name, status, body)
		}
	}
}

// readLast returns the last response in stream.
func readLast(stream string) (status int, body string, err error) {
	r := reader{in: bufio.NewReader(strings.NewReader(stream))}
	for {
		status, raw, err := r.next()
		if err != nil {
			return 0, "", err
		}
		if r.in.Buffered() == 0 {
			return status, string(raw), nil
		}
	}
}

func TestConnectionsAreSpreadOverServers(t *testing.T) {
	t.Parallel()
	var connections [2]atomic.Int64
	counter := func(i int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("last") == "" { // a connection's first request
				connections[i].Add(1)
			}
			_, _ = fmt.Fprint(w, "x")
		}
	}
	cfg := configFor(t, counter(0))
	cfg.OtherAddrs, cfg.Connections = []string{configFor(t, counter(1)).Addr}, 4

	if _, err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}

	for i := range connections {
		if got := connections[i].Load(); got != 2 {
			t.Errorf("server %d got %d connections, want 2", i, got)
		}
	}
}
