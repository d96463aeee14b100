package cli

import (
	"context"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/internal/background"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

// CheckTimeout is the timeout for a command's Vault requests. It is longer than the timeout
// in `signet serve`, because no client is waiting for a token.
const CheckTimeout = 10 * time.Second

// ServiceLogins lets a command test Signet's own Vault credentials. The open function returns a
// connection that authenticates in the background. The caller must call cleanup, which revokes
// the resulting tokens.
func ServiceLogins(cmd *cobra.Command, v config.Vault) (open func(config.Auth) (*vaultapi.Conn, error), cleanup func()) {
	ctx := cmd.Context()
	workCtx, cancel := context.WithCancel(ctx)
	work := background.New()
	logger := slog.New(slog.DiscardHandler)
	open = func(auth config.Auth) (*vaultapi.Conn, error) {
		conn, err := connect.Vault(v, Version(cmd), vaultapi.Config{Credentials: connect.Credentials(auth, SecretIDAdvice), Timeout: CheckTimeout, Logger: logger})
		if err == nil {
			work.Spawn(workCtx, "login", conn.Run)
		}
		return conn, err
	}
	return open, func() {
		cancel()
		work.Wait(ctx, logger)
	}
}
