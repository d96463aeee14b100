package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"signet/integration/tools/bench/loadgen"
)

const (
	seriesLogout   = "logout"
	logoutReplicas = 8

	// logoutInterval is the least time between a caller's logouts, because each waits for
	// a write to the revocation log, and a replica writes at most ten times a second. A
	// replica that was idle first makes up to logoutBurst writes without waiting.
	logoutInterval = 100 * time.Millisecond
	logoutBurst    = 50

	// revocationLogPath is the default vault.revocation_log. Its KV engine is mounted by
	// `signet vault init`, which the devstack runs.
	revocationLogPath = "signet-revocations/data/log/"
)

var logoutTargets = []target{
	{
		name: "logouts, thousands per second", measurement: measurement{seriesLogout, mainLevel},
		metric: func(r round) float64 { return r.rate / 1000 }, atLeast: true, goal: 1,
	},
}

type logoutResult struct {
	Rows     []logoutRow `json:"rows"`
	Verdicts []verdict   `json:"targets"`
}

type logoutRow struct {
	row

	Replicas int `json:"replicas"`
	// AuditBytes is how much a logout adds to Vault's audit log.
	AuditBytes spread `json:"vault_log_bytes_each"`
}

// benchLogouts measures one caller on the devstack's replica, and then mainLevel callers on
// logoutReplicas replicas.
func benchLogouts(ctx context.Context, s *stack, cfg tokenConfig, progress io.Writer) (*logoutResult, error) {
	result := &logoutResult{}
	addrs := []string{s.host("SIGNET_URL")}
	rounds := map[measurement][]round{}
	for _, load := range []struct{ callers, replicas int }{{1, 1}, {mainLevel, logoutReplicas}} {
		for len(addrs) < load.replicas {
			r, err := s.startReplica(ctx, fmt.Sprint("logouts-", len(addrs)))
			if err != nil {
				return nil, err
			}
			defer r.stop()
			addrs = append(addrs, r.public)
		}

		m := measurement{seriesLogout, load.callers}
		for i := range cfg.rounds {
			_, _ = fmt.Fprintf(progress, "logouts at %d connections, round %d of %d\n", load.callers, i+1, cfg.rounds)
			// Logouts are slow requests, so their rounds are twice as long.
			r, err := s.measureLogouts(ctx, addrs, load.callers, 2*cfg.duration)
			if err != nil {
				return nil, fmt.Errorf("logouts at %d connections: %w", load.callers, err)
			}
			rounds[m] = append(rounds[m], r)
		}
		auditBytes := spreadBy(rounds[m], func(r round) float64 { return r.auditBytes })
		result.Rows = append(result.Rows, logoutRow{row: newRow(m, rounds[m]), Replicas: load.replicas, AuditBytes: auditBytes})
	}
	result.Verdicts = evaluate(logoutTargets, rounds, cfg.quick)
	return result, nil
}

// measureLogouts runs one round, in which each request revokes the refresh token of another
// session. Signet responds with a 200 even if it revoked nothing, so each token must be
// active before the round and, if it was sent, inactive afterward.
func (s *stack) measureLogouts(ctx context.Context, addrs []string, callers int, duration time.Duration) (round, error) {
	warmup := duration / 5
	const spare = 3 // for each caller's first and last requests, and for rounding
	tokens, err := s.logIn(ctx, addrs[0], callers*(int((warmup+duration)/logoutInterval)+logoutBurst+spare), "refresh_token")
	if err != nil {
		return round{}, fmt.Errorf("creating sessions: %w", err)
	}
	if err := s.expectActive(ctx, tokens, true); err != nil {
		return round{}, fmt.Errorf("checking the sessions before their logout: %w", err)
	}

	requests := s.requestsWithTokens("/oauth2/revoke", tokens)
	var sent atomic.Int64
	nextLogout := func([]byte) ([]byte, error) {
		if n := int(sent.Add(1)); n <= len(requests) {
			return requests[n-1], nil
		}
		return nil, fmt.Errorf("ran out of sessions, because a caller's logouts took less than %s", logoutInterval)
	}
	var logSizes []int64 // after the warm-up, and at the end of the round
	result, err := loadgen.Run(ctx, loadgen.Config{
		Addr: addrs[0], OtherAddrs: addrs[1:], Connections: callers, Warmup: warmup, Duration: duration,
		NewCaller: func() loadgen.Caller { return nextLogout },
		OnBoundary: func() {
			if info, err := os.Stat(s.env["SIGNET_VAULT_LOG"]); err == nil {
				logSizes = append(logSizes, info.Size())
			}
		},
	})
	if err != nil {
		return round{}, err
	}
	if err := s.expectActive(ctx, tokens[:sent.Load()], false); err != nil {
		return round{}, fmt.Errorf("checking the sessions after their logout: %w", err)
	}

	r := newRound(result, 1, nil, nil)
	if r.rejected > maxRejected {
		return round{}, fmt.Errorf("%.0f%% of the responses had status 503", 100*r.rejected)
	}
	auditBytes, err := revocationLogBytes(s.env["SIGNET_VAULT_LOG"], logSizes)
	if err != nil {
		return round{}, err
	}
	r.auditBytes = float64(auditBytes) / float64(result.Responses)
	return r, s.clearLogs()
}

// logIn creates n sessions at the replica at addr, each for another user. It returns the named
// member of each response, which is access_token or refresh_token.
func (s *stack) logIn(ctx context.Context, addr string, n int, member string) (tokens []string, err error) {
	var logins []map[string]any
	for i := range n {
		logins = append(logins, map[string]any{"subject": subjectName(i), "refresh": true})
	}
	for list := range slices.Chunk(logins, batchSize) {
		body, err := sendList(ctx, addr, s.signetRequest("/v1/tokens", map[string]any{"tokens": list}))
		if err != nil {
			return nil, err
		}
		var resp struct{ Tokens []json.RawMessage }
		if err := json.Unmarshal(body, &resp); err != nil || len(resp.Tokens) != len(list) {
			return nil, fmt.Errorf("%w: want %d tokens in %.300s", errBadResponse, len(list), body)
		}
		for _, item := range resp.Tokens {
			token, err := findString(item, member)
			if err != nil {
				return nil, err
			}
			tokens = append(tokens, string(token))
		}
	}
	return tokens, nil
}

// sendList is like [loadgen.Once] for a list of logins. It repeats the request a few times while an
// item has status 503, so that a moment's overload does not end a long setup.
func sendList(ctx context.Context, addr string, request []byte) (body []byte, err error) {
	const attempts = 10
	for range attempts {
		body, err = loadgen.Once(ctx, addr, request)
		if !bytes.Contains(body, []byte(`"status":503`)) {
			break
		}
	}
	return body, err
}

func (s *stack) requestsWithTokens(path string, tokens []string) (requests [][]byte) {
	for _, token := range tokens {
		requests = append(requests, s.signetRequest(path, url.Values{"token": {token}}))
	}
	return requests
}

// expectActive returns an error unless introspection gives the expected result for every token.
func (s *stack) expectActive(ctx context.Context, tokens []string, active bool) error {
	marker := fmt.Appendf(nil, `"active":%t`, active)
	for requests := range slices.Chunk(s.requestsWithTokens("/oauth2/introspect", tokens), listLength) {
		bodies, err := loadgen.Each(ctx, s.host("SIGNET_URL"), requests)
		if err != nil {
			return err
		}
		for _, body := range bodies {
			if !bytes.Contains(body, marker) {
				return fmt.Errorf("%w: want %s in %.300s", errBadResponse, marker, body)
			}
		}
	}
	return nil
}

// revocationLogBytes returns the size of the lines about the revocation log that Vault's
// audit log gained between two sizes. It omits other lines, because the devstack's replicas
// read their keys every second, whether or not anyone logs out.
func revocationLogBytes(path string, sizes []int64) (n int, err error) {
	log, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("reading Vault's audit log: %w", err)
	}
	if len(sizes) != 2 || sizes[0] > sizes[1] || sizes[1] > int64(len(log)) {
		return 0, errors.New("the audit log of Vault was removed or truncated during the round")
	}

	for line := range bytes.Lines(log[sizes[0]:sizes[1]]) {
		if bytes.Contains(line, []byte(`"path":"`+revocationLogPath)) {
			n += len(line)
		}
	}
	if n == 0 {
		return 0, fmt.Errorf("found no request for %s in Vault's audit log", revocationLogPath)
	}
	return n, nil
}

func (r *logoutResult) print(out io.Writer) error {
	w := newTable(out, 0)
	_, _ = fmt.Fprintln(w, "\nlogouts: connections\treplicas\tper second\tp50\tp99\t503\tbytes each in Vault's audit log\t")
	for i := range r.Rows {
		row := &r.Rows[i]
		_, _ = fmt.Fprintf(w, "%d\t%d\t%s\t%s\t%s\t%.2g %%\t%s\t\n", row.Connections, row.Replicas, row.Rate.format("%.0f"),
			formatNanos(row.P50.Median), formatNanos(row.P99.Median), 100*row.Rejected, row.AuditBytes.format("%.0f"))
	}
	return errors.Join(w.Flush(), printVerdicts(out, r.Verdicts))
}
