// Command bench compares Signet's performance with that of direct calls to Vault and of a
// bare Go server, all measured in the same run. The load generator shares the machine with
// the servers, so absolute rates mean little and most performance targets are ratios. Run
// the benchmark with `make bench`, which also builds the programs that it needs.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"signet/integration/tools/bench/floor"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if len(os.Args) == 2 && os.Args[1] == floor.Subcommand {
		// The benchmark re-executes itself to run the baseline server.
		err = floor.Run(ctx, os.Stdin, os.Stdout)
	} else {
		err = run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	}
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "bench:", err)
	if errors.Is(err, errMissed) {
		os.Exit(3) // skipping the deferred stop is harmless
	}
	os.Exit(1)
}

var errMissed = errors.New("a performance target was missed")

type options struct {
	only       string // a single section to run, or empty for all
	tokens     tokenConfig
	liveTokens int // in the requests section
	sessions   int
	auditMB    int
	sample     time.Duration // of the logs in the month section
	jsonPath   string        // optional output file
}

// includes reports whether to run a section. The logouts are also part of the tokens section,
// which is all that `make bench-quick` runs.
func (o *options) includes(section string) bool {
	return o.only == "" || o.only == section || (o.only == "tokens" && section == "logouts")
}

const help = `Usage: bench [flags]

Examples: make bench ARGS='-only tokens -json bench.json'
          make bench ARGS='-only tokens -connections 1,32,128 -rounds 15'
          make bench ARGS='-only logouts'
          make bench ARGS='-only requests'
          make bench ARGS='-only algorithms'
          make bench ARGS='-only mtls'
          make bench ARGS='-only sessions -sessions 1000000'
          make bench ARGS='-only audit -audit-mb 100'
          make bench ARGS='-only month -sample 3h'

The output compares Signet with several baselines. Its rows include:

  direct transit/sign       one signature per request to Vault, bypassing Signet
  direct, batches of 128    128 signatures per request to Vault, bypassing Signet
  floor: signs in process   a token from a bare Go server with an in-memory key
  JWK set                   GET /.well-known/jwks.json
  static handler            the JWKS, served by a bare Go server
  list of 1,000             POST /v1/tokens for 1,000 users
  login                     POST /v1/tokens, which starts a new user's session
  exchange of an ID token   a new user's RS256 ID token for an access token
  login with an ID token    the same exchange, which also starts a session
  ..., 1000 tokens          checks that many sessions' tokens in turn
  ..., workload token       client authenticates with a workload token
  ..., private_key_jwt      client authenticates with its own key
  ..., TLS                  client authenticates with a secret over TLS
  ..., mutual TLS           client authenticates with a certificate
  ..., clear log            with an unhashed Vault audit log
  ..., ES384                with the named key type instead of ES256
  ..., simulated            through a proxy that simulates a 16-core Vault at 1/25
                            speed, so only the ratios are meaningful

The batch column shows the mean number of signatures in each request that Signet sends
to Vault.

The exit code is 3 if a performance target was missed.`

func defaultOptions(quick bool) (o options, connections string) {
	if quick {
		o = options{liveTokens: 10_000, sessions: 10_000, auditMB: 100, sample: 6 * time.Minute, tokens: tokenConfig{rounds: 2, duration: time.Second}}
		return o, "1,128,512"
	}
	o = options{liveTokens: 200_000, sessions: 200_000, auditMB: 1024, sample: time.Hour, tokens: tokenConfig{rounds: 5, duration: 1700 * time.Millisecond}}
	return o, "1,8,32,128,512"
}

// newFlags returns a flag set whose defaults are the current values of o and connections.
func newFlags(o *options, connections *string, progress io.Writer) *flag.FlagSet {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(progress)
	flags.Usage = func() {
		_, _ = fmt.Fprintln(progress, help)
		flags.PrintDefaults()
	}
	flags.StringVar(&o.only, "only", "", "run one section: tokens (with logouts), logouts, requests (logins, exchanges and checks), algorithms, mtls, simulated (a 16-core Vault), audit (batched logs, against jq), month (a shared Vault's logs) or sessions (Redis)")
	flags.BoolVar(&o.tokens.quick, "quick", false, "run fewer, shorter rounds and do not enforce most targets (use -quick -h to see the resulting defaults)")
	flags.StringVar(connections, "connections", *connections, "comma-separated connection counts for the tokens section; targets are defined for 1, 32, 128 and 512")
	flags.IntVar(&o.tokens.rounds, "rounds", o.tokens.rounds, "number of interleaved rounds per measurement; the median is reported")
	flags.DurationVar(&o.tokens.duration, "duration", o.tokens.duration, "duration of each round (doubled for slow requests); a warm-up adds another 20%")
	flags.IntVar(&o.liveTokens, "live-tokens", o.liveTokens, "number of live tokens that the requests section verifies in turn")
	flags.IntVar(&o.sessions, "sessions", o.sessions, "number of sessions to store in the sessions section; storing 1,000,000 takes several minutes and 1 GB of memory")
	flags.IntVar(&o.auditMB, "audit-mb", o.auditMB, "size in MB of the log that the audit section writes to $TMPDIR (issuance records take about 1.2 times that size in addition); with a small log, startup time dominates the results")
	flags.DurationVar(&o.sample, "sample", o.sample, "time covered by the logs that the month section writes to $TMPDIR and extrapolates from")
	flags.StringVar(&o.jsonPath, "json", "", "write all results to this JSON file")
	return flags
}

func parseOptions(args []string, progress io.Writer) (options, error) {
	// Parse twice, because -quick changes the defaults of other flags.
	var firstPass options
	_ = newFlags(&firstPass, new(string), io.Discard).Parse(args)
	o, connections := defaultOptions(firstPass.tokens.quick)
	flags := newFlags(&o, &connections, progress)
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	for field := range strings.SplitSeq(connections, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(field))
		if err != nil || n < 1 || n > 2000 {
			return o, fmt.Errorf("-connections %q: want comma-separated numbers from 1 to 2000", connections)
		}
		o.tokens.levels = append(o.tokens.levels, n)
	}
	slices.Sort(o.tokens.levels)
	o.tokens.levels = slices.Compact(o.tokens.levels)
	// The benchmark revokes a sample of the sessions one by one. Require at least twice
	// that many sessions, so that the timings always reflect a populated Redis.
	const minSessions = 2 * sampledSessions
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case !slices.Contains([]string{"", "tokens", "logouts", "requests", "algorithms", "mtls", "simulated", "audit", "month", "sessions"}, o.only):
		return o, errors.New("-only must be tokens, logouts, requests, algorithms, mtls, simulated, audit, month or sessions")
	case o.tokens.rounds < 1 || o.tokens.duration < 100*time.Millisecond:
		return o, errors.New("-rounds must be at least 1 and -duration at least 100ms")
	case o.liveTokens <= fewLiveTokens:
		return o, fmt.Errorf("-live-tokens must be more than %d", fewLiveTokens)
	case o.sample < time.Minute:
		return o, errors.New("-sample must be at least 1m")
	case o.auditMB < 1 || o.sessions < minSessions:
		return o, fmt.Errorf("-audit-mb must be at least 1 and -sessions at least %d", minSessions)
	}
	return o, nil
}

// checkWritable returns an error if path cannot be opened for writing. It creates a missing
// file but does not truncate an existing one.
func checkWritable(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return file.Close()
}

// results holds the results of each section that was run.
type results struct {
	Tokens   *tokenResult  `json:"tokens,omitempty"`
	Logouts  *logoutResult `json:"logouts,omitempty"`
	Requests *tokenResult  `json:"requests,omitempty"`
	Sessions []sessionStat `json:"sessions,omitempty"`
	Audit    *auditResult  `json:"audit,omitempty"`
	Month    *monthResult  `json:"month,omitempty"`
}

// run runs the selected sections and prints their results. It returns errMissed if a target
// was missed.
func run(ctx context.Context, args []string, out, progress io.Writer) error {
	o, err := parseOptions(args, progress)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if o.jsonPath != "" {
		// Fail now rather than at the end of a long run.
		if err := checkWritable(o.jsonPath); err != nil {
			return err
		}
	}
	var r results
	// Run the auditor's sections first, while this process still uses little memory. See
	// auditRun.measure for why that matters.
	if o.includes("audit") {
		if r.Audit, err = benchAudit(ctx, o.auditMB, progress); err != nil {
			return err
		}
	}
	if o.includes("month") {
		if r.Month, err = benchMonth(ctx, o.sample, progress); err != nil {
			return err
		}
	}
	if o.only != "audit" && o.only != "month" {
		if err := r.measureOnStack(ctx, o, progress); err != nil {
			return err
		}
	}
	// Write the file even if a target was missed.
	missedTargets := r.print(out)
	if o.jsonPath != "" {
		if err := r.writeJSON(o.jsonPath); err != nil {
			return err
		}
	}
	return missedTargets
}

func (r *results) writeJSON(path string) error {
	raw, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return fmt.Errorf("encoding the results: %w", err)
	}
	if err := os.WriteFile(path, append(raw, '\n'), 0o644); err != nil {
		return fmt.Errorf("writing the results: %w", err)
	}
	return nil
}

func (r *results) measureOnStack(ctx context.Context, o options, progress io.Writer) error {
	stack, err := startStack(ctx, progress)
	if err != nil {
		return err
	}
	defer stack.stop()
	if len(plan(o)) > 0 {
		if r.Tokens, err = benchTokens(ctx, stack, o, progress); err != nil {
			return err
		}
	}
	if o.includes("logouts") {
		if r.Logouts, err = benchLogouts(ctx, stack, o.tokens, progress); err != nil {
			return err
		}
	}
	if o.includes("sessions") {
		if r.Sessions, err = benchSessions(ctx, stack.host("REDIS_URL"), o.sessions, progress); err != nil {
			return err
		}
	}
	// This section comes last, because its sessions and long token lifetimes stay in Redis.
	if o.includes("requests") {
		if r.Requests, err = benchRequests(ctx, stack, o, progress); err != nil {
			return err
		}
	}
	return nil
}

func (r *results) print(out io.Writer) error {
	var missed []error
	if r.Tokens != nil {
		missed = append(missed, r.Tokens.print(out))
	}
	if r.Logouts != nil {
		missed = append(missed, r.Logouts.print(out))
	}
	if r.Requests != nil {
		if r.Tokens != nil {
			_, _ = fmt.Fprintln(out)
		}
		missed = append(missed, r.Requests.print(out))
	}
	if r.Audit != nil {
		missed = append(missed, r.Audit.print(out))
	}
	if r.Month != nil {
		missed = append(missed, r.Month.print(out))
	}
	if r.Sessions != nil {
		missed = append(missed, printSessionStats(out, r.Sessions))
	}
	return errors.Join(missed...)
}

func newTable(out io.Writer, flags uint) *tabwriter.Writer {
	return tabwriter.NewWriter(out, 0, 0, 2, ' ', flags)
}

func missedMark(missed bool) string {
	if missed {
		return " MISSED"
	}
	return ""
}
