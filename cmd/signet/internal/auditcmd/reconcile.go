package auditcmd

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/admin/auditor/audithash"
	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/vaultlog"
	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/server/connect"
)

type reconcileOptions struct {
	comparisonOptions

	margin  time.Duration
	tempDir string
	all     bool
}

// comparisonOptions holds the flags shared by the commands that reconcile the logs.
type comparisonOptions struct {
	auditSources

	since, until string
	span         logscan.Span // parsed from since and until

	device string   // audit device that wrote the log
	accept string   // file of accepted finding IDs
	roles  []string // additional Vault roles that Signet uses

	replicas []string // nil if unknown
	seen     []string // API and gateway logs
}

// addFlags omits --since and --until, whose help differs between commands.
func (o *comparisonOptions) addFlags(flags *pflag.FlagSet) {
	o.auditSources.addFlags(flags)
	flags.StringVar(&o.device, "audit-device", audithash.DefaultDevice, "path of the audit device that wrote the log")
	flags.StringVar(&o.accept, "accept", "", "file listing the IDs of approved findings")
	flags.StringArrayVar(&o.roles, "role", nil, "additional Vault role that Signet uses, besides those from \"signet vault init\" and the configuration (repeatable)")
	flags.StringArrayVar(&o.seen, "seen", nil, "API or gateway log that contains accepted tokens, or their jti and kid (repeatable)")
	flags.StringSliceVar(&o.replicas, "replicas", nil, "comma-separated names of all replicas that ran; the result is inconclusive if any has no records")
}

// expandSeen expands the patterns in --seen and checks that the files exist. Those files are read
// last, so a missing one would otherwise be reported only at the end of the run.
func (o *comparisonOptions) expandSeen() (err error) {
	o.seen, err = expandGlobs("seen", o.seen)
	if err != nil {
		return err
	}
	for _, path := range o.seen {
		_, statErr := os.Stat(path)
		switch {
		case path == logscan.Stdin && o.anyStdin():
			return cli.Usagef("--seen and another log are both -, but only one of them can be stdin")
		case path != logscan.Stdin && statErr != nil:
			return cli.Usagef("--seen %s: %v", path, errors.Unwrap(statErr))
		}
	}
	return nil
}

func newReconcileCommand() *cobra.Command {
	var o reconcileOptions
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "reconcile --config FILE --vault-log FILE [--records FILE]",
		Short: "Reconcile the issuance records with Vault's audit log",
		Long: `Reconcile the issuance records of all replicas with Vault's audit log. Every Vault
request that involves Signet's keys or permissions must match a record; any other request
is a finding. The output shows who did what, from where, when and how often.

Findings include signatures that no replica requested; exports, backups and other uses of
a key; weakened key settings; Vault tokens with Signet's permissions; and policies, roles,
mounts and audit devices that differ from what "signet vault init" creates. If Signet uses
a custom Vault role, pass it with --role.

Vault's log cannot show tokens that were signed outside Vault. To find those, pass your
API and gateway logs with --seen, which reports tokens that have no issuance record. It
recognizes whole tokens, jti=ID and kid=ID in text or JSON, CSV columns with those names,
and lists with one jti per line. It skips tokens that have another issuer's kid, or no kid
and another issuer's iss. A non-empty file with no recognizable token makes the result
inconclusive.

Files can be plain or gzipped, oldest or newest first, and may include the framing added
by a container runtime, syslog or a terminal. Pass the logs of all Vault nodes, including
rotated files, in any order. Use - for stdin, or a quoted glob pattern for several files.

Memory use does not grow with the files, except for 16 bytes per issued token with --seen.
Files that are out of time order are sorted in temporary files.

Comparing signatures does not require Vault. However, Vault hashes the contents of policy,
role and mount writes, and a hashed log also hides the canary digests. To check these, the
command calls sys/audit-hash with your own Vault token (VAULT_TOKEN or ~/.vault-token), at
VAULT_ADDR if that is set. The signet-auditor policy is enough. Each audit device has its
own salt, so --audit-device must name the device that wrote the log.

To approve an expected finding, add its ID to the --accept file, one per line, with a
reason after a comma, semicolon, tab or #. CSV saved by a spreadsheet works too. A line
"# accepted by NAME" records who approved the IDs below it, and the output shows both the
reason and the name. Use --all or -o json to see the IDs. They are Vault request IDs, or
stable IDs such as import:signet-es256 for findings that recur on every run.

Exit codes: 0 no findings, 3 findings, 1 inconclusive or nothing could be compared. With
code 1, the output explains what is missing.`,
		Example: `  signet audit reconcile --config signet.yaml --vault-log /var/log/vault/audit.log
  signet audit reconcile --config signet.yaml --records 'records/*.gz' --vault-log 'vault/audit*' --since 2026-11-01T00:00:00Z -o json
  signet audit reconcile --config signet.yaml --vault-log audit.log --role billing-signet --accept accepted.txt
  signet audit reconcile --config signet.yaml --vault-log audit.log --seen 'gateway/access.log*'`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runReconcile(cmd, &o, format) },
	}
	flags := cmd.Flags()
	o.addFlags(flags)
	flags.StringVar(&o.since, "since", "", "ignore activity before this time: "+timeHelp)
	flags.StringVar(&o.until, "until", "", "ignore activity after this time: "+timeHelp)
	flags.DurationVar(&o.margin, "margin", 10*time.Second, "tolerance for clock skew and for the delay between a record and its request")
	flags.StringVar(&o.tempDir, "temp-dir", "", "directory for sorting out-of-order files; if set, pipes are also copied there (default: the system's temporary directory)")
	flags.BoolVar(&o.all, "all", false, "show every row, and every finding with its IDs")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "vault-log")
	return cmd
}

func runReconcile(cmd *cobra.Command, o *reconcileOptions, format cli.Format) (err error) {
	if o.margin <= 0 {
		return cli.Usagef("--margin %s: use a positive duration, such as 10s", o.margin)
	}
	o.span, err = timeSpan(o.since, o.until)
	if err != nil {
		return err
	}
	if err := o.expand(); err != nil {
		return err
	}
	if o.bothStdin() {
		return cli.Usagef("--records and --vault-log are both -, but only one of them can be stdin")
	}
	cfg, err := config.Load(o.configPath)
	if err != nil {
		return err
	}
	if err := o.requireRecords(cfg.Audit); err != nil {
		return err
	}
	c, err := o.reconcileConfig(cmd, cfg)
	if err != nil {
		return err
	}
	c.Margin = o.margin
	c.TempDir = o.tempDir
	result, err := runComparison(cmd, c)
	if err != nil {
		return err
	}
	limit := 100 // timeline rows
	if o.all {
		limit = math.MaxInt
	}
	if err := format.Show(cmd, result, func(t cli.Table) { writeComparison(t, result, limit, o.all) }); err != nil {
		return err
	}
	return verdictError(result.Summary.Verdict)
}

// reconcileConfig returns a reconciliation config that expects the policies, roles and keys
// that `signet vault init` creates for cfg.
func (o *comparisonOptions) reconcileConfig(cmd *cobra.Command, cfg *config.Config) (*reconcile.Config, error) {
	empty := cmd.Flags().Changed("replicas") && len(o.replicas) == 0
	if empty || slices.Contains(o.replicas, "") {
		return nil, cli.Usagef("--replicas has an empty name: use a comma-separated list, such as app1,app2")
	}
	if err := o.expandSeen(); err != nil {
		return nil, err
	}
	accepted, acceptedFile, err := readAccepted(o.accept)
	if err != nil {
		return nil, err
	}
	expected := connect.VaultInitConfig(cfg, vaultinit.Config{})
	policies, err := vaultinit.KnownPolicies(expected)
	if err != nil {
		return nil, err
	}
	conn, err := cli.AsOperator(cmd, cfg).Open(hashTimeout)
	haveToken := !errors.Is(err, cli.ErrNoOperatorToken)
	if haveToken && err != nil {
		return nil, err
	}
	roles := vaultinit.Roles(expected)
	c := &reconcile.Config{
		Log:        logscan.Source{Paths: o.vaultLogs, Stdin: cmd.InOrStdin()},
		Records:    logscan.Source{Paths: o.records, Stdin: cmd.InOrStdin()},
		Seen:       logscan.Source{Paths: o.seen, Stdin: cmd.InOrStdin()},
		Since:      o.span.From,
		Until:      o.span.To,
		Issuer:     cfg.Issuer,
		MaxTTL:     cfg.LongestTTL(),
		Filter:     vaultlog.Filter{Mount: cfg.Vault.TransitMount, Namespace: cfg.Vault.Namespace, Name: cfg.Name},
		Keys:       reconcile.KeysOf(cfg.Rings, cfg.Refresh.MACKey, cfg.JWTs),
		Policies:   policies,
		Roles:      roles,
		OtherRoles: vaultinit.OtherRoles(expected),
		OwnRoles:   reconcile.OwnRolesOf(cfg, roles, o.roles),
		Replicas:   o.replicas,
		Accepted:   accepted,
		Rules:      logmerge.Rules{Signet: cli.Version(cmd), Config: configFile(cfg), Accepted: acceptedFile},
		Progress:   reconcileProgress(cmd.ErrOrStderr()),
	}
	if haveToken { // an unhashed log needs no Vault
		c.Vault = conn
		c.Hasher = &audithash.Hasher{Vault: conn, Device: o.device}
	}
	return c, nil
}

// readAccepted reads the --accept file. An empty path accepts nothing.
func readAccepted(path string) (accepted map[string]reconcile.Acceptance, file *logmerge.File, err error) {
	if path == "" {
		return nil, nil, nil
	}
	text, err := readFlagFile("accept", path, maxAcceptSize)
	if err != nil {
		return nil, nil, fmt.Errorf("reading accepted findings: %w", err)
	}
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, nil, fmt.Errorf("reading accepted findings: %s is UTF-16, which PowerShell writes by default: save it as UTF-8", path)
	}
	hash := sha256.Sum256(text)
	return reconcile.ParseAccepted(string(text)), &logmerge.File{File: path, SHA256: hex.EncodeToString(hash[:])}, nil
}

// configFile returns the configuration file's path and hash, so that readers of the result can
// compare the file with their own copy. It returns nil if there is no file.
func configFile(cfg *config.Config) *logmerge.File {
	if cfg.Path() == "" {
		return nil
	}
	return &logmerge.File{File: cfg.Path(), SHA256: cfg.SHA256()}
}

// reconcileProgress returns a callback that prints each stage's progress and rate. Stages
// may overlap.
func reconcileProgress(out io.Writer) func(reconcile.Stage, int64, int64) {
	progress := cli.Progress{Out: out}
	type start struct {
		at   time.Time
		done int64 // progress at the first report
	}
	starts := map[reconcile.Stage]start{}
	return func(stage reconcile.Stage, done, total int64) {
		first, ok := starts[stage]
		if !ok {
			first = start{at: time.Now(), done: done}
			starts[stage] = first
		}
		seconds := max(time.Since(first.at).Seconds(), 1e-3) // avoid dividing by zero
		rate := float64(done-first.done) / seconds
		speed := "" // unknown at the first report
		switch {
		case rate == 0:
		case stage == reconcile.Hashing:
			speed = fmt.Sprintf(" (%.0f/s)", rate)
		default:
			speed = fmt.Sprintf(" (%.0f MB/s)", rate/(1<<20))
		}
		switch {
		case stage == reconcile.Hashing:
			progress.Printf("%s: %d%s", stage, done, speed)
		case total > 0:
			progress.Printf("%s: %d%% of %d MB%s", stage, done*100/total, total>>20, speed)
		default:
			progress.Printf("%s: %d MB%s", stage, done>>20, speed)
		}
	}
}

// runComparison reconciles the logs with more frequent garbage collection. Most of the heap
// stays live until the end, so the default GOGC could double memory use.
func runComparison(cmd *cobra.Command, c *reconcile.Config) (*reconcile.Result, error) {
	oldPercent := debug.SetGCPercent(50) // the default is 100
	defer debug.SetGCPercent(oldPercent)
	result, err := reconcile.Run(cmd.Context(), *c)
	if err != nil {
		return nil, err
	}
	if len(c.Accepted) > 0 && result.Summary.Accepted == 0 && result.Summary.Total() > 0 {
		cmd.PrintErrln("note: no line in the --accept file matches a finding ID")
	}
	return result, nil
}

// verdictError maps a verdict to the error that yields its exit code.
func verdictError(verdict reconcile.Verdict) error {
	switch verdict {
	case reconcile.Found:
		return cli.ErrFound
	case reconcile.Inconclusive:
		return errInconclusive
	case reconcile.Clean:
	}
	return nil
}

var errInconclusive = errors.New("inconclusive: not everything in Vault's log could be evaluated")
