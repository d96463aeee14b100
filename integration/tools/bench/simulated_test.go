package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayingProxy(t *testing.T) {
	const (
		rsaPath     = "/v1/transit/sign/signet-rs256"
		rsaCost     = 2600 * time.Microsecond
		singleInput = `{"input":"AA=="}`
	)

	for name, c := range map[string]struct {
		path, body string
		requests   int
		want       time.Duration // before multiplying by slowdown
	}{
		"other endpoint":           {path: "/v1/transit/keys/signet-rs256", requests: 1},
		"one signature":            {path: rsaPath, body: singleInput, requests: 1, want: simulatedRoundTrip + requestCost + rsaCost},
		"batch uses one core":      {path: rsaPath, body: `{"batch_input":[{},{},{}]}`, requests: 1, want: simulatedRoundTrip + requestCost + 3*rsaCost},
		"one request per core":     {path: rsaPath, body: singleInput, requests: simulatedCores, want: simulatedRoundTrip + requestCost + rsaCost},
		"more requests than cores": {path: rsaPath, body: singleInput, requests: simulatedCores + 1, want: simulatedRoundTrip + 2*(requestCost+rsaCost)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				proxy := newDelayingProxy(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
				start := time.Now()

				var callers sync.WaitGroup
				for range c.requests {
					callers.Go(func() {
						resp := httptest.NewRecorder()
						proxy.ServeHTTP(resp, httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.path, strings.NewReader(c.body)))
						if got := resp.Body.String(); got != c.body {
							t.Errorf("got body %q, want %q", got, c.body)
						}
					})
				}
				callers.Wait()

				if got := time.Since(start); got != slowdown*c.want {
					t.Errorf("took %v, want %v", got, slowdown*c.want)
				}
			})
		})
	}
}
