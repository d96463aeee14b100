package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/integration/tools/bench/loadgen"
	"signet/testutil"
	"signet/testutil/realtest"
)

// fakeServers returns a handler that imitates Vault, Signet and the baseline server.
func fakeServers(t *testing.T) http.Handler {
	token := `{"access_token":"eyJhbGciOi","refresh_token":"` + strings.Repeat("t", len(placeholder)) + `"}`

	var scrapes atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Tokens []json.RawMessage `json:"tokens"`
			Batch  []json.RawMessage `json:"batch_input"`
		}
		if r.Header.Get("Content-Type") != "application/x-www-form-urlencoded" && r.Method == http.MethodPost {
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Errorf("%s: %v", r.URL, err)
			}
		}

		id, secret, _ := r.BasicAuth() // the secret is form-encoded (RFC 6749 section 2.3.1)

		switch {
		case r.URL.Path == "/metrics":
			n := scrapes.Add(1)
			_, _ = fmt.Fprintf(w, "\nsignet_sign_batch_size_sum %d\nsignet_sign_batch_size_count %d\n", 7*n, n)
		case r.URL.Path == "/.well-known/jwks.json":
			_, _ = io.WriteString(w, `{"keys":[]}`)
		case r.URL.Path == "/v1/sys/mounts/transit/tune" && r.Header.Get("X-Vault-Token") == "operator":
			w.WriteHeader(http.StatusNoContent)
		case strings.HasPrefix(r.URL.Path, "/v1/transit/sign/signet-") && r.Header.Get("X-Vault-Token") == "issuer":
			_, _ = io.WriteString(w, strings.Repeat(signatureMarker+`x",`, max(1, len(body.Batch))))
		case r.URL.Path == "/v1/verify" && r.Header.Get("Authorization") != "Bearer eyJhbGciOi":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/v1/verify": // 200 without a body
		case r.PostFormValue("client_assertion") != "":
			_, _ = io.WriteString(w, token)
		case id != "demo" || secret != "a%2Bsecret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/oauth2/introspect":
			_, _ = io.WriteString(w, `{"active":true}`)
		default:
			_, _ = io.WriteString(w, strings.Repeat(token, max(1, len(body.Tokens))))
		}
	})
}

func TestLongTokens(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	server := httptest.NewServer(fakeServers(t))
	defer server.Close()
	log := testutil.TempFile(t, "vault.log", "old entries")
	s := &stack{vaultToken: "issuer", env: map[string]string{
		"SIGNET_URL": server.URL, "SIGNET_OPS_URL": server.URL, "SIGNET_CLIENT_ID": "demo", "SIGNET_CLIENT_SECRET": "a+secret", "VAULT_ADDR": server.URL, "VAULT_TOKEN": "operator",
		"SIGNET_VAULT_LOG": log, "SIGNET_RECORDS": filepath.Join(filepath.Dir(log), "records"),
	}}

	// Measure this process in place of Signet.
	b := &tokenBench{
		tokenConfig:         tokenConfig{levels: []int{mainLevel}, rounds: 1, duration: 250 * time.Millisecond, quick: true},
		stack:               s,
		processes:           &processes{pids: map[string]int{loadProcess: os.Getpid(), signetProcess: os.Getpid()}},
		series:              s.allSeries(s.host("SIGNET_URL"), newPlatform()),
		roundsByMeasurement: map[measurement][]round{},
		progress:            io.Discard,
	}

	result, err := b.run(t.Context(), append(tokenGroups(b.levels), comparisonGroup(false)), targets)
	if err != nil {
		t.Fatal(err)
	}

	const wantRows = 13 + 2 + 8 // rows for the main group, the unhashed audit log and the algorithm comparison
	if len(result.Rows) != wantRows {
		t.Errorf("got %d rows, want %d", len(result.Rows), wantRows)
	}

	const minVerdicts = 4 // the other targets need metrics that may be unavailable here
	if len(result.Verdicts) < minVerdicts {
		t.Errorf("got %d verdicts, want at least %d", len(result.Verdicts), minVerdicts)
	}

	for i := range result.Rows {
		r := &result.Rows[i]
		if r.Rate.Median <= 0 {
			t.Errorf("row %d (%v): got rate %v, want it positive", i, r.Series, r.Rate.Median)
		}
		if r.P99.Median < r.P50.Median || r.P999.Median < r.P99.Median {
			t.Errorf("row %d (%v): got percentiles %v, %v, %v; want them increasing", i, r.Series, r.P50.Median, r.P99.Median, r.P999.Median)
		}
		if r.Series == seriesCredentials && r.Batch != 7 {
			t.Errorf("got %g signatures per request, want 7", r.Batch)
		}
		if r.Peak <= 0 || len(r.CPU) != 2 {
			t.Errorf("got %+v, want Signet's peak memory and the CPU time of both processes", r)
		}
	}

	if info, err := os.Stat(log); err != nil || info.Size() > 0 {
		t.Errorf("Stat = %v, %v; want an empty log", info, err)
	}

	var out bytes.Buffer
	_ = result.print(&out) // missed targets are expected here
	for _, want := range []string{seriesDirect, seriesDirectBatch, seriesTokenList, seriesIssue + ", RSA-3072", "CPU µs/op: vault", "client_credentials vs. direct calls, rate"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, out.String())
		}
	}
}

// The round uses 2 s of CPU time for 10 responses with 100 signatures each, which comes to
// 2,000 µs per signature.
func TestNewRound(t *testing.T) {
	t.Parallel()
	before := map[string]usage{signetProcess: {cpu: time.Second, peak: 9}, "exited": {}}
	after := map[string]usage{signetProcess: {cpu: 3 * time.Second, peak: 7}, "started": {cpu: 1, peak: 1}}
	got := newRound(loadgen.Result{Responses: 10, Rate: 5, P50: 1, P99: 2, P999: 3, Rejected: 30}, 100, before, after)
	want := round{
		rate: 500, p50: 1, p99: 2, p999: 3, cpu: map[string]float64{signetProcess: 2000}, peak: 7,
		rejected: 0.75, // 30 of 40 responses
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestServiceCPU(t *testing.T) {
	t.Parallel()
	signetRound := round{cpu: map[string]float64{vaultProcess: 300, redisProcess: 1, signetProcess: 199, floorProcess: 0, loadProcess: 40}}
	baselineRound := round{cpu: map[string]float64{vaultProcess: 4, redisProcess: 1, signetProcess: 2, floorProcess: 200, loadProcess: 50}}
	if got := serviceCPU(signetRound); got != 0.5 {
		t.Errorf("Signet, Vault and Redis took %g ms, want 0.5", got)
	}
	if got := serviceCPU(baselineRound); got != 0.2 {
		t.Errorf("the baseline server took %g ms, want 0.2", got)
	}
}

func TestRefreshCaller(t *testing.T) {
	t.Parallel()
	refresh := []byte("refresh_token=" + placeholder)
	first := newRefreshCaller([]byte("login"), refresh)
	second := newRefreshCaller([]byte("login"), refresh)
	if request, err := first(nil); string(request) != "login" || err != nil {
		t.Fatalf("got first request %q, %v; want login", request, err)
	}
	for _, letter := range []string{"a", "b"} {
		token := strings.Repeat(letter, len(placeholder))
		for _, caller := range []loadgen.Caller{first, second} {
			request, err := caller([]byte(`{"refresh_token":"` + token + `","expires_in":300}`))
			if want := "refresh_token=" + token; err != nil || string(request) != want {
				t.Errorf("got request %q, %v; want %q", request, err, want)
			}
		}
	}
	for _, resp := range []string{`{}`, `{"refresh_token":"short"}`, `{"refresh_token":"cut`} {
		if _, err := first([]byte(resp)); !errors.Is(err, errBadResponse) {
			t.Errorf("response %s: got %v, want %v", resp, err, errBadResponse)
		}
	}
}

func TestFixedSeriesChecksMarkerCount(t *testing.T) {
	t.Parallel()
	if _, err := newFixedSeries("", nil, "a", 2).newCaller()([]byte("a")); !errors.Is(err, errBadResponse) {
		t.Errorf("got %v, want %v", err, errBadResponse)
	}
}

// Ratios are unaffected by changes in the machine's speed between rounds.
func TestRatios(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		baseline := roundsWithRates(rapid.SliceOfN(rapid.Float64Range(1, 1000), 1, 7).Draw(t, "speeds")...)
		factor := rapid.Float64Range(0.1, 10).Draw(t, "ratio")
		scaled := slices.Clone(baseline)
		for i := range scaled {
			scaled[i].rate *= factor
		}
		got := ratios(scaled, baseline, rateOf)
		for _, ratio := range []float64{got.Min, got.Median, got.Max} {
			if ratio < factor*0.999 || ratio > factor*1.001 {
				t.Fatalf("got %v, want %v", got, factor)
			}
		}
	})
}

func roundsWithRates(rates ...float64) []round {
	var rounds []round
	for _, rate := range rates {
		rounds = append(rounds, round{rate: rate, p50: 1, p99: 1, p999: 1})
	}
	return rounds
}

func TestEvaluate(t *testing.T) {
	t.Parallel()
	signet, vault := measurement{seriesCredentials, 128}, measurement{seriesDirect, 128}
	atLeastDouble := target{name: "relative rate", measurement: signet, baseline: vault, metric: rateOf, atLeast: true, required: 2, goal: 3}
	atMost100 := target{name: "absolute rate", measurement: signet, metric: rateOf, required: 100, enforcedWhenQuick: true}
	type rates = []float64

	for name, c := range map[string]struct {
		target        target
		signet, vault rates // per round; zero means unknown
		quick         bool
		wantMissed    bool
		wantOutput    string // empty if there is no verdict
	}{
		"met":                   {target: atLeastDouble, signet: rates{20, 44, 100}, vault: rates{10, 20, 100}, wantOutput: ">= 2 met"},
		"missed":                {target: atLeastDouble, signet: rates{19}, vault: rates{10}, wantMissed: true, wantOutput: ">= 2 MISSED"},
		"missed in a quick run": {target: atLeastDouble, signet: rates{19}, vault: rates{10}, quick: true, wantOutput: "inconclusive"},
		"met in a quick run":    {target: atLeastDouble, signet: rates{20}, vault: rates{10}, quick: true, wantOutput: ">= 2 met"},
		"goal reached":          {target: atLeastDouble, signet: rates{30}, vault: rates{10}, wantOutput: ">= 3 reached"},
		"goal not reached":      {target: atLeastDouble, signet: rates{29}, vault: rates{10}, wantOutput: ">= 3 not reached"},
		"no baseline":           {target: atLeastDouble, signet: rates{29}, wantOutput: ""},
		"within the maximum":    {target: atMost100, signet: rates{90, 100, 110}, wantOutput: "<= 100 met"},
		"above the maximum":     {target: atMost100, signet: rates{101}, quick: true, wantMissed: true, wantOutput: "<= 100 MISSED"},
		"unknown value":         {target: atMost100, signet: rates{0}, wantOutput: ""},
		"some rounds unknown":   {target: atLeastDouble, signet: rates{0, 20, 20}, vault: rates{10, 0, 10}, wantOutput: ">= 2 met"},
	} {
		rounds := map[measurement][]round{signet: roundsWithRates(c.signet...), vault: roundsWithRates(c.vault...)}
		verdicts := evaluate([]target{c.target}, rounds, c.quick)
		if (len(verdicts) == 1) != (c.wantOutput != "") {
			t.Errorf("%s: unexpected verdicts %+v", name, verdicts)
		}

		var out bytes.Buffer
		err := printVerdicts(&out, verdicts)
		if !strings.Contains(out.String(), c.wantOutput) || errors.Is(err, errMissed) != c.wantMissed {
			t.Errorf("%s: want %q in the output; got error %v and output:\n%s", name, c.wantOutput, err, out.String())
		}
	}
}

func TestSeriesAreDocumentedAndTargetsAreMeasured(t *testing.T) {
	t.Parallel()
	o, err := parseOptions(nil, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	checkPlan(t, plan(o), targets)
	checkPlan(t, []group{requestGroup(o.liveTokens)}, requestTargets(o.liveTokens))
}

func checkPlan(t *testing.T, groups []group, targets []target) {
	t.Helper()
	page := string(testutil.ReadFile(t, "../../../docs/operate/sizing.md"))

	measured := map[measurement]bool{}
	for _, group := range groups {
		for _, m := range group.members {
			if measured[m] {
				t.Errorf("%v is measured twice", m)
			}

			measured[m] = true
			name, _, _ := strings.Cut(m.series, ", ") // strip any suffix, such as the algorithm
			inHelp := strings.Contains(help, "\n  "+name+"  ") || strings.Contains(help, "\n  "+m.series+"  ")
			if !inHelp && !strings.Contains(page, "`"+name+"`") {
				t.Errorf("neither the help nor docs/operate/sizing.md explains %s", m.series)
			}
		}
	}

	for i := range targets {
		tgt := &targets[i]
		needsBaseline := tgt.baseline != (measurement{})
		if !measured[tgt.measurement] || needsBaseline && !measured[tgt.baseline] {
			t.Errorf("%s at %d connections is not measured", tgt.name, tgt.measurement.connections)
		}
	}
}
