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
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/server/connect"
	"signet/vaultkeys/vaultspec"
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
	span         logscan.Span // parsed from --since and --until

	device string   // audit device that wrote the log
	accept string   // file that lists the IDs of accepted findings
	roles  []string // additional Vault roles that Signet uses

	replicas []string // names from --replicas, or nil if not given
	seenLogs []string // API and gateway logs from --seen
}

// addFlags adds the shared flags, except for --since and --until, whose help text differs
// between commands.
func (o *comparisonOptions) addFlags(flags *pflag.FlagSet) {
	o.auditSources.addFlags(flags)
	flags.StringVar(&o.device, "audit-device", audithash.DefaultDevice, "path of the audit device that wrote the log, as shown by \"vault audit list\"")
	flags.StringVar(&o.accept, "accept", "", "file that lists the IDs of approved findings")
	flags.StringArrayVar(&o.roles, "role", nil, "custom Vault role that Signet uses; not needed for roles that are in the configuration or were created by \"signet vault init\" (repeatable)")
	flags.StringArrayVar(&o.seenLogs, "seen", nil, "log of the tokens that an API or gateway accepted, or of their jti and kid values (repeatable)")
	flags.StringSliceVar(&o.replicas, "replicas", nil, "comma-separated names of all replicas that ran; the result is inconclusive if any of them has no records")
}

// expandSeenLogs expands the glob patterns in --seen and checks that the files exist. These
// files are read last, so without this check a missing file would not be reported until the
// end of the run.
func (o *comparisonOptions) expandSeenLogs() (err error) {
	o.seenLogs, err = expandGlobs("seen", o.seenLogs)
	if err != nil {
		return err
	}
	for _, path := range o.seenLogs {
		_, statErr := os.Stat(path)
		switch {
		case path == logscan.Stdin && o.anyStdin():
			return cli.Usagef("--seen and another log flag are both set to -, but only one of them can read from stdin")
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
		Use:   "reconcile --vault-log FILE [--records FILE]",
		Short: "Reconcile the issuance records with Vault's audit log",
		Long: `Reconcile the issuance records of all replicas with Vault's audit log. Every Vault
request that involves Signet's keys or permissions must match a record. A request that
does not match is reported as a finding, along with who made it, from which address, when
and how often.

Findings include:

  - signatures that no replica requested
  - exports, backups and other uses of a key
  - changes that weaken a key's settings
  - Vault tokens that were given Signet's permissions
  - policies, roles, mounts and audit devices that differ from those that
    "signet vault init" creates (if Signet uses a custom Vault role, pass it with --role)

Tokens that were signed outside Vault do not appear in Vault's log. To find them, pass
your API and gateway logs with --seen. The command then reports any token in those logs
that has no issuance record. It recognizes:

  - complete tokens
  - jti and kid fields in text (jti=ID) or JSON
  - CSV columns named jti and kid
  - files with one jti per line

A token is skipped if its kid belongs to another issuer, or if it has no kid and its iss
claim names another issuer. If a file is not empty but contains no recognizable token,
the result is inconclusive.

Files can be plain or gzipped, and their entries can be ordered oldest first or newest
first. Lines may include the framing added by a container runtime, syslog or a terminal.
Pass the logs of all Vault nodes, including rotated files, in any order. Use - to read
from stdin, or a quoted glob pattern to read several files.

Memory use does not depend on the size of the files, except that --seen needs 16 bytes per
issued token. Files that are not in chronological order are sorted using temporary files.

Matching signatures to records does not require access to Vault. However, the data written
to policies, roles and mounts appears in Vault's log only as HMACs. The hash in a canary
might also be logged as an HMAC. (A canary is a replica's test signature. It carries the
hash of the preceding issuance record, so that altered records can be detected.)

To check these HMACs, the command calls sys/audit-hash with your own Vault token
(VAULT_TOKEN or ~/.vault-token), which needs only the signet-auditor policy. If VAULT_ADDR
is set, it overrides the configured address. Each audit device has its own salt, so
--audit-device must name the device that wrote the log.

To approve an expected finding, add its ID to the --accept file. Put each ID on its own
line, followed by a comma, semicolon, tab or # and then the reason. A CSV file saved from
a spreadsheet also works. A line of the form "# accepted by NAME" records who approved the
IDs below it, and the output shows both the reason and the name. Use --all or -o json to
see the IDs. An ID is usually a Vault request ID, but a finding that recurs on every run
has a stable ID, such as import:signet-es256.

The exit code is 0 if there are no findings and 3 if there are findings. It is 1 if the
result is inconclusive or nothing could be compared, in which case the output explains
what is missing.`,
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
	flags.DurationVar(&o.margin, "margin", 10*time.Second, "tolerance for clock skew and for the delay between an issuance record and its Vault request")
	flags.StringVar(&o.tempDir, "temp-dir", "", "directory for sorting out-of-order files; if set, piped input is also copied there (default: the system's temporary directory)")
	flags.BoolVar(&o.all, "all", false, "show all timeline rows and list every finding with its IDs")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "vault-log")
	return cmd
}

func runReconcile(cmd *cobra.Command, o *reconcileOptions, format cli.Format) (err error) {
	if o.margin <= 0 {
		return cli.Usagef("--margin %s: use a positive duration, such as 10s", o.margin)
	}
	o.span, err = parseTimeSpan(o.since, o.until)
	if err != nil {
		return err
	}
	if err := o.expand(); err != nil {
		return err
	}
	if o.bothStdin() {
		return cli.Usagef("--records and --vault-log are both set to -, but only one of them can read from stdin")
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
	limit := 100 // maximum number of timeline rows
	if o.all {
		limit = math.MaxInt
	}
	if err := format.Show(cmd, result, func(t cli.Table) { writeComparison(t, result, limit, o.all) }); err != nil {
		return err
	}
	return verdictError(result.Summary.Verdict)
}

// reconcileConfig returns a reconciliation config that expects Vault to have the policies,
// roles and keys that `signet vault init` creates for cfg.
func (o *comparisonOptions) reconcileConfig(cmd *cobra.Command, cfg *config.Config) (*reconcile.Config, error) {
	empty := cmd.Flags().Changed("replicas") && len(o.replicas) == 0
	if empty || slices.Contains(o.replicas, "") {
		return nil, cli.Usagef("--replicas contains an empty name: use a comma-separated list, such as app1,app2")
	}
	if err := o.expandSeenLogs(); err != nil {
		return nil, err
	}
	accepted, acceptedFile, err := readAccepted(o.accept)
	if err != nil {
		return nil, err
	}
	spec := connect.VaultSpec(cfg)
	conn, err := cli.AsOperator(cmd, cfg).Open(hashTimeout)
	haveToken := !errors.Is(err, cli.ErrNoOperatorToken)
	if haveToken && err != nil {
		return nil, err
	}
	roles := vaultspec.Roles(spec)
	c := &reconcile.Config{
		Log:        logscan.Source{Paths: o.vaultLogs, Stdin: cmd.InOrStdin()},
		Records:    logscan.Source{Paths: o.records, Stdin: cmd.InOrStdin()},
		Seen:       logscan.Source{Paths: o.seenLogs, Stdin: cmd.InOrStdin()},
		Since:      o.span.From,
		Until:      o.span.To,
		Issuer:     cfg.Issuer,
		MaxTTL:     cfg.LongestTTL(),
		Filter:     vaultlog.Filter{Mount: cfg.Vault.TransitMount, Namespace: cfg.Vault.Namespace, Name: cfg.Name},
		Keys:       reconcile.KeysOf(cfg.Rings, cfg.Refresh.MACKey, cfg.JWTs),
		Spec:       spec,
		Roles:      roles,
		OtherRoles: vaultspec.OtherRoles(spec),
		OwnRoles:   reconcile.OwnRolesOf(cfg, roles, o.roles),
		Replicas:   o.replicas,
		Accepted:   accepted,
		Rules:      logmerge.Rules{Signet: cli.Version(cmd), Config: configFile(cfg), Accepted: acceptedFile},
		Progress:   reconcileProgress(cmd.ErrOrStderr()),
	}
	if haveToken { // without a Vault token, checks that need Vault are reported as not evaluated
		c.Vault = conn
		c.Hasher = &audithash.Hasher{Vault: conn, Device: o.device}
	}
	return c, nil
}

// readAccepted reads the --accept file. If path is empty, no findings are accepted.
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
		done int64 // progress when the stage was first reported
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
		speed := "" // unknown when a stage is first reported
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

// runComparison reconciles the logs, with more frequent garbage collection than usual. Most
// of the heap stays live until the end, so the default GOGC could double memory use.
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

// verdictError returns the error that produces the exit code for the given verdict.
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

var errInconclusive = errors.New("inconclusive: some of the input is missing or could not be evaluated")
