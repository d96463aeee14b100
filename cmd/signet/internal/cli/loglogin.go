package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/internal/envvar"
	"signet/server/connect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

// A LogLogin gives a command access to the revocation log in the configured Vault. It uses the
// operator's token, or else the host's own login: if there is no token, if the environment selects
// another Vault for it, or if Vault refuses it.
//
// It logs in only at the first request, so that Vault cannot delay a revocation in Redis.
type LogLogin struct {
	Log *revocationlog.Log

	mu      sync.Mutex // held during a request
	logins  []func() (*vaultapi.Conn, error)
	cleanup func()
}

// NewLogLogin returns a login for cfg's log. The caller must close it.
func NewLogLogin(cmd *cobra.Command, cfg *config.Config, logger *slog.Logger) *LogLogin {
	operator := AsOperator(cmd, cfg)
	openService, cleanup := ServiceLogins(cmd, cfg.Vault)
	l := &LogLogin{cleanup: cleanup, logins: []func() (*vaultapi.Conn, error){
		sync.OnceValues(func() (*vaultapi.Conn, error) { return operator.Open(cmd.Context(), CheckTimeout) }),
		sync.OnceValues(func() (*vaultapi.Conn, error) { return openService(cfg.Vault.Auth) }),
	}}
	l.Log = connect.RevocationLog(cfg, l, logger, nil)
	return l
}

// Close revokes the token of the host's login.
func (l *LogLogin) Close() { l.cleanup() }

// Read implements transit.ReadWriter.
func (l *LogLogin) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return l.send(func(conn *vaultapi.Conn) (vaultapi.Meta, error) { return conn.Read(ctx, path, out) })
}

// Write implements transit.ReadWriter.
func (l *LogLogin) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	return l.send(func(conn *vaultapi.Conn) (vaultapi.Meta, error) { return conn.Write(ctx, path, in, out) })
}

func (l *LogLogin) send(request func(*vaultapi.Conn) (vaultapi.Meta, error)) (meta vaultapi.Meta, refusals error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, open := range l.logins {
		conn, err := open()
		if err == nil {
			if meta, err = request(conn); !isRefusal(err) {
				l.logins[0], l.logins[i] = open, l.logins[0] // each refusal is in Vault's audit log
				return meta, err
			}
		}
		if !errors.Is(err, ErrNoOperatorToken) {
			refusals = errors.Join(refusals, err)
		}
	}
	return meta, fmt.Errorf("%w: %w", errNoLogLogin, refusals)
}

var errNoLogLogin = errors.New("Vault accepts none of this command's logins") //nolint:staticcheck // ST1005: a proper noun

func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{vaultapi.ErrPermissionDenied, vaultapi.ErrTokenInvalid, vaultapi.ErrLoginRejected, vaultapi.ErrUnreadable},
		func(refusal error) bool { return errors.Is(err, refusal) })
}

// LogRemedy says what to do after err kept a command from writing the revocation log.
func LogRemedy(cfg *config.Config, err error) string {
	if errors.Is(err, ErrOtherVault) {
		return "run the command again without " + envvar.VaultAddr.String() + " and " + envvar.VaultNamespace.String() +
			", or with a copy of the file that names that Vault"
	}
	if errors.Is(err, errNoLogLogin) {
		return "run the command again on a Signet host as root, or with a token that has the rule for the log in the policy " +
			cfg.Name.KeyOperator()
	}
	if remedy := revocationlog.Remedy(err); remedy != "" {
		return remedy + ", and run this command again"
	}
	return "run the command again once Vault accepts writes"
}
