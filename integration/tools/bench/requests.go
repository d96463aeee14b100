package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"signet/clients"
	"signet/integration/tools/bench/loadgen"
)

// The requests section compares what applications and gateways send with client_credentials.
const (
	seriesLogin        = "login"
	seriesExchange     = "exchange of an ID token"
	seriesIDTokenLogin = "login with an ID token"

	fewLiveTokens = 1000

	// The client has the ID and the secret of the devstack's, so that signetRequest serves for both.
	requestsClients = `issuers: [{name: idp, issuer: %q, jwks: %s}]
clients:
  - id: %q
    secrets: [%q]
    grants: [client_credentials, issue, refresh_token, token_exchange]
    subjects: ["user:*"]
    users: [{issuer: idp, audience: %q}]
    audiences: ["https://api.example.com"]
    scopes: [profile]
    sessions: own
`
)

// verifySeriesName names the series that checks n live tokens in turn.
func verifySeriesName(n int) string { return fmt.Sprintf("%s, %d tokens", seriesVerify, n) }

func requestGroup(liveTokens int) (g group) {
	for _, name := range []string{seriesCredentials, seriesLogin, seriesExchange, seriesIDTokenLogin, verifySeriesName(fewLiveTokens), verifySeriesName(liveTokens)} {
		g.members = append(g.members, measurement{name, mainLevel})
	}
	return g
}

func requestTargets(liveTokens int) []target {
	overCredentials := func(name string, goal float64) target {
		return target{
			name:        name + " vs. client_credentials, Signet's CPU",
			measurement: measurement{name, mainLevel},
			baseline:    measurement{seriesCredentials, mainLevel},
			metric:      signetCPU,
			goal:        goal,
		}
	}
	return []target{
		overCredentials(seriesLogin, 1.8),
		overCredentials(seriesExchange, 2.2),
		overCredentials(seriesIDTokenLogin, 3.3),
		{
			name:        fmt.Sprintf("%d vs. %d live tokens, Signet's CPU", liveTokens, fewLiveTokens),
			measurement: measurement{verifySeriesName(liveTokens), mainLevel},
			baseline:    measurement{verifySeriesName(fewLiveTokens), mainLevel},
			metric:      signetCPU,
			required:    1.5,
		},
	}
}

// benchRequests runs the requests section on two replicas of its own. One only checks the many live
// tokens, so that its full cache does not change the cost of the other series.
func benchRequests(ctx context.Context, s *stack, o options, progress io.Writer) (*tokenResult, error) {
	idp, err := newProvider()
	if err != nil {
		return nil, err
	}
	text := fmt.Appendf(nil, requestsClients, providerIssuer, idp.jwks(), s.env["SIGNET_CLIENT_ID"], clients.Hash(s.env["SIGNET_CLIENT_SECRET"]), providerAudience)
	if err := os.WriteFile(filepath.Join(s.dir, "requests-clients.yaml"), text, 0o600); err != nil {
		return nil, fmt.Errorf("writing the clients file: %w", err)
	}

	// The live tokens must outlast all rounds. The second edit changes both ttl and max_ttl.
	edits := []string{"clients.yaml", "requests-clients.yaml", "ttl: 5m", "ttl: 3h"}
	general, err := s.startReplica(ctx, "requests", edits...)
	if err != nil {
		return nil, err
	}
	defer general.stop()
	crowded, err := s.startReplica(ctx, "live-tokens", edits...)
	if err != nil {
		return nil, err
	}
	defer crowded.stop()

	_, _ = fmt.Fprintf(progress, "issuing %d tokens and verifying each once ...\n", o.liveTokens)
	tokens, err := s.logIn(ctx, general.public, o.liveTokens, "access_token")
	if err != nil {
		return nil, fmt.Errorf("issuing the live tokens: %w", err)
	}
	checkFew, err := primeChecks(ctx, general.public, tokens[:fewLiveTokens])
	if err != nil {
		return nil, err
	}
	checkMany, err := primeChecks(ctx, crowded.public, tokens)
	if err != nil {
		return nil, err
	}
	if err := s.clearLogs(); err != nil {
		return nil, err
	}

	credentials := s.tokenRequest()
	var users atomic.Int64
	login := func() ([]byte, error) {
		return s.signetRequest("/v1/tokens", map[string]any{"subject": fmt.Sprint("user:new-", users.Add(1)), "refresh": true}), nil
	}
	b := &tokenBench{
		tokenConfig: o.tokens,
		stack:       s,
		processes:   findProcesses(s.cmd.Process.Pid, 0),
		series: map[string]series{
			seriesCredentials:               general.series(accessTokenMarker, func() ([]byte, error) { return credentials, nil }),
			seriesLogin:                     general.series(refreshTokenMarker, login),
			seriesExchange:                  idp.exchangeSeries(s, general, "access_token", accessTokenMarker),
			seriesIDTokenLogin:              idp.exchangeSeries(s, general, "refresh_token", refreshTokenMarker),
			verifySeriesName(fewLiveTokens): general.series(emptyBodyMarker, checkFew),
			verifySeriesName(o.liveTokens):  crowded.series(emptyBodyMarker, checkMany),
		},
		roundsByMeasurement: map[measurement][]round{},
		progress:            progress,
	}
	return b.run(ctx, []group{requestGroup(o.liveTokens)}, requestTargets(o.liveTokens))
}

// primeChecks has the replica at addr verify each token once. The returned function cycles through
// the same requests, in another order, and each round continues where the last one stopped.
func primeChecks(ctx context.Context, addr string, tokens []string) (next func() ([]byte, error), err error) {
	requests := make([][]byte, len(tokens))
	for i, token := range tokens {
		requests[i] = verifyRequest(addr, token)
	}
	lists := slices.Collect(slices.Chunk(requests, batchSize))
	err = inParallel(ctx, len(lists), func(ctx context.Context, i int) error {
		_, err := loadgen.Each(ctx, addr, lists[i])
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("verifying the live tokens: %w", err)
	}

	rand.Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
	var sent atomic.Int64
	return func() ([]byte, error) { return requests[int(sent.Add(1))%len(requests)], nil }, nil
}
