package setupcmd

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"signet/admin/setup"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// packAuditor is like packOtherHost for the audit host, whose role it creates if necessary.
func (o *initOptions) packAuditor(cmd *cobra.Command, cfg *config.Config, text []byte) error {
	auth := cfg.Auditor.Auth
	roleFile, _ := filepath.Rel(o.Dir, auth.RoleID.File) // empty on error
	secretFile, _ := filepath.Rel(o.Dir, auth.SecretID.File)
	if !filepath.IsLocal(roleFile) || !filepath.IsLocal(secretFile) {
		return cli.Usagef("--for auditor requires auditor.vault.auth to use approle, with `role_id: {file: auditor/role_id}` and `secret_id: {file: auditor/secret_id}`")
	}
	files, err := setup.ForAuditor(cfg, text)
	if err != nil {
		return err
	}
	if o.ticket {
		cmd.PrintErrf("The archive contains no credentials. Ask the team that runs Vault for the auditor's role in docs/namespaces.md. On the audit host, save its RoleID in %s, and its unwrapped SecretID in %s.\n", roleFile, secretFile)
		files[filepath.Join(filepath.Dir(secretFile), ".gitignore")] = []byte("*\n") // creates the directory
		return files.WriteArchive(cmd.OutOrStdout())
	}
	if cfg.Vault.Namespace != "" {
		return cli.Usagef("the auditor's role belongs in the root namespace, because %s cannot hash values: add --ticket", cfg.Vault.Namespace)
	}
	id := vaultspec.Identity{Policy: cfg.Name.Auditor(), Login: connect.VaultLogin(auth)}
	role := &appRole{cfg: cfg, identity: id, path: id.Login.Role(id.Policy)}
	roleID, err := role.ensure(cmd)
	if errors.Is(err, vaultapi.ErrPermissionDenied) {
		return fmt.Errorf("%w; use an administrator's token, or update the setup token's policy with `vault policy write signet-operator deploy/vault/operator.hcl`", err)
	}
	if err != nil {
		return err
	}
	secret, err := o.createSecretID(cmd, role)
	if err != nil {
		return err
	}
	files[roleFile], files[secretFile] = []byte(roleID+"\n"), []byte(secret+"\n")
	return files.WriteArchive(cmd.OutOrStdout())
}

// ensure creates the role unless it exists, and returns its RoleID.
func (r *appRole) ensure(cmd *cobra.Command) (string, error) {
	ctx, login := cmd.Context(), cli.AsOperatorAt(cmd, r.cfg, r.cfg.Vault)
	if err := login.Connect(ctx, 0); err != nil {
		return "", err
	}
	_, err := login.Conn.Read(ctx, r.path, nil)
	if errors.Is(err, vaultapi.ErrNotFound) {
		_, err = login.Conn.Write(ctx, r.path, r.identity.RoleBody(), nil)
	}
	if err != nil {
		return "", err
	}
	var out struct {
		RoleID string `json:"role_id"`
	}
	_, err = login.Conn.Read(ctx, r.path+"/role-id", &out)
	return out.RoleID, err
}
