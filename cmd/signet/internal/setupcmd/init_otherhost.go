package setupcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"signet/admin/secretid"
	"signet/admin/setup"
	"signet/admin/vaultinit"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

// The values of --for.
const (
	roleReplica = "replica"
	roleKeeper  = "keeper"
)

// packOtherHost writes a tar archive for another host to stdout. It contains the signet.yaml
// at path, the files that it refers to, and a new SecretID. With --ticket, it prints how to
// request the SecretID instead.
func (o *initOptions) packOtherHost(cmd *cobra.Command, path string) error {
	out := cmd.OutOrStdout()
	if o.dryRun || cli.IsTerminal(cli.Stdout(cmd)) {
		return cli.Usagef("--for creates a SecretID and writes a tar archive: omit --dry-run, and add `| ssh HOST sudo tar -xm -C /etc/signet` or `> FILE`")
	}
	if o.otherHost != "" && !vaultinit.HostName.MatchString(o.otherHost) {
		return cli.Usagef("--host %q: use only letters, digits, '.', '-' and '_'", o.otherHost)
	}
	if err := o.prepareProcess(); err != nil {
		return err
	}
	cfg, text, err := o.otherHostConfig(path)
	if err != nil {
		return err
	}
	role, err := appRoleOf(cfg, o.otherRole == roleKeeper)
	if err != nil {
		return err
	}
	// The SecretID file must be inside the configuration directory. Otherwise the archive would
	// overwrite this host's SecretID.
	secretFile, err := filepath.Rel(o.Dir, role.auth.SecretID.File)
	if err != nil || !filepath.IsLocal(secretFile) {
		return cli.Usagef("--for requires the secret_id file to be in the directory of %s: set `secret_id: {file: credentials/secret_id}`", path)
	}
	files, err := filesForOtherHost(role, text)
	if err != nil {
		return err
	}
	if o.ticket {
		cmd.PrintErrf(`The archive has no SecretID. Ask the team that runs Vault to run this command and send you the wrapping_token:

  %s

On the other host, pass the token to `+"`signet vault secret-id unwrap --config DIRECTORY/signet.yaml`"+` on stdin.
`, vaultinit.SecretIDRequest(role.path, role.owner(o.otherHost)))
		return files.WriteArchive(out)
	}
	secret, err := o.createSecretID(cmd, role)
	if err != nil {
		return err
	}
	files[secretFile] = []byte(secret + "\n")
	return files.WriteArchive(out)
}

// otherHostConfig adapts the signet.yaml at path for the other host. It removes the keeper
// section for a replica, and requires that section for a keeper.
func (o *initOptions) otherHostConfig(path string) (cfg *config.Config, text []byte, err error) {
	text, err = os.ReadFile(path) //nolint:gosec // G304: the operator chooses the path
	if err != nil {
		return nil, nil, cli.Usagef("--for copies this host's directory, given by --dir: %w", err)
	}
	if o.otherRole != roleKeeper {
		text = setup.WithoutKeeper(text)
	}
	cfg, err = config.Parse(path, text)
	if err != nil {
		return nil, nil, err
	}
	known := o.otherRole == roleReplica || o.otherRole == roleKeeper
	wantsKeeper := o.otherRole == roleKeeper
	hasKeeper := cfg.Keeper != nil // also true for a replica if WithoutKeeper did not recognize the section
	if !known || wantsKeeper != hasKeeper {
		return nil, nil, cli.Usagef("--for %s: use replica or keeper; keeper requires a keeper section in %s, and that section must be in block style", o.otherRole, path)
	}
	return cfg, text, nil
}

// filesForOtherHost returns signet.yaml and the files it refers to. A replica also gets the
// clients file and its key files.
func filesForOtherHost(role *appRole, text []byte) (setup.Files, error) {
	if role.cfg.Keeper != nil {
		return setup.ForOtherHost(role.cfg, role.auth, text, nil)
	}
	registry, err := cli.ReadClients(role.cfg)
	if err != nil {
		return nil, cli.MarkViolations(err)
	}
	return setup.ForOtherHost(role.cfg, role.auth, text, registry.KeyFiles())
}

// createSecretID creates a SecretID for the other host and records the attempt.
func (o *initOptions) createSecretID(cmd *cobra.Command, role *appRole) (string, error) {
	login := cli.AsOperatorAt(cmd, role.cfg, role.cfg.Vault)
	if err := login.Connect(cmd.Context(), 0); err != nil {
		return "", err
	}
	created, err := secretid.Create(cmd.Context(), login.Conn, role.path, role.owner(o.otherHost))
	if err != nil {
		err = login.Hint(fmt.Errorf("creating a SecretID: %w", err))
	}
	login.Record(audit.Record{}, err)
	return created.ID, err
}
