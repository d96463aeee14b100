package auditcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/spf13/cobra"

	"signet/admin/auditor/audithash"
	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/trace"
	"signet/admin/auditor/vaultlog"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

type traceOptions struct {
	auditSources

	subject string // a token, a jti, or - for stdin
	device  string
	jwks    string
	format  cli.Format
}

func newTraceCommand() *cobra.Command {
	var o traceOptions
	cmd := &cobra.Command{
		Use:   "trace TOKEN|JTI|- --vault-log FILE",
		Short: "Trace a token to its signing request in Vault's audit log",
		Long: `Find a token in Vault's audit log. The command shows when the token was signed, by which
request and key version, and whose Vault token requested the signature. It also shows the
token's issuance record and, for a session token, the chain of tokens back to the login.

Pass the token or its jti. A token is matched by its signing input, even if it has expired.
Prefer passing - and writing the token to stdin, because other users on this host can see
command-line arguments. The input can be any text that contains tokens, such as an email,
a header or a Signet response; each token is traced, and none is ever printed. A jti is
matched by the reference that Signet sends with each signing request, or by its issuance
record. Put -- before a jti that starts with a dash.

Logs and records can be plain or gzipped, and in any order. For several files, repeat the
flag or quote a glob pattern. "--vault-log -" reads stdin. The mount and namespace come
from the configuration, but VAULT_NAMESPACE takes precedence. Without a configuration, they
default to transit and the root namespace.

An unhashed log (see docs/vault.md) needs no access to Vault. For a hashed log, the command
has Vault hash the values to search for, using your own Vault token (VAULT_TOKEN or
~/.vault-token), at VAULT_ADDR if that is set. The signet-auditor policy is enough.

The token's signature is verified with the keys from --jwks, or with those in Vault if your
token can read them. The report says if it could not be verified. If the token is not in
the log, the report lists earlier key exports and disabled audit devices.

Exit codes: 0 the log has a signature for the token, 1 it does not, 3 the token is suspect:
it differs from its issuance record, is missing from the records for that time, was signed
for an identity other than Signet, or has an invalid signature.`,
		Example: `  signet audit trace - --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit trace --vault-log audit.log --vault-log audit.log.1.gz -o json -- xF3kq0c1TtqdM5aDkRzAKA`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return cli.Usagef("specify a token, a jti, or - for stdin; see %s --help", cmd.CommandPath())
			case len(args) > 1:
				// Do not echo the arguments, because one may be a token.
				return cli.Usagef("got %d arguments, want one; repeat --vault-log and --records for each file; see %s --help", len(args), cmd.CommandPath())
			}
			o.subject = args[0]
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return runTrace(cmd, o) },
	}
	flags := cmd.Flags()
	o.addFlags(flags)
	flags.StringVar(&o.device, "audit-device", audithash.DefaultDevice, "path of the audit device that wrote the log")
	flags.StringVar(&o.jwks, "jwks", "", "JWKS, PEM file or saved output of \"signet keys revoke\" to verify the token's signature with (default: the configured keys in Vault)")
	o.format.AddFlags(cmd)
	return cmd
}

func runTrace(cmd *cobra.Command, o traceOptions) error {
	if err := o.validate(); err != nil {
		return err
	}
	subjects, err := o.readSubjects(cmd)
	if err != nil {
		return err
	}
	cfg, err := o.loadConfig(cmd)
	if err != nil {
		return err
	}
	o.findRecords(cfg.Audit)
	login := cli.AsOperator(cmd, cfg)
	progress := &cli.Progress{Out: cmd.ErrOrStderr()}
	keys, err := o.keySource(login)
	if err != nil {
		return err
	}
	c := trace.Config{
		Log:     logSource(cmd, o.vaultLogs, "Vault's log", progress),
		Records: logSource(cmd, o.records, "issuance records", progress),
		Filter: vaultlog.Filter{
			Mount:     cfg.Vault.TransitMount,
			Namespace: login.Vault.Namespace,
			Name:      cfg.Name,
		},
		Hasher: &traceHasher{login: login, device: o.device},
		Keys:   keys,
	}
	c.Records.TempDir = os.TempDir() // stdin is copied there, because the records may be read twice
	var worst error
	for i, subject := range subjects {
		report, err := trace.Run(cmd.Context(), c, subject)
		if err != nil {
			return err
		}
		report.Rules = logmerge.Rules{Signet: cli.Version(cmd), Config: configFile(cfg)}
		err = o.format.Show(cmd, report, func(t cli.Table) {
			if i > 0 {
				t.Row()
			}
			if len(subjects) > 1 {
				t.Row(fmt.Sprintf("TOKEN %d OF %d, jti %s", i+1, len(subjects), subject.JTI))
			}
			writeTrace(t, report)
		})
		if err != nil {
			return err
		}
		if err := traceError(report); err != nil && !errors.Is(worst, cli.ErrFound) {
			worst = err
		}
	}
	return worst
}

func traceError(report *trace.Report) error {
	switch report.Verdict { //nolint:exhaustive // report.Found tells the others apart
	case trace.ClaimsMismatch:
		return fmt.Errorf("%w: the token does not match its issuance record", cli.ErrFound)
	case trace.Unrecorded:
		if report.Caveat == "" {
			return fmt.Errorf("%w: the token appears to have been signed outside Signet", cli.ErrFound)
		}
		return fmt.Errorf("%w: the token was signed outside Signet, or the records of some replicas are missing", cli.ErrFound)
	case trace.NotGenuine:
		return fmt.Errorf("%w: the token's signature is not valid", cli.ErrFound)
	}
	if !report.Found {
		return errors.New("no matching signature found in Vault's audit log")
	}
	return nil
}

var errNoAuditorToken = errors.New("no Vault token: set VAULT_TOKEN to a token with the signet-auditor policy (NAME-auditor if signet.yaml sets `name`), or run `vault login`, which writes ~/.vault-token")

// openAsAuditor is like [cli.OperatorLogin.Open], but names the auditor policy if there is
// no token.
func openAsAuditor(l *cli.OperatorLogin, timeout time.Duration) (*vaultapi.Conn, error) {
	conn, err := l.Open(timeout)
	if errors.Is(err, cli.ErrNoOperatorToken) {
		return nil, errNoAuditorToken
	}
	return conn, err
}

// traceHasher connects to Vault lazily, so that tracing an unhashed log needs no Vault
// address or token.
type traceHasher struct {
	login  *cli.OperatorLogin
	device string
}

// All hashes values the way the audit device does.
func (h *traceHasher) All(ctx context.Context, values []string) ([]string, error) {
	if h.login.Vault.Address == "" {
		return nil, errors.New("no Vault address: set VAULT_ADDR or pass --config")
	}
	conn, err := openAsAuditor(h.login, hashTimeout)
	if err != nil {
		return nil, err
	}
	hasher := audithash.Hasher{Vault: conn, Device: h.device}
	hashes, err := hasher.All(ctx, values)
	// A permission error already says what to do.
	if err != nil && !errors.Is(err, vaultapi.ErrPermissionDenied) {
		err = fmt.Errorf("vault at %s: %w", h.login.Vault.Address, err)
	}
	return hashes, err
}

// keySource returns the source of the verification keys: --jwks if set, and otherwise Vault.
// It returns nil if the flag is not set and no ring is configured.
func (o *traceOptions) keySource(login *cli.OperatorLogin) (trace.KeySource, error) {
	if o.jwks == "" {
		return vaultKeySource(login), nil
	}
	text, readErr := readFlagFile("jwks", o.jwks, maxJWKSSize)
	if errors.Is(readErr, errTooLarge) {
		return nil, readErr
	}
	return func(context.Context) ([]jose.JSONWebKey, string, error) {
		if readErr != nil { // the token is still traced, with its signature unchecked
			return nil, "", fmt.Errorf("reading the keys: %w", readErr)
		}
		keys, err := parseKeyFile(text)
		if err != nil {
			return nil, "", fmt.Errorf("%s %w", o.jwks, err)
		}
		return keys, o.jwks, nil
	}, nil
}

func vaultKeySource(login *cli.OperatorLogin) trace.KeySource {
	if len(login.Config.Rings) == 0 {
		return nil
	}
	return func(ctx context.Context) (keys []jose.JSONWebKey, from string, err error) {
		ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout)
		defer cancel()
		conn, err := openAsAuditor(login, cli.CheckTimeout)
		if err != nil {
			return nil, "", err
		}
		cfg := login.Config
		for i := range cfg.Rings {
			if cfg.Rings[i].Algorithm.Symmetric() { // HS256 has no public key
				continue
			}
			read, err := vaultkeys.ReadRing(ctx, conn, transit.Paths{Mount: cfg.Vault.TransitMount}, &cfg.Rings[i], time.Now)
			if err != nil {
				return nil, "", fmt.Errorf("reading ring %s from Vault: %w", cfg.Rings[i].Name, err)
			}
			for _, v := range read.ListedVersions {
				keys = append(keys, jose.JSONWebKey{Key: v.Public, KeyID: v.KID, Algorithm: string(v.Algorithm)})
			}
		}
		return keys, "Vault", nil
	}
}

func (o *traceOptions) validate() error {
	subjectSharesStdin := o.subject == logscan.Stdin && o.anyStdin()
	switch {
	case len(o.vaultLogs) == 0:
		return cli.Usagef("specify Vault's audit log with --vault-log FILE")
	case slices.Contains(o.vaultLogs, "") || slices.Contains(o.records, ""):
		return cli.Usagef("--vault-log or --records is empty: give it a file name or omit it")
	case subjectSharesStdin || o.bothStdin():
		return cli.Usagef("only one of the token, --vault-log and --records can come from stdin")
	case strings.Trim(o.device, "/") == "":
		return cli.Usagef("--audit-device is empty: `vault audit list` shows the devices")
	}
	return o.expand()
}

const (
	// maxInputSize limits the input that is searched for tokens. An email is far smaller.
	maxInputSize = 1 << 20
	// maxTokens limits the tokens per run, because the logs are reread for each one.
	maxTokens = 20
)

// readSubjects extracts the tokens or jti to trace. Errors never quote the input, which may
// hold a valid token.
func (o *traceOptions) readSubjects(cmd *cobra.Command) ([]*trace.Subject, error) {
	text := o.subject
	fromStdin := text == logscan.Stdin
	if fromStdin {
		raw, err := io.ReadAll(io.LimitReader(cmd.InOrStdin(), maxInputSize+1))
		if err != nil {
			return nil, fmt.Errorf("reading the token from stdin: %w", err)
		}
		if len(raw) > maxInputSize {
			return nil, cli.Usagef("the input exceeds 1 MiB: pass only the part that contains the token")
		}
		text = string(raw)
	}
	subjects, err := trace.Find(text)
	switch {
	case err != nil:
		return nil, cli.Usagef("%w", err)
	case len(subjects) > maxTokens:
		return nil, cli.Usagef("the input contains %d tokens: pass at most %d at a time", len(subjects), maxTokens)
	case len(subjects) > 1 && o.anyStdin():
		return nil, cli.Usagef("the input contains %d tokens, but a log on stdin can be read only once: pass the log as a file", len(subjects))
	}
	if subjects[0].Token && !fromStdin {
		cmd.PrintErrln("note: other users on this host can see command-line arguments; pass - and write the token to stdin instead")
	}
	return subjects, nil
}

// loadConfig loads the configuration. An auditor may have only the logs, so if --config is not
// set and no file is readable, it returns a configuration with just the default mount.
func (o *traceOptions) loadConfig(cmd *cobra.Command) (*config.Config, error) {
	cfg, err := config.Load(o.configPath)
	if cmd.Flags().Changed("config") {
		return cfg, err
	}
	installed := o.configPath == cli.InstalledConfig
	if errors.Is(err, fs.ErrNotExist) || installed && errors.Is(err, fs.ErrPermission) {
		cmd.PrintErrf("note: no %s found; assuming the mount %s, and VAULT_ADDR if Vault is needed\n", cli.LocalConfig, config.DefaultTransitMount)
		return &config.Config{Vault: config.Vault{TransitMount: config.DefaultTransitMount}}, nil
	}
	if err == nil && installed {
		// Scripts that run without a configuration rely on the exit code. With only this host's
		// records, another replica's token would appear to be signed outside Signet.
		cfg.Audit = config.Audit{}
		cmd.PrintErrf("note: no %s in the current directory; using %s, but reading issuance records only from --records\n", cli.LocalConfig, cli.InstalledConfig)
	}
	return cfg, err
}
