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
	"signet/internal/jws"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

type traceOptions struct {
	auditSources

	subject string // a token, a jti, or - for standard input
	device  string
	jwks    string
	format  cli.Format
}

func newAuditTraceCommand() *cobra.Command {
	var o traceOptions
	cmd := &cobra.Command{
		Use:   "trace TOKEN|JTI|- --vault-log FILE",
		Short: "Find in Vault's audit log who had a token signed, when and with which key version",
		Long: `Find a token in Vault's audit log. The command prints when the token was signed, in
which request, with which key version, and whose Vault token asked for the
signature. It also prints the issuance record that declared the token. If the token
belongs to a session, it prints where the session came from, token by token back to
the login.

Give the token itself, or its jti. A token is found by its signed text, so it may
have expired. With - in its place, the token is read from standard input. That is
better than an argument, because others on this host can see arguments. Any text
with tokens will do, such as a mail, a header or an answer of Signet: each token in
it is traced. A token itself is never printed. A jti is found by the reference that
Signet gives Vault with each signature, or by its issuance record. If a jti begins
with a dash, write -- before it.

Logs and records may be plain or gzip, in any order. For several files, repeat the
flag, or give a pattern in quotes. --vault-log - reads standard input. The mount and
the namespace come from the configuration, but VAULT_NAMESPACE takes precedence.
Without a configuration, they are transit and the root namespace.

If the log is clear (see docs/vault.md), no Vault is needed. If it is hashed, the
command asks Vault for the hashes of what it looks for. It uses your own Vault token
(VAULT_TOKEN or ~/.vault-token), at VAULT_ADDR if that is set. The policy
signet-auditor is enough.

The command checks the token's signature with the keys in Vault, if your own token
may read them, or with the keys of --jwks. If it could not check the signature, the
report says so. If the log does not have the token, the report lists who took a key
out of Vault before, or switched off an audit device.

Exit code 0 if Vault's log has a signature of the token, and 1 if not. 3 if the
token is not what its issuance record says, if the given records of that time do
not have it, if they have it and another login than Signet's had it signed, or if
the token's own signature is not valid.`,
		Example: `  signet audit trace - --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit trace --vault-log audit.log --vault-log audit.log.1.gz -o json -- xF3kq0c1TtqdM5aDkRzAKA`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return cli.Usagef("name a token or a jti, or - for standard input; see %s --help", cmd.CommandPath())
			case len(args) > 1:
				// The arguments are not repeated: one of them may be a token.
				return cli.Usagef("%d arguments instead of one; repeat --vault-log and --records for each file; see %s --help", len(args), cmd.CommandPath())
			}
			o.subject = args[0]
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return auditTrace(cmd, o) },
	}
	flags := cmd.Flags()
	o.add(flags)
	flags.StringVar(&o.device, "audit-device", audithash.DefaultDevice, "the path of the audit device whose log it is")
	flags.StringVar(&o.jwks, "jwks", "", "a file of public keys (a JWK set or PEM) to check the token's signature with; default: the configuration's keys in Vault")
	o.format.AddFlags(cmd)
	return cmd
}

func auditTrace(cmd *cobra.Command, o traceOptions) error {
	if err := o.check(); err != nil {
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
	status := &cli.Progress{Out: cmd.ErrOrStderr()}
	keys, err := o.keySource(login)
	if err != nil {
		return err
	}
	c := trace.Config{
		Log:     logSource(cmd, o.vaultLogs, "Vault's log", status),
		Records: logSource(cmd, o.records, "issuance records", status),
		Interest: vaultlog.Interest{
			Mount:     cfg.Vault.TransitMount,
			Namespace: login.Vault.Namespace,
			Name:      cfg.Name,
		},
		Hasher: &traceHasher{login: login, device: o.device},
		Keys:   keys,
	}
	c.Records.TempDir = os.TempDir() // for a copy of standard input: the records may be read twice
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
	case trace.NotAsDeclared:
		return fmt.Errorf("%w: the token is not what its issuance record says", cli.ErrFound)
	case trace.Undeclared:
		if report.Doubt == "" {
			return fmt.Errorf("%w: the token seems to be signed outside Signet", cli.ErrFound)
		}
		return fmt.Errorf("%w: the token was signed outside Signet, or not all replicas' records were given", cli.ErrFound)
	case trace.NotGenuine:
		return fmt.Errorf("%w: the token's signature is not valid", cli.ErrFound)
	}
	if !report.Found {
		return errors.New("no signature of it was found in Vault's audit log")
	}
	return nil
}

// errNoAuditorToken is the error if only Vault can say which hash in the log stands for which value.
var errNoAuditorToken = errors.New("no Vault token: set VAULT_TOKEN to one with the policy signet-auditor, or run `vault login`, which writes ~/.vault-token; if signet.yaml has a `name`, the policy is NAME-auditor")

// openAsAuditor does what open does, for a token with the policy signet-auditor.
func openAsAuditor(l *cli.OperatorLogin, timeout time.Duration) (*vaultapi.Conn, error) {
	conn, err := l.Open(timeout)
	if errors.Is(err, cli.ErrNoOperatorToken) {
		return nil, errNoAuditorToken
	}
	return conn, err
}

// traceHasher is the hasher of `signet audit trace`, which also works without a configuration. It needs the address of
// Vault and a token only when it gets values to hash, which happens only if the log is hashed.
type traceHasher struct {
	login  *cli.OperatorLogin
	device string
}

// All returns the hashes of the values, as the audit device writes them.
func (h *traceHasher) All(ctx context.Context, values []string) ([]string, error) {
	if h.login.Vault.Address == "" {
		return nil, errors.New("no Vault is named: set VAULT_ADDR, or give --config")
	}
	conn, err := openAsAuditor(h.login, hashTimeout)
	if err != nil {
		return nil, err
	}
	hasher := audithash.Hasher{Vault: conn, Device: h.device}
	hashes, err := hasher.All(ctx, values)
	// The error of a denied permission already says what to do. Other errors get the address of Vault.
	if err != nil && !errors.Is(err, vaultapi.ErrPermissionDenied) {
		err = fmt.Errorf("vault at %s: %w", h.login.Vault.Address, err)
	}
	return hashes, err
}

// keySource returns the source of the public keys by which the token's signature is checked: the file of --jwks or,
// without that flag, Vault. nil = there is neither the flag nor a configuration with rings.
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
		keys, err := jws.ParseKeys(text)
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
			reading, err := vaultkeys.ReadRing(ctx, conn, transit.Paths{Mount: cfg.Vault.TransitMount}, &cfg.Rings[i], time.Now)
			if err != nil {
				return nil, "", fmt.Errorf("the ring %s could not be read from Vault: %w", cfg.Rings[i].Name, err)
			}
			for _, v := range reading.ListedVersions {
				keys = append(keys, jose.JSONWebKey{Key: v.Public, KeyID: v.KID, Algorithm: string(v.Algorithm)})
			}
		}
		return keys, "Vault", nil
	}
}

func (o *traceOptions) check() error {
	subjectSharesStdin := o.subject == logscan.Stdin && o.anyStdin()
	switch {
	case len(o.vaultLogs) == 0:
		return cli.Usagef("name Vault's audit log: --vault-log FILE")
	case slices.Contains(o.vaultLogs, "") || slices.Contains(o.records, ""):
		return cli.Usagef("a --vault-log or --records says nothing: give it a file, or leave it away")
	case subjectSharesStdin || o.bothStdin():
		return cli.Usagef("only one of the token, --vault-log and --records can come from standard input")
	case strings.Trim(o.device, "/") == "":
		return cli.Usagef("--audit-device says nothing: `vault audit list` shows the devices")
	}
	return o.expand()
}

const (
	// maxText is how long a text with tokens may be. A mail is far smaller.
	maxText = 1 << 20
	// maxTokens is how many tokens can be traced at once. The logs are read for each.
	maxTokens = 20
)

// readSubjects never repeats the text in an error: it may have a valid token.
func (o *traceOptions) readSubjects(cmd *cobra.Command) ([]*trace.Subject, error) {
	text := o.subject
	fromStdin := text == logscan.Stdin
	if fromStdin {
		raw, err := io.ReadAll(io.LimitReader(cmd.InOrStdin(), maxText+1))
		if err != nil {
			return nil, fmt.Errorf("reading the token from standard input: %w", err)
		}
		if len(raw) > maxText {
			return nil, cli.Usagef("the text with the token has more than 1 MiB: give only the part that has it")
		}
		text = string(raw)
	}
	subjects, err := trace.Find(text)
	switch {
	case err != nil:
		return nil, cli.Usagef("%w", err)
	case len(subjects) > maxTokens:
		return nil, cli.Usagef("the text has %d tokens: give at most %d at once", len(subjects), maxTokens)
	case len(subjects) > 1 && o.anyStdin():
		return nil, cli.Usagef("the text has %d tokens, and a log on standard input can be read only once: give the log as a file", len(subjects))
	}
	if subjects[0].Token && !fromStdin {
		cmd.PrintErrln("note: others on this host can see arguments; rather give the token by standard input, with - in its place")
	}
	return subjects, nil
}

// An auditor may have nothing but the logs. So if --config was not given and no configuration can be read, loadConfig
// returns one that only has the default mount.
func (o *traceOptions) loadConfig(cmd *cobra.Command) (*config.Config, error) {
	cfg, err := config.Load(o.configPath)
	if cmd.Flags().Changed("config") {
		return cfg, err
	}
	isInstalled := o.configPath == cli.InstalledConfig
	if errors.Is(err, fs.ErrNotExist) || isInstalled && errors.Is(err, fs.ErrPermission) {
		cmd.PrintErrf("note: there is no %s; looking for the mount %s, and at VAULT_ADDR if a Vault is needed\n", cli.LocalConfig, config.DefaultTransitMount)
		return &config.Config{Vault: config.Vault{TransitMount: config.DefaultTransitMount}}, nil
	}
	if err == nil && isInstalled {
		// Scripts that run without a configuration rely on the exit code. With the records of this host alone,
		// a token of another replica would seem to be signed outside Signet.
		cfg.Audit = config.Audit{}
		cmd.PrintErrf("note: there is no %s; using %s, and issuance records only if --records names them\n", cli.LocalConfig, cli.InstalledConfig)
	}
	return cfg, err
}
