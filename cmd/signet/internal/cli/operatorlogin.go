package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/audit"
	"signet/config"
	"signet/internal/deployment"
	"signet/internal/tlsutil"
	"signet/internal/waiting"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

// OperatorLogin is for commands that use Vault as an operator, with the operator's own token. It connects, notes
// if that is another Vault than the configuration's, adds to a refusal which policy the token needs, and records
// what the command has done.
type OperatorLogin struct {
	Cmd    *cobra.Command
	Config *config.Config
	Vault  config.Vault   // where the token is used
	Conn   *vaultapi.Conn // nil until connect has found a token
}

// AsOperator returns the login of a command. As for Vault's command line, VAULT_ADDR, VAULT_NAMESPACE and
// VAULT_CACERT take precedence over the configuration.
func AsOperator(cmd *cobra.Command, cfg *config.Config) *OperatorLogin {
	v := cfg.Vault // a copy
	v.Address = cmp.Or(os.Getenv("VAULT_ADDR"), v.Address)
	v.Namespace = cmp.Or(os.Getenv("VAULT_NAMESPACE"), v.Namespace)
	v.CACert = cmp.Or(os.Getenv("VAULT_CACERT"), v.CACert)
	return AsOperatorAt(cmd, cfg, v)
}

// AsOperatorAt returns the login of a command at a certain Vault. `signet init` works in that of the
// configuration: Signet will log in there, so its credentials must be made there.
func AsOperatorAt(cmd *cobra.Command, cfg *config.Config, vault config.Vault) *OperatorLogin {
	return &OperatorLogin{Cmd: cmd, Config: cfg, Vault: vault}
}

// IsElsewhere reports whether the token is used at another address than that of the configuration. Then the
// user may have set VAULT_ADDR for other work, and forgotten it.
func (l *OperatorLogin) IsElsewhere() bool {
	return strings.TrimRight(l.Vault.Address, "/") != strings.TrimRight(l.Config.Vault.Address, "/")
}

// NoteElsewhere prints a note if the token is used elsewhere.
func (l *OperatorLogin) NoteElsewhere() {
	if l.IsElsewhere() {
		l.Cmd.PrintErrf("note: your own Vault token is used at %s (VAULT_ADDR), not at the configuration's %s\n", l.Vault.Address, l.Config.Vault.Address)
	}
}

// Open prepares a connection, and sends nothing yet. timeout is for one request.
func (l *OperatorLogin) Open(timeout time.Duration) (*vaultapi.Conn, error) {
	token, _, err := OperatorToken()
	if err != nil {
		return nil, err
	}
	return connect.Vault(l.Vault, Version(l.Cmd), vaultapi.Config{
		Credentials: vaultapi.Token(func() (string, error) { return token, nil }),
		Timeout:     timeout,
		UseProxy:    true,
		Logger:      slog.New(slog.DiscardHandler),
	})
}

// Connect opens the connection, and asks Vault until it answers, for the time of wait; 0 = only once. If Vault
// refuses the token, connect does not ask again.
func (l *OperatorLogin) Connect(ctx context.Context, wait time.Duration) error {
	const changeTimeout = 30 * time.Second // Vault needs seconds to make an RSA key of 4096 bits
	conn, err := l.Open(changeTimeout)
	if err != nil {
		return err
	}
	l.Conn = conn
	deadline := time.Now().Add(wait)
	lastShown := ""
	for {
		asking, cancel := context.WithTimeout(ctx, CheckTimeout)
		_, err := conn.Read(asking, "sys/health", nil)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted: %w", ctx.Err())
		}
		reason := whyNoAnswer(err)
		isRefused := errors.Is(err, vaultapi.ErrLoginRejected)
		if isRefused || !time.Now().Before(deadline) {
			return fmt.Errorf("vault at %s: %s: %w", l.Vault.Address, reason, err)
		}
		if reason != lastShown {
			lastShown = reason
			l.Cmd.PrintErrf("waiting for Vault at %s: %s\n", l.Vault.Address, reason)
		}
		if !waiting.Pause(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// Hint adds to an error which policy the token needs, if Vault has denied permission. It returns all other
// errors, and nil, as they are.
func (l *OperatorLogin) Hint(err error) error {
	if !errors.Is(err, vaultapi.ErrPermissionDenied) {
		return err
	}
	if l.Config.Name == deployment.Default {
		return fmt.Errorf("%w; your token needs the rights of deploy/vault/operator.hcl", err)
	}
	return fmt.Errorf("%w; your token needs the rights of deploy/vault/operator.hcl, with its names changed: sed s/%s-/%s-/g", err, deployment.Default, l.Config.Name)
}

// Record does what AuditCommand does, and adds Vault's display name for the token. It asks Vault for the name
// even after Ctrl-C, because the work before Ctrl-C is recorded too.
func (l *OperatorLogin) Record(r audit.Record, failed error) {
	if l.Conn != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(l.Cmd.Context()), 5*time.Second)
		defer cancel()
		var self struct {
			DisplayName string `json:"display_name"`
		}
		_, _ = l.Conn.Read(ctx, "auth/token/lookup-self", &self) // without an answer, the record lacks the name
		r.DisplayName = self.DisplayName
	}
	AuditCommand(l.Cmd, l.Config.Audit, r, failed)
}

// whyNoAnswer says why Vault does not answer, and what may help.
func whyNoAnswer(err error) string {
	switch {
	case errors.Is(err, vaultapi.ErrSealed):
		return "it is sealed, `vault operator unseal` opens it"
	case errors.Is(err, vaultapi.ErrLoginRejected):
		_, source, _ := OperatorToken() // connect has found it
		return "the token of " + source + " is refused"
	case strings.Contains(err.Error(), "failed to verify certificate"): // crypto/tls says so; its error type is lost on the way
		return "its certificate is not trusted: " + tlsutil.Remedy(err, "set VAULT_CACERT, or vault.ca_cert, to the PEM file of its authority")
	}
	return "it does not answer (is it running, and is VAULT_ADDR, or else vault.address, right?)"
}

// OperatorToken returns the operator's own token. It looks in the same places as Vault's command
// line: VAULT_TOKEN and ~/.vault-token. source is the place where it was found. The login in the
// configuration is Signet's own, so OperatorToken never uses it.
func OperatorToken() (token, source string, err error) {
	if token = strings.TrimSpace(os.Getenv("VAULT_TOKEN")); token != "" {
		return token, "VAULT_TOKEN", nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", "", ErrNoOperatorToken
	}
	source = filepath.Join(home, ".vault-token")
	text, err := os.ReadFile(source) //nolint:gosec // G304: `vault login` writes this file
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", "", fmt.Errorf("reading your Vault token: %w", err)
	}
	token = strings.TrimSpace(string(text))
	if token == "" {
		return "", "", ErrNoOperatorToken
	}
	return token, source, nil
}

// ErrNoOperatorToken is the error of a command that needs the operator's own token.
var ErrNoOperatorToken = errors.New("no Vault token: set VAULT_TOKEN, or run `vault login`, which writes ~/.vault-token; " +
	"it must be an operator's, for the configuration's own login may not make keys or policies")
