package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"signet/admin/secretid"
	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
	"signet/internal/shellword"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

func newSecretIDCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret-id",
		Short: "Make, find and revoke the secret ids by which hosts log in to Vault",
		Long: `Make, find and revoke the secret ids by which hosts log in to Vault's AppRoles.

Vault's address, namespace, CA and mounts come from the configuration. The commands
use your own Vault token (VAULT_TOKEN or ~/.vault-token), which needs the rights of
deploy/vault/operator.hcl. No secret id is ever printed.`,
		Example: `  signet vault secret-id new --config signet.yaml
  signet vault secret-id new --config signet.yaml --for app2
  signet vault secret-id list --config signet.yaml
  signet vault secret-id revoke --config signet.yaml --for app2`,
		PersistentPreRunE: cli.CheckFlags,
	}
	cmd.AddCommand(newSecretIDNewCommand(), newSecretIDUnwrapCommand(), newSecretIDListCommand(), newSecretIDRevokeCommand())
	return cmd
}

// secretIDFlags are the flags that say whose secret ids a command is about.
type secretIDFlags struct {
	config string
	keeper bool
}

func (f *secretIDFlags) add(cmd *cobra.Command) {
	cli.AddConfigFlag(cmd.Flags(), &f.config)
	cmd.Flags().BoolVar(&f.keeper, "keeper", false, "the keeper's, at keeper.vault.auth, and not the issuer's")
}

// appRole is a login of the configuration by an AppRole: the issuer's or the keeper's.
type appRole struct {
	cfg   *config.Config
	auth  config.Auth
	who   vaultinit.Identity
	path  string             // of the role in Vault, such as auth/approle/role/signet-issuer
	login *cli.OperatorLogin // nil unless connect has set it
}

func (f *secretIDFlags) load() (*appRole, error) {
	cfg, err := config.Load(f.config)
	if err != nil {
		return nil, err
	}
	return appRoleOf(cfg, f.keeper)
}

// appRoleOf returns the keeper's login if keeper is true, and otherwise the issuer's. It returns an
// error if the configuration has no such login, or if the login is not by an AppRole.
func appRoleOf(cfg *config.Config, keeper bool) (*appRole, error) {
	setup := connect.VaultInitConfig(cfg, vaultinit.Config{})
	identities := setup.Identities()
	r := &appRole{cfg: cfg, auth: cfg.Vault.Auth, who: identities[0]}
	if keeper {
		if cfg.Keeper == nil {
			return nil, cli.Usagef("%s has no section keeper", cfg.Path())
		}
		r.auth, r.who = cfg.Keeper.Auth, identities[1]
	}
	if r.auth.Method != config.AuthAppRole {
		return nil, cli.Usagef("%s of %s logs in by %s, which has no secret ids", r.who.Setting, cfg.Path(), r.auth.Method)
	}
	r.path = r.who.Login.Role(r.who.Policy)
	return r, nil
}

func (f *secretIDFlags) connect(cmd *cobra.Command) (*appRole, error) {
	r, err := f.load()
	if err != nil {
		return nil, err
	}
	r.login = cli.AsOperator(cmd, r.cfg)
	r.login.NoteElsewhere()
	return r, r.login.Connect(cmd.Context(), 0)
}

// command returns the command line `signet vault secret-id` with these words, for this
// configuration and login.
func (r *appRole) command(words string) string {
	keeper := ""
	if r.who.Name == "keeper" {
		keeper = " --keeper"
	}
	return fmt.Sprintf("signet vault secret-id %s --config %s%s", words, shellword.Quote(r.cfg.Path()), keeper)
}

// file returns the file of this host's secret id. If the configuration names a symbolic link,
// it returns the file that the link leads to, so that this is replaced and not the link.
func (r *appRole) file() (string, error) {
	file := r.auth.SecretID.File
	if file == "" {
		return "", cli.Usagef("%s.secret_id of %s is an %s, which no command can write: with --for HOST you get a token that shows a secret id once",
			r.who.Setting, r.cfg.Path(), r.auth.SecretID)
	}
	target, err := filepath.EvalSymlinks(file)
	if errors.Is(err, fs.ErrNotExist) {
		return file, nil
	}
	if err != nil {
		return "", err
	}
	info, err := os.Stat(target)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s, where %s.secret_id is looked for, is no regular file", file, r.who.Setting)
	}
	return target, nil
}

// write gets a secret id by calling secretID, and writes it into file, which is that of [appRole.file].
// If Vault refuses a login with the new secret id, the old file stays.
//
// A wrapping token shows a secret id only once. So write calls secretID only after it has made sure
// that there is room on the disk.
func (r *appRole) write(cmd *cobra.Command, file string, secretID func() (string, error)) error {
	older, statErr := os.Stat(file)
	var secretIDErr error // the error of secretID, which is returned as it is
	err := regularfile.Replace(file, func(f *os.File) error {
		if statErr == nil {
			if err := regularfile.CopyOwnerAndMode(f, older); err != nil {
				return err
			}
		}
		// Only a write shows that a disk is full. Vault's own secret ids have 36 bytes, but an operator can choose others.
		if err := overwrite(f, strings.Repeat(" ", 1<<10)); err != nil {
			return err
		}
		secret, err := secretID()
		if err != nil {
			secretIDErr = err
			return err
		}
		if err := overwrite(f, secret+"\n"); err != nil {
			return err
		}
		return r.checkLogin(cmd, f.Name())
	})
	if secretIDErr != nil {
		return secretIDErr
	}
	if err != nil {
		return fmt.Errorf("writing the secret id: %w", err)
	}
	if errors.Is(statErr, fs.ErrNotExist) {
		regularfile.CopyOwner(file, filepath.Dir(file)) // the service's user owns the directory, and must be able to read the file
	}
	return nil
}

func overwrite(f *os.File, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return errors.Join(err, f.Truncate(int64(len(text))), f.Sync())
}

// checkLogin logs in with the secret id in a file and the role id of this host. It returns an
// error if Vault refuses them, and nil if it could not find out: if Vault does not answer, or
// if this host has no role id yet.
func (r *appRole) checkLogin(cmd *cobra.Command, secretIDFile string) error {
	if _, err := r.auth.RoleID.Read(); err != nil {
		return nil
	}
	auth := r.auth
	auth.SecretID = config.Secret{File: secretIDFile}
	open, end := cli.OwnLogins(cmd, r.cfg.Vault)
	defer end()
	conn, err := open(auth)
	if err != nil {
		return err
	}
	_, err = conn.Read(cmd.Context(), "auth/token/lookup-self", nil)
	if !errors.Is(err, vaultapi.ErrLoginRejected) {
		return nil
	}
	return fmt.Errorf("%s stays as it was, for Vault at %s refuses the new secret id together with the role id in %s: one of them is of another role than %s; if somebody has deleted that role, `signet vault init --config %s %s` makes it again and writes new credentials, to be named under %s: %w",
		r.auth.SecretID, r.cfg.Vault.Address, r.auth.RoleID, r.path, shellword.Quote(r.cfg.Path()), r.who.Flag(), r.who.Setting, err)
}

// ownAccessor returns the accessor of this host's secret id. It returns "" if this host has no
// secret id, or if Vault does not know it.
func (r *appRole) ownAccessor(ctx context.Context) (string, error) {
	secret, err := r.auth.SecretID.Read()
	if errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("which secret id this host uses cannot be seen: run this as root, or as the service's user: %w", err)
	}
	if err != nil {
		return "", nil //nolint:nilerr // this host has no secret id
	}
	return secretid.AccessorOf(ctx, r.login.Conn, r.path, secret)
}

// hostName returns the name of this host, which Vault keeps with the host's secret ids. It returns
// "" if the name is not known: secret ids also work without one.
func hostName() string {
	name, _ := os.Hostname()
	return name
}
