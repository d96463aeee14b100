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

// packOtherHost writes the directory of a replica or a keeper on another host to stdout, as a tar
// archive. path is the signet.yaml of this host. The archive has the files that this signet.yaml
// names, and a new secret id for the other host. With --ticket the archive has no secret id, and
// packOtherHost prints to stderr how to request one.
func (o *initOptions) packOtherHost(cmd *cobra.Command, path string) error {
	out := cmd.OutOrStdout()
	if o.dryRun || cli.IsTerminal(cli.Stdout(cmd)) {
		return cli.Usagef("--for makes a login and writes a tar archive: add `| ssh HOST sudo tar -xm -C /etc/signet`, or `> FILE`")
	}
	if o.otherHost != "" && !vaultinit.HostName.MatchString(o.otherHost) {
		return cli.Usagef("--host %q: write the host's name, of letters, digits, '.', '-' and '_'", o.otherHost)
	}
	if err := o.prepareProcess(); err != nil {
		return err
	}
	cfg, text, err := o.otherConfiguration(path)
	if err != nil {
		return err
	}
	role, err := appRoleOf(cfg, o.otherRole == roleKeeper)
	if err != nil {
		return err
	}
	// The new secret id belongs into the file that signet.yaml names. That file must be inside the
	// directory. Otherwise the archive would overwrite the secret id of this host.
	secretFile, err := filepath.Rel(o.Dir, role.auth.SecretID.File)
	if err != nil || !filepath.IsLocal(secretFile) {
		return cli.Usagef("--for makes a secret_id for the other host, and %s names no file in its directory for one: write `secret_id: {file: credentials/secret_id}`", path)
	}
	files, err := filesForOtherHost(role, text)
	if err != nil {
		return err
	}
	if o.ticket {
		cmd.PrintErrf(`This directory has no secret id yet. Ask the team that runs Vault for the wrapping_token that this prints:

  %s

On the other host, `+"`signet vault secret-id unwrap --config DIRECTORY/signet.yaml`"+` takes it from standard input.
`, vaultinit.SecretIDRequest(role.path, role.owner(o.otherHost)))
		return files.WriteArchive(out)
	}
	secret, err := o.makeSecretID(cmd, role)
	if err != nil {
		return err
	}
	files[secretFile] = []byte(secret + "\n")
	return files.WriteArchive(out)
}

// otherConfiguration reads the signet.yaml at path, and returns it as the other host needs it. A
// replica gets it without the section keeper. A keeper needs that section, so otherConfiguration
// returns an error if it is missing.
func (o *initOptions) otherConfiguration(path string) (cfg *config.Config, text []byte, err error) {
	text, err = os.ReadFile(path) //nolint:gosec // G304: it is in the operator's directory
	if err != nil {
		return nil, nil, cli.Usagef("--for copies the directory of this host, which --dir names: %w", err)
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
	hasKeeper := cfg.Keeper != nil // also for a replica, if the section is written in a way that WithoutKeeper does not find
	if !known || wantsKeeper != hasKeeper {
		return nil, nil, cli.Usagef("--for %s: write replica, or keeper where %s has a section of that name, as a block", o.otherRole, path)
	}
	return cfg, text, nil
}

// filesForOtherHost returns signet.yaml and the files that it names. A replica also gets the
// clients file, and the key files that the clients file names.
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

// makeSecretID makes a secret id for the other host with the operator's token. It leaves an audit
// record of this, also of a failure.
func (o *initOptions) makeSecretID(cmd *cobra.Command, role *appRole) (string, error) {
	login := cli.AsOperatorAt(cmd, role.cfg, role.cfg.Vault)
	if err := login.Connect(cmd.Context(), 0); err != nil {
		return "", err
	}
	made, err := secretid.Create(cmd.Context(), login.Conn, role.path, role.owner(o.otherHost))
	if err != nil {
		err = login.Hint(fmt.Errorf("making a secret id: %w", err))
	}
	login.Record(audit.Record{}, err)
	return made.ID, err
}
