package signqueue_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/audit"
	"signet/testutil"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/vaultapi"
)

func TestProxyThatRejectsHeadsDoesNotStopSigning(t *testing.T) {
	for name, test := range map[string]struct {
		status  int
		body    string
		rejects string // "h" is a request with a head, and "-" one without
		later   bool   // the proxy passes the first request
		once    bool   // the proxy rejects only the second request
		want    string // the requests for three tokens
		tokens  int
	}{
		"invalid header":               {status: 400, rejects: "h", want: "hh---", tokens: 3},
		"server error":                 {status: 500, rejects: "h", want: "hh---", tokens: 3},
		"Vault's format":               {status: 400, body: `{"errors":["no"]}`, rejects: "h", want: "hh---", tokens: 3},
		"everything rejected":          {status: 403, rejects: "h-", want: "hh-hh-hh-"},
		"sealed":                       {status: 503, body: `{"errors":["Vault is sealed"]}`, rejects: "h", want: "hhh"},
		"too many requests":            {status: 429, rejects: "h", want: "hh---", tokens: 3},
		"temporary redirect to a page": {status: 307, rejects: "h", want: "hh---", tokens: 3},
		"version rejected":             {status: 400, body: `{"errors":["no such key version"]}`, rejects: "h", want: "hhh"},
		"held for approval":            {status: 200, body: `{"wrap_info":{"token":"t"}}`, rejects: "h", want: "hhh"},
		"Kong's denial":                {status: 403, body: `{"message":"no","request_id":"r"}`, rejects: "h", later: true, want: "hhh--", tokens: 3},
		"forbidden header":             {status: 403, rejects: "h", later: true, want: "hhh--", tokens: 3},
		"Kong's error":                 {status: 400, body: `{"message":"no","request_id":"r"}`, rejects: "h", later: true, want: "hhh--", tokens: 3},
		"block page":                   {status: 200, body: "<html>Request Rejected</html>", rejects: "h", later: true, want: "hhh--", tokens: 3},
		"redirect to a page":           {status: 302, rejects: "h", later: true, want: "hhh--", tokens: 3},
		"one stray page":               {status: 404, rejects: "h", once: true, want: "hhhh", tokens: 3},
		"one truncated response":       {status: 200, body: `{"request_id":"r",`, rejects: "h", once: true, want: "hhhh", tokens: 3},
		"unhealthy node":               {status: 473, body: `{"errors":[]}`, rejects: "h", later: true, want: "hhh", tokens: 1},
		"outage":                       {status: 502, rejects: "h", later: true, want: "hhh", tokens: 1},
		"rejected by Vault":            {status: 400, body: `{"errors":["no"]}`, rejects: "h", later: true, want: "hhh", tokens: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			var requests, log testutil.LogBuffer
			var count atomic.Int32
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				path := strings.TrimPrefix(r.URL.Path, "/v1/")
				in, data := map[string]any{}, map[string]any{}
				if strings.HasPrefix(path, "transit/") {
					kind := headMark(r)
					_, _ = requests.Write([]byte(kind))
					n := count.Add(1)
					spared := (test.later && n == 1) || (test.once && n != 2)
					if strings.Contains(test.rejects, kind) && !spared {
						http.Error(w, test.body, test.status)
						return
					}
					_ = json.NewDecoder(r.Body).Decode(&in)
					_, _ = s.Write(r.Context(), path, in, &data) // the test checks the outcome
				}
				_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
			}))
			defer proxy.Close()
			conn := connectTo(t, proxy.URL)
			metrics := prometheus.NewRegistry()
			q, d := newQueueWithJournal(t, s, func(c *signqueue.Config) {
				oneAtATime(c)
				c.Registerer = metrics
				c.Vault, c.Timeout, c.Logger = conn, time.Minute, slog.New(slog.NewTextHandler(&log, nil))
			})
			tokens := 0
			for _, id := range []string{"a", "b", "c"} {
				if _, err := q.Sign(t.Context(), tokenRequest(key, id)); err == nil {
					tokens++
				}
			}
			if tokens != test.tokens {
				t.Errorf("got %d tokens, want %d", tokens, test.tokens)
			}
			closeQueue(t, q)

			if got, intents := requests.String(), len(d.records(t, audit.EventToken)); got != test.want || intents != len(got) {
				t.Errorf("got requests %q and %d intent records, want %q and one record each", got, intents, test.want)
			}
			paused := strings.HasSuffix(test.want, "--")
			if warned := strings.Contains(log.String(), "X-Correlation-Id"); warned != paused {
				t.Errorf("warned about the header: got %t, want %t", warned, paused)
			}
			withoutHead := min(test.tokens, strings.Count(test.want, "-"))
			if got := testutil.MetricSum(t, metrics, "signet_sign_batches_without_head_total"); got != float64(withoutHead) {
				t.Errorf("counted %v batches without a head, want %d", got, withoutHead)
			}
		})
	}
}

func connectTo(t *testing.T, address string) *vaultapi.Conn {
	t.Helper()
	conn, err := vaultapi.New(vaultapi.Config{
		Address: address, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Credentials: vaultapi.Token(func() (string, error) { return "token", nil }),
	})
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestWhenHeadsAreOmitted(t *testing.T) {
	for name, test := range map[string]struct {
		// responses are for two tokens: "." signs, "x" is a 500, "r" is a standby's redirect, "q"
		// is Vault's rate limit, and "l" is a proxy's.
		responses string
		pauseEnds bool   // after the first token
		want      string // "h" is a request with a head, and "-" one without
	}{
		"one failure at startup":    {responses: "x..", want: "hhh"},
		"outage at startup":         {responses: "xxx.", want: "hh-h"},
		"Vault's quota at startup":  {responses: "qq..", want: "hhhh"},
		"a proxy's later limit":     {responses: ".ll.", want: "hhhh"},
		"outage after a redirect":   {responses: "rxx", want: "hhh"},
		"redirect bypasses a proxy": {responses: "xxr.xx.", want: "hh-hhh-"},
		"rejected after a pause":    {responses: "xx.xx.", pauseEnds: true, want: "hh-hh-"},
		"one failure after a pause": {responses: "xx.x.", pauseEnds: true, want: "hh-hh"},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()

			var requests testutil.LogBuffer
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				path := strings.TrimPrefix(r.URL.Path, "/v1/")

				in, data := map[string]any{}, map[string]any{}
				if strings.HasPrefix(path, "transit/") {
					n := min(len(requests.String()), len(test.responses)-1)
					_, _ = requests.Write([]byte(headMark(r)))

					switch test.responses[n] {
					case 'x':
						w.WriteHeader(http.StatusInternalServerError)
						return
					case 'r':
						http.Redirect(w, r, r.URL.Path, http.StatusTemporaryRedirect)
						return
					case 'q':
						http.Error(w, `{"errors":["rate limit quota exceeded"]}`, http.StatusTooManyRequests)
						return
					case 'l':
						w.WriteHeader(http.StatusTooManyRequests)
						return
					}

					_ = json.NewDecoder(r.Body).Decode(&in)
					_, _ = s.Write(r.Context(), path, in, &data) // a failure would cause further requests
				}

				_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
			}))
			defer proxy.Close()

			metrics := prometheus.NewRegistry()
			q, _ := newQueueWithJournal(t, s, func(c *signqueue.Config) {
				oneAtATime(c)
				c.Vault, c.Timeout, c.Registerer = connectTo(t, proxy.URL), time.Minute, metrics
			})
			_, _ = q.Sign(t.Context(), tokenRequest(key, "a"))
			if test.pauseEnds {
				testutil.PollUntil(t, time.Minute, "heads are paused", q.EndHeadPause)
			}
			_, _ = q.Sign(t.Context(), tokenRequest(key, "b"))

			closeQueue(t, q)
			if got := requests.String(); got != test.want {
				t.Errorf("got requests %q, want %q", got, test.want)
			}
			if got := testutil.MetricSum(t, metrics, "signet_sign_heads_paused"); (got == 1) != strings.HasSuffix(test.want, "-") {
				t.Errorf("signet_sign_heads_paused is %v after the requests %q", got, test.want)
			}
		})
	}
}

func headMark(r *http.Request) string {
	if r.Header["X-Correlation-Id"] != nil {
		return "h"
	}
	return "-"
}
