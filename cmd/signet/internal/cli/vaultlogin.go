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

// CheckTimeout is how long a command waits for one answer of Vault. It is longer than in
// `signet serve`, where a caller waits for a token.
const CheckTimeout = 10 * time.Second

// OwnLogins is for commands that check Signet's own logins. open returns a connection to Vault with
// such a login, and starts the login in the background. end must be called after the check. It
// revokes the Vault tokens of all these connections.
func OwnLogins(cmd *cobra.Command, v config.Vault) (open func(config.Auth) (*vaultapi.Conn, error), end func()) {
	ctx := cmd.Context()
	workCtx, cancel := context.WithCancel(ctx)
	work := background.New()
	logger := slog.New(slog.DiscardHandler)
	open = func(auth config.Auth) (*vaultapi.Conn, error) {
		conn, err := connect.Vault(v, Version(cmd), vaultapi.Config{Credentials: connect.Login(auth), Timeout: CheckTimeout, Logger: logger})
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
