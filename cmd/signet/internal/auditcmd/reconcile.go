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

// comparisonOptions are the flags of every command that compares both logs.
type comparisonOptions struct {
	auditSources

	since, until string
	asked        logscan.Span // set from since and until, by timeSpan

	device string   // whose log is compared
	accept string   // a file of the ids of findings
	roles  []string // by which Signet logs in, besides its own

	replicas []string // nil = not known
	seen     []string // logs of APIs and gateways
}

// add leaves out --since and --until, which each command explains in its own words.
func (o *comparisonOptions) add(flags *pflag.FlagSet) {
	o.auditSources.add(flags)
	flags.StringVar(&o.device, "audit-device", audithash.DefaultDevice, "the path of the audit device whose log it is")
	flags.StringVar(&o.accept, "accept", "", "a file with the ids of findings that are in order")
	flags.StringArrayVar(&o.roles, "role", nil, "a role in Vault by which Signet logs in, besides those of signet vault init and the configuration; may be repeated")
	flags.StringArrayVar(&o.seen, "seen", nil, "a log of an API or a gateway with the tokens that it accepted, or their jti and kid; may be repeated")
	flags.StringSliceVar(&o.replicas, "replicas", nil, "the names of all replicas that ran, with commas between them: nothing is proven while records of one are missing")
}

// expandSeen replaces the patterns of --seen by files. These are read last, so a wrong name is refused here.
func (o *comparisonOptions) expandSeen() (err error) {
	o.seen, err = matching("seen", o.seen)
	if err != nil {
		return err
	}
	for _, path := range o.seen {
		_, missing := os.Stat(path)
		switch {
		case path == logscan.Stdin && o.anyStdin():
			return cli.Usagef("- is given for --seen and for another log: only one of them can be standard input")
		case path != logscan.Stdin && missing != nil:
			return cli.Usagef("--seen %s: %v", path, errors.Unwrap(missing))
		}
	}
	return nil
}

func newAuditReconcileCommand() *cobra.Command {
	var o reconcileOptions
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "reconcile --config FILE --vault-log FILE [--records FILE]",
		Short: "Compare the issuance records with Vault's audit log, signature by signature",
		Long: `Compare the issuance records of all replicas with Vault's audit log, by one rule:
every request to Vault that touches Signet's keys or rights belongs to a record, or it
is a finding. The output says which login did what, from where, when and how often.

So the command finds signatures that no replica asked for, exports, backups and other
uses of a key, keys that were loosened, tokens with Signet's rights, and policies,
roles, mounts and audit devices that differ from what signet vault init makes. If
Signet logs in by a role of your own, name it with --role.

No log of Vault shows what was signed outside it. With --seen, the command reads what
your APIs and gateways logged, and finds the tokens that no record has. It takes whole
tokens, jti=ID and kid=ID in text or JSON, columns of these names in CSV, and lists of
one jti a line. It skips tokens with another issuer's kid, or without a kid and with
another issuer's iss. A non-empty file in which no token is recognized makes the result
inconclusive.

Files may be plain or gzip, may have the newest line first, and may be as a
container runtime, syslog or a terminal kept them. Give the logs of all nodes of a
cluster, and rotated files in any order. The file name - stands for standard input,
and a pattern in quotes for all files that it matches.

Memory does not grow with the files, but with --seen by 16 bytes for each issued token.
Files that are not in the order of time are sorted in temporary files.

Signatures are compared without Vault. But some values are hashed in its log: policies,
roles and mounts that were written, and in a hashed log the hashes in canaries. Only
Vault can tell what they stand for, by calls of sys/audit-hash. The command uses your
own Vault token (VAULT_TOKEN or ~/.vault-token), at VAULT_ADDR if that is set. The
policy signet-auditor is enough. Each audit device hashes in its own way, so
--audit-device must name the device that wrote the log.

Exit code 0: everything is in order. 3: there are findings. 1: there is no finding,
but not everything could be judged, or nothing could be compared. The command then
says what is missing.

You can accept a finding that is in order: write its id into a file for --accept, one
a line, with your reason after a comma, semicolon, tab or #. CSV saved by a spreadsheet
works too. A line "# accepted by NAME" says who
accepts the ids below it. The output repeats both. --all and -o json show the ids: those
of Vault's requests, or such as import:signet-es256 for what every night would find.`,
		Example: `  signet audit reconcile --config signet.yaml --vault-log /var/log/vault/audit.log
  signet audit reconcile --config signet.yaml --records 'records/*.gz' --vault-log 'vault/audit*' --since 2026-11-01T00:00:00Z -o json
  signet audit reconcile --config signet.yaml --vault-log audit.log --role billing-signet --accept accepted.txt
  signet audit reconcile --config signet.yaml --vault-log audit.log --seen 'gateway/access.log*'`,
		RunE: func(cmd *cobra.Command, _ []string) error { return auditReconcile(cmd, &o, format) },
	}
	flags := cmd.Flags()
	o.add(flags)
	flags.StringVar(&o.since, "since", "", "judge nothing before this time: "+timeHelp)
	flags.StringVar(&o.until, "until", "", "judge nothing after this time: "+timeHelp)
	flags.DurationVar(&o.margin, "margin", 10*time.Second, "how far clocks may differ, and a request come after its record")
	flags.StringVar(&o.tempDir, "temp-dir", "", "where files are sorted that are not in the order of time (default: the system's directory for temporary files); with it, pipes are copied there")
	flags.BoolVar(&o.all, "all", false, "show every row, and every finding with its ids")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "vault-log")
	return cmd
}

func auditReconcile(cmd *cobra.Command, o *reconcileOptions, format cli.Format) (err error) {
	if o.margin <= 0 {
		return cli.Usagef("--margin %s: use a time such as 10s", o.margin)
	}
	o.asked, err = timeSpan(o.since, o.until)
	if err != nil {
		return err
	}
	if err := o.expand(); err != nil {
		return err
	}
	if o.bothStdin() {
		return cli.Usagef("- is given for the records and for Vault's log: only one of them can be standard input")
	}
	cfg, err := config.Load(o.configPath)
	if err != nil {
		return err
	}
	if err := o.needRecords(cfg.Audit); err != nil {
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
	limit := 100 // of rows in the timeline
	if o.all {
		limit = math.MaxInt
	}
	if err := format.Show(cmd, result, func(t cli.Table) { writeComparison(t, result, limit, o.all) }); err != nil {
		return err
	}
	return verdictError(result.Summary.Verdict)
}

// reconcileConfig expects the policies, roles and keys that `signet vault init` makes for cfg. Others are findings.
func (o *comparisonOptions) reconcileConfig(cmd *cobra.Command, cfg *config.Config) (*reconcile.Config, error) {
	isEmpty := cmd.Flags().Changed("replicas") && len(o.replicas) == 0
	if isEmpty || slices.Contains(o.replicas, "") {
		return nil, cli.Usagef("--replicas has an empty name: write all names with commas between them, such as app1,app2")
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
	hasToken := !errors.Is(err, cli.ErrNoOperatorToken)
	if hasToken && err != nil {
		return nil, err
	}
	roles := vaultinit.Roles(expected)
	c := &reconcile.Config{
		Log:        logscan.Source{Paths: o.vaultLogs, Stdin: cmd.InOrStdin()},
		Records:    logscan.Source{Paths: o.records, Stdin: cmd.InOrStdin()},
		Seen:       logscan.Source{Paths: o.seen, Stdin: cmd.InOrStdin()},
		Since:      o.asked.From,
		Until:      o.asked.To,
		Issuer:     cfg.Issuer,
		MaxTTL:     cfg.LongestTTL(),
		Interest:   vaultlog.Interest{Mount: cfg.Vault.TransitMount, Namespace: cfg.Vault.Namespace, Name: cfg.Name},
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
	if hasToken { // a log that is not hashed can be read without Vault
		c.Vault = conn
		c.Hasher = &audithash.Hasher{Vault: conn, Device: o.device}
	}
	return c, nil
}

// readAccepted reads the file of --accept. An empty path accepts nothing.
func readAccepted(path string) (accepted map[string]reconcile.Acceptance, file *logmerge.File, err error) {
	if path == "" {
		return nil, nil, nil
	}
	text, err := readFlagFile("accept", path, maxAcceptSize)
	if err != nil {
		return nil, nil, fmt.Errorf("reading what is accepted: %w", err)
	}
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, nil, fmt.Errorf("reading what is accepted: %s is UTF-16, as PowerShell writes files: save it as UTF-8", path)
	}
	hash := sha256.Sum256(text)
	return reconcile.ParseAccepted(string(text)), &logmerge.File{File: path, SHA256: hex.EncodeToString(hash[:])}, nil
}

// configFile returns the configuration's file, by which others can tell whether they have the same one; nil = there is
// none.
func configFile(cfg *config.Config) *logmerge.File {
	if cfg.Path() == "" {
		return nil
	}
	return &logmerge.File{File: cfg.Path(), SHA256: cfg.SHA256()}
}

// reconcileProgress returns a function that prints how far a stage is, and how fast it runs. Stages may run at the same
// time.
func reconcileProgress(out io.Writer) func(reconcile.Stage, int64, int64) {
	status := cli.Progress{Out: out}
	type start struct {
		at   time.Time
		done int64 // before the stage was first reported
	}
	starts := map[reconcile.Stage]start{}
	return func(stage reconcile.Stage, done, total int64) {
		began, known := starts[stage]
		if !known {
			began = start{at: time.Now(), done: done}
			starts[stage] = began
		}
		seconds := max(time.Since(began.at).Seconds(), 1e-3) // never 0, because it is a divisor
		rate := float64(done-began.done) / seconds
		speed := "" // the first report of a stage has none
		switch {
		case rate == 0:
		case stage == reconcile.Hashing:
			speed = fmt.Sprintf(" (%.0f a second)", rate)
		default:
			speed = fmt.Sprintf(" (%.0f MB a second)", rate/(1<<20))
		}
		switch {
		case stage == reconcile.Hashing:
			status.Printf("%s: %d%s", stage, done, speed)
		case total > 0:
			status.Printf("%s: %d %% of %d MB%s", stage, done*100/total, total>>20, speed)
		default:
			status.Printf("%s: %d MB%s", stage, done>>20, speed)
		}
	}
}

// During the comparison the garbage collector runs more often than usual: most of the memory stays in use until the end,
// and with Go's default, garbage could take as much memory again.
func runComparison(cmd *cobra.Command, c *reconcile.Config) (*reconcile.Result, error) {
	before := debug.SetGCPercent(50) // Go's default is 100
	defer debug.SetGCPercent(before)
	result, err := reconcile.Run(cmd.Context(), *c)
	if err != nil {
		return nil, err
	}
	if len(c.Accepted) > 0 && result.Summary.Accepted == 0 && result.Summary.Total() > 0 {
		cmd.PrintErrln("note: --accept: no line of the file is the id of a finding")
	}
	return result, nil
}

// verdictError returns the error with which a command ends after a comparison. The function run in main.go makes exit
// code 3 of ErrFound, and 1 of any other.
func verdictError(verdict reconcile.Verdict) error {
	switch verdict {
	case reconcile.Found:
		return cli.ErrFound
	case reconcile.Inconclusive:
		return errNotProven
	case reconcile.Clean:
	}
	return nil
}

var errNotProven = errors.New("not proven: not everything in Vault's log could be judged")
