package setupcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

func newSecretIDUnwrapCommand() *cobra.Command {
	var f secretIDFlags
	cmd := &cobra.Command{
		Use:         "unwrap",
		Annotations: cli.Mutating,
		Short:       "Take a secret id that another host or team has wrapped",
		Long: `Read a token from standard input, exchange it for a secret id, and write the secret
id into the file that the configuration names. The file keeps its owner and mode.
Such a token is printed by signet vault secret-id new --for, and by vault write
-wrap-ttl. It can be exchanged once. The command needs no Vault token of your own.`,
		Example: `  signet vault secret-id unwrap --config /etc/signet/signet.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := f.load()
			if err != nil {
				return err
			}
			file, err := r.file()
			if err != nil {
				return err
			}
			if cli.IsTerminal(cmd.InOrStdin()) {
				cmd.PrintErrln("Type or paste the token, then Enter:")
			}
			token, err := readVaultToken(cmd.Context(), cmd.InOrStdin())
			if err != nil {
				return err
			}
			tokenUsed := false // true = the token has shown the secret id, and cannot do so again
			err = r.write(cmd, file, func() (string, error) {
				secret, err := unwrap(cmd, r.cfg.Vault, token)
				tokenUsed = err == nil
				return secret, err
			})
			if tokenUsed && err != nil {
				return fmt.Errorf("%w; the token shows the secret id no second time: revoke it, and make another. Is it the keeper's? Then say --keeper", err)
			}
			if err != nil {
				return err
			}
			cli.PrintDone(cmd, "written", "credential", file)
			return nil
		},
	}
	f.add(cmd)
	return cmd
}

// vaultToken matches a token of Vault. One of a namespace has the namespace's id at its end.
var vaultToken = regexp.MustCompile(`\b(?:hvs|s)\.[\w-]{20,}(?:\.\w+)?`)

// readVaultToken reads lines until one has a token of Vault: the output of vault write -wrap-ttl has other lines before
// it. Without any such token, it returns the first line. At a terminal it reads only one line.
func readVaultToken(ctx context.Context, in io.Reader) (string, error) {
	buffered := bufio.NewReader(io.LimitReader(in, 64<<10))
	first := ""
	for {
		line, err := cli.ReadLine(ctx, buffered)
		if err != nil {
			return "", err
		}
		if token := vaultToken.FindString(line); token != "" {
			return token, nil
		}
		first = cmp.Or(first, line)
		if line == "" || cli.IsTerminal(in) {
			return first, nil
		}
	}
}

// unwrap returns the secret id that a wrapping token shows.
func unwrap(cmd *cobra.Command, v config.Vault, token string) (string, error) {
	ctx := cmd.Context()
	login := vaultapi.Token(func() (string, error) { return token, nil })
	conn, err := connect.Vault(v, cli.Version(cmd), vaultapi.Config{Credentials: login, Timeout: cli.CheckTimeout})
	if err != nil {
		return "", err
	}
	var wrapped struct {
		SecretID string `json:"secret_id"`
	}
	err = conn.Unwrap(ctx, token, &wrapped)
	if err != nil && !errors.Is(err, vaultapi.ErrUnavailable) {
		return "", fmt.Errorf("the token shows nothing: it is not a wrapping token of this Vault, is older than its time, or was used before. "+
			"If none of yours used it, revoke the secret id, and make another: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("asking Vault at %s: %w", v.Address, err)
	}
	if wrapped.SecretID == "" {
		return "", errors.New("the token wraps something else than a secret id")
	}
	return wrapped.SecretID, nil
}
