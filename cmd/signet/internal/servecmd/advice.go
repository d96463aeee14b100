package servecmd

import (
	"fmt"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/shellword"
	"signet/server"
)

var advice = server.Advice{
	KeyDenied: "the Vault policy does not cover one of the configured keys; if you added the key, run `signet vault init` to update the policy; " +
		"if the key rings changed by mistake, restore the previous configuration instead, for example with `helm rollback RELEASE REVISION`, naming the last revision that worked",
	LoginRejected: "run `signet vault check` to find out why Vault rejects the credentials",
	SecretID:      cli.SecretIDAdvice,
}

// missingClientsFile wraps err, adding a hint that shows how to create the clients file.
func missingClientsFile(err error, cfg *config.Config) error {
	return fmt.Errorf("clients.file: %w; create it with `signet client add ID --audience URL --file %s`", err, shellword.Quote(cfg.Clients.File))
}
