package signqueue_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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
		want    string // the requests for two tokens
		signs   bool
	}{
		"invalid header":      {status: 400, rejects: "h", want: "h--", signs: true},
		"forbidden header":    {status: 403, rejects: "h", want: "h--", signs: true},
		"Kong's error":        {status: 400, body: `{"message":"no","request_id":"r"}`, rejects: "h", want: "h--", signs: true},
		"Kong's denial":       {status: 403, body: `{"message":"no","request_id":"r"}`, rejects: "h", want: "h--", signs: true},
		"block page":          {status: 200, body: "<html>Request Rejected</html>", rejects: "h", want: "h--", signs: true},
		"redirect to a page":  {status: 302, rejects: "h", want: "h--", signs: true},
		"truncated response":  {status: 200, body: `{"request_id":"r","data":{`, rejects: "h", want: "hh"},
		"truncated fields":    {status: 200, body: `{"request_id":"r",`, rejects: "h", want: "hh"},
		"unhealthy node":      {status: 473, body: `{"errors":[]}`, rejects: "h", want: "hh"},
		"everything rejected": {status: 403, rejects: "h-", want: "h-h-"},
		"outage":              {status: 502, rejects: "h", want: "hh"},
		"empty response":      {status: 200, rejects: "h", want: "hh"},
		"rejected by Vault":   {status: 400, body: `{"errors":["no"]}`, rejects: "h", want: "hh"},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			var requests, log testutil.LogBuffer
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				path := strings.TrimPrefix(r.URL.Path, "/v1/")
				in, data := map[string]any{}, map[string]any{}
				if strings.HasPrefix(path, "transit/") {
					kind := "-"
					if r.Header["X-Correlation-Id"] != nil {
						kind = "h"
					}
					_, _ = requests.Write([]byte(kind))
					if strings.Contains(test.rejects, kind) {
						http.Error(w, test.body, test.status)
						return
					}
					_ = json.NewDecoder(r.Body).Decode(&in)
					_, _ = s.Write(r.Context(), path, in, &data) // the test checks the outcome
				}
				_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
			}))
			defer proxy.Close()
			conn, err := vaultapi.New(vaultapi.Config{
				Address: proxy.URL, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
				Credentials: vaultapi.Token(func() (string, error) { return "token", nil }),
			})
			if err != nil {
				t.Fatal(err)
			}
			q, d := newQueueWithJournal(t, s, func(c *signqueue.Config) {
				oneAtATime(c)
				c.Vault, c.Timeout, c.Logger = conn, time.Minute, slog.New(slog.NewTextHandler(&log, nil))
			})
			for _, id := range []string{"a", "b"} {
				if _, err := q.Sign(t.Context(), tokenRequest(key, id)); (err == nil) != test.signs {
					t.Errorf("token %s: got error %v, want success: %t", id, err, test.signs)
				}
			}
			closeQueue(t, q)

			if got, intents := requests.String(), len(d.records(t, audit.EventToken)); got != test.want || intents != len(got) {
				t.Errorf("got requests %q and %d intent records, want %q and one record each", got, intents, test.want)
			}
			if warned := strings.Contains(log.String(), "X-Correlation-Id"); warned != test.signs {
				t.Errorf("warned about the header: got %t, want %t", warned, test.signs)
			}
		})
	}
}

func TestProbeForProxy(t *testing.T) {
	for name, test := range map[string]struct {
		op         string // the operation that fails
		responses  string // "x" is a failure, and "." a success
		kind       error  // of each failure, if it has one
		diskFull   bool
		proxy      bool
		wantProbes int32
		wantTokens int // of three
	}{
		"proxy":             {op: "write", responses: "x...", proxy: true, wantProbes: 1, wantTokens: 3},
		"outage":            {op: "write", responses: "x..", wantProbes: 1, wantTokens: 2},
		"a head has passed": {op: "write", responses: ".x.", proxy: true, wantTokens: 2},
		// A standby behind the proxy redirects to an active node that is reached directly.
		"a head has bypassed the proxy": {op: "write", responses: "xx.x.", proxy: true, wantProbes: 2, wantTokens: 2},
		"failed login":                  {op: "login", responses: "x..", proxy: true, wantTokens: 2},
		"sealed node":                   {op: "write", responses: "x..", kind: vaultapi.ErrSealed, proxy: true, wantTokens: 2},
		"nothing was sent":              {diskFull: true, proxy: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			s.onResponse = func(n int, _ map[string]any) error {
				if strings.HasPrefix(test.responses[min(n-1, len(test.responses)):], "x") {
					return errors.Join(&vaultapi.Error{Op: test.op, Status: http.StatusServiceUnavailable}, test.kind)
				}
				return nil
			}
			var probes atomic.Int32
			q, d := newQueueWithJournal(t, s, func(c *signqueue.Config) {
				oneAtATime(c) // a caller gets its token before the queue notes that the head passed
				c.Timeout = time.Minute
				c.RejectsHead = func(context.Context, string) bool {
					probes.Add(1)
					return test.proxy
				}
			})
			d.setFull(test.diskFull)
			tokens := 0
			for _, id := range []string{"a", "b", "c"} {
				if _, err := q.Sign(t.Context(), tokenRequest(key, id)); err == nil {
					tokens++
				}
			}
			closeQueue(t, q)
			if probes.Load() != test.wantProbes || tokens != test.wantTokens {
				t.Errorf("got %d probes and %d tokens, want %d and %d", probes.Load(), tokens, test.wantProbes, test.wantTokens)
			}
		})
	}
}
