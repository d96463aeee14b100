package setupcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"signet/admin/setup"
	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/deployment"
	"signet/internal/redisstate"
	"signet/internal/shellword"
	"signet/server/connect"
)

// initOptions are the flags of `signet init`, and the user's answers.
type initOptions struct {
	setup.Options // for a new signet.yaml: see init_questions.go

	client, audience string // of the first client, in clients.yaml

	otherRole string // --for: what another host is to run, "replica" or "keeper"; "" = init is for this host
	otherHost string // --host: its name

	dryRun bool
	ticket bool // write the commands for Vault to stdout, for another team to run

	// answers is the terminal on which the user has answered questions; nil = no question was
	// asked. A user who has answered questions must also confirm the plan for Vault.
	answers *bufio.Reader
}

// NewInit returns the command `signet init`.
func NewInit() *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init --issuer URL --vault URL --redis ADDRESS",
		Short: "Put Signet beside an existing Vault and Redis: configuration, keys, policies, a first client",
		Long: `Set Signet up for an existing Vault and Redis. The command writes signet.yaml and
clients.yaml, with a first client. It makes in Vault what they need (as signet vault
init does), and puts Signet's credentials where signet.yaml looks for them. Then it
checks the result (as signet vault check does), and prints the command that serves
tokens, and one that gets a token.

It uses your own Vault token (VAULT_TOKEN or ~/.vault-token). docs/vault.md has the
policy that the token needs. On a terminal, the command asks for each setting that
no flag gives, and then whether its plan is right. It may be run again: existing
files stay as they are, and so does what is right in Vault.

If Vault already has a deployment with the same --name and a different issuer, the
command stops before changing Vault. If that issuer is unknown, it warns and continues.

For a new signet.yaml, the command also reads REDIS_PASSWORD, VAULT_NAMESPACE and
VAULT_CACERT, and writes their values into the directory. If root runs the command,
the files belong to the owner of the directory. For /etc/signet, that is the
service's user.

If another team runs Vault, use --ticket, which needs no Vault token. It writes the
directory, and prints a shell script for that team. The team runs the script, and
hands back Signet's credentials.

With --for, the command writes the directory of another host to stdout, as a tar
archive. The other host is a replica, which signs, or a keeper, which rotates the
keys. The first host does both. The archive contains a secret id, which is like a
password: the other host logs in to Vault with it. With --ticket, the archive has no
secret id yet, and the request for one is printed to stderr.`,
		Example: `  signet init --issuer https://tokens.example.com --vault https://vault.example.com:8200 --redis rediss://redis.example.com:6379
  signet init --issuer http://127.0.0.1:8080 --vault http://127.0.0.1:8200 --redis 127.0.0.1:6379 --dry-run
  signet init --issuer https://tokens.example.com --vault https://vault.example.com:8200 --redis redis.example.com:6379 --ticket > ticket.sh
  signet init --dir /etc/signet --for replica --host app2
  signet init --name shop --dir shop --issuer https://shop.example.com --vault https://vault.example.com:8200 --redis rediss://redis.example.com:6379`,
		RunE: func(cmd *cobra.Command, _ []string) error { return signetInit(cmd, &o) },
	}
	flags := cmd.Flags()
	for _, s := range o.settings() {
		flags.StringVar(s.value, s.flag, s.preset, s.help)
	}
	flags.StringVar(&o.client, "client", "app", "the id of the first client")
	flags.StringVar(&o.audience, "audience", "api", "for whom its tokens are")
	flags.StringVar(&o.Dir, "dir", ".", "the directory to write to")
	flags.StringVar(&o.otherRole, "for", "", "write the directory of another host to stdout: replica or keeper")
	cli.Complete(cmd, "for", roleReplica, roleKeeper)
	flags.StringVar(&o.otherHost, "host", "", "with --for: the name of that host, under which signet vault secret-id list shows its secret id")
	flags.BoolVar(&o.ticket, "ticket", false, "write the directory, and to stdout a script for the team that runs Vault")
	flags.BoolVar(&o.dryRun, "dry-run", false, "print the files, and what would be done in Vault; change nothing")
	return cmd
}

// signetInit checks the flags, and then does one of four things. With --for it writes the directory
// of another host, with --dry-run it prints a preview, with --ticket it writes a script for the
// team that runs Vault, and without these flags it installs Signet.
func signetInit(cmd *cobra.Command, o *initOptions) error {
	if cmd.Flags().Changed("name") && o.Name == "" {
		return cli.Usagef("--name is empty: without the flag the name is %s", deployment.Default)
	}
	if o.otherHost != "" && o.otherRole == "" {
		return cli.Usagef("--host names the host of --for")
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	o.Dir = dir
	path := filepath.Join(o.Dir, "signet.yaml")
	if o.otherRole != "" {
		return o.packOtherHost(cmd, path)
	}
	cfg, newFiles, err := o.loadOrMake(cmd, path)
	if err != nil {
		return err
	}
	if o.ticket && newFiles == nil {
		return cli.Usagef("--ticket writes a new directory, and %s is there already: `signet vault init --config %s --dry-run` prints what to send, without a Vault token",
			path, shellword.Quote(path))
	}
	if _, err := setup.FirstClient(o.client, o.audience).YAML(); err != nil { // checks both flags before anything is written
		return cli.Usagef("--client, --audience: %w", cli.WithoutLineNumbers(err))
	}
	if note := cfg.PlainHTTP(); note != "" {
		cmd.PrintErrf("note: %s\n", note)
	}
	if o.dryRun {
		return o.preview(cmd, cfg, newFiles)
	}
	if newFiles != nil {
		if err := o.checkRedisPassword(cmd.Context(), cfg); err != nil {
			return err
		}
	}
	if err := o.prepareProcess(); err != nil {
		return err
	}
	if o.ticket {
		return o.writeTicket(cmd, cfg, newFiles)
	}
	return o.install(cmd, cfg, newFiles)
}

// loadOrMake loads the signet.yaml at path. If there is none, it makes a new configuration, and
// returns the files to write for it: signet.yaml and those that it names. Here and in the functions
// below, newFiles is nil if there was a signet.yaml already.
func (o *initOptions) loadOrMake(cmd *cobra.Command, path string) (cfg *config.Config, newFiles setup.Files, err error) {
	_, err = os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return o.makeConfiguration(cmd, path)
	}
	if err != nil {
		return nil, nil, cli.Usagef("--dir %s: %w", o.Dir, err)
	}
	cfg, err = config.Load(path)
	if err != nil {
		return nil, nil, err
	}
	if ignored := o.ignoredSettings(cmd, cfg); len(ignored) > 0 {
		cmd.PrintErrf("note: %s is there already and stays as it is. Ignored: %s. Change the file, or remove it to begin anew\n", path, strings.Join(ignored, ", "))
	}
	return cfg, nil, nil
}

// ignoredSettings returns the flags and variables that the user has set for a new signet.yaml, and
// that have no effect because there is a signet.yaml already.
func (o *initOptions) ignoredSettings(cmd *cobra.Command, cfg *config.Config) (ignored []string) {
	for _, s := range o.settings() {
		if cmd.Flags().Changed(s.flag) {
			ignored = append(ignored, "--"+s.flag)
		}
	}
	if password := os.Getenv("REDIS_PASSWORD"); password != "" {
		configured, err := cfg.Redis.Password.Read()
		if err != nil || configured != password {
			ignored = append(ignored, fmt.Sprintf("REDIS_PASSWORD (signet.yaml uses %s)", cfg.Redis.Password))
		}
	}
	return ignored
}

// makeConfiguration makes a configuration from the flags, from the environment, and from the
// user's answers if there is a terminal.
func (o *initOptions) makeConfiguration(cmd *cobra.Command, path string) (*config.Config, setup.Files, error) {
	o.Vault = cmp.Or(o.Vault, os.Getenv("VAULT_ADDR"))
	if stdin := cmd.InOrStdin(); cli.IsTerminal(stdin) {
		if err := o.ask(cmd.Context(), bufio.NewReader(stdin), cmd.ErrOrStderr()); err != nil {
			return nil, nil, err
		}
	}
	if flags := o.unanswered(); len(flags) > 0 {
		return nil, nil, cli.Usagef("%s: give a value; see %s --help", strings.Join(flags, ", "), cmd.CommandPath())
	}
	o.RedisPassword = os.Getenv("REDIS_PASSWORD")
	o.VaultCACert = os.Getenv("VAULT_CACERT")
	o.VaultNamespace = os.Getenv("VAULT_NAMESPACE")
	newFiles, err := o.Configuration(cmd.Context()) // the method of setup.Options, which writes the text of signet.yaml
	if _, ok := errors.AsType[*setup.OptionError](err); ok {
		return nil, nil, cli.Usagef("%w", err)
	}
	if err != nil {
		return nil, nil, err
	}
	cfg, err := config.Parse(path, newFiles["signet.yaml"])
	if err != nil {
		return nil, nil, cli.Usagef("no such configuration can be: %w", err)
	}
	return cfg, newFiles, nil
}

// checkRedisPassword returns an error if Redis wants a password and REDIS_PASSWORD does not have it. It is
// called before a new signet.yaml is written: the next run would keep that file, and ignore the variable. If
// Redis does not answer, checkRedisPassword returns nil, and the findings at the end say so.
func (o *initOptions) checkRedisPassword(ctx context.Context, cfg *config.Config) error {
	r := cfg.Redis // a copy
	r.Password = config.Secret{}
	if o.RedisPassword != "" { // the file that signet.yaml names is not written yet
		r.Password = config.Secret{Env: "REDIS_PASSWORD"}
	}
	if r.TLS != nil && o.RedisCA != "" { // signet.yaml may name a copy, which is not written yet
		withCA := *r.TLS
		withCA.CACert = o.RedisCA
		r.TLS = &withCA
	}
	client, err := connect.Redis(r, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil // see above
	}
	defer client.Close() //nolint:errcheck // nothing was written
	ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout)
	defer cancel()
	err = client.Ping(ctx).Err()
	switch {
	case !redisstate.IsAuthError(err):
		return nil
	case o.RedisPassword == "":
		return fmt.Errorf("redis at %s wants a password, and nothing was written: set REDIS_PASSWORD, and run this again; `sudo -E` keeps the variable", r.Addresses[0])
	}
	return fmt.Errorf("redis at %s refuses the password in REDIS_PASSWORD, and nothing was written: correct it, or name its user by --redis USER@HOST:PORT: %w", r.Addresses[0], err)
}

// prepareProcess makes sure that there is a Vault token of the operator, and lets root continue as
// the owner of the directory.
func (o *initOptions) prepareProcess() error {
	token, _, err := cli.OperatorToken()
	if err != nil && !o.ticket { // --ticket sends nothing to Vault
		if errors.Is(err, cli.ErrNoOperatorToken) {
			return fmt.Errorf("%w. If another team runs Vault, add --ticket", err)
		}
		return err
	}
	// For /etc/signet the owner is the service's user, who must be able to read the new files.
	owner, ok := setup.OwnerOf(o.Dir)
	if !ok || !setup.ServiceCanAccess(o.Dir) { // this process is not root's, or the directory is, or it is below /home
		return nil
	}
	if token != "" { // the token may be from root's ~/.vault-token, which the owner cannot read
		if err := os.Setenv("VAULT_TOKEN", token); err != nil {
			return err
		}
	}
	return owner.Become()
}

// preview prints the new signet.yaml if there is none yet, and what would be done in Vault. Without
// a Vault token it prints the commands for Vault instead.
func (o *initOptions) preview(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	if newFiles != nil {
		cmd.Printf("# ---- %s ----\n%s\n", cfg.Path(), newFiles["signet.yaml"])
	}
	if !exists(cfg.Clients.File) {
		cli.PrintDone(cmd, "would write", "clients", cfg.Clients.File+", with the client "+o.client)
	}
	return o.prepareVault(cmd, cfg, newFiles)
}

// writeTicket writes the directory without Signet's credentials for Vault. To stdout it writes the
// script with which the team that runs Vault makes these credentials. All other output goes to
// stderr, so that stdout can be sent to that team.
func (o *initOptions) writeTicket(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	script := cmd.OutOrStdout()
	cmd.SetOut(cmd.ErrOrStderr())
	if err := o.writeConfiguration(cmd, cfg, newFiles); err != nil {
		return err
	}
	for _, login := range []config.Auth{cfg.Vault.Auth, cfg.Keeper.Auth} { // a new configuration always has a keeper
		if err := os.MkdirAll(filepath.Dir(login.SecretID.File), 0o700); err != nil {
			return fmt.Errorf("making the directory of a login: %w", err)
		}
	}
	if _, err := o.writeFirstClient(cmd, cfg); err != nil {
		return err
	}
	cmd.Printf(`
Send the script to the team that runs Vault. For each of two logins it prints a role_id and a wrapping_token. Put each role_id into the file that the script's comments name. Then run these commands; the first two ask for the tokens:

  signet vault secret-id unwrap --config %s
  signet vault secret-id unwrap --config %[1]s --keeper
  signet vault check --config %[1]s
  signet serve --config %[1]s
`, shellword.Quote(cfg.Path()))
	// Run gets no connection to Vault here, so it writes commands for the other team.
	return vaultinit.Run(cmd.Context(), connect.VaultInitConfig(cfg, vaultinit.Config{DryRun: true, Host: hostName(), Out: script}))
}

// install writes the files, prepares Vault, makes the first client, and checks the result.
func (o *initOptions) install(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	if err := o.writeConfiguration(cmd, cfg, newFiles); err != nil {
		return err
	}
	if err := o.prepareVault(cmd, cfg, newFiles); err != nil {
		if removeErr := o.removeConfiguration(cmd, cfg.Path(), newFiles); removeErr != nil {
			return fmt.Errorf("%w; and what was written could not be removed: %w", err, removeErr)
		}
		return err
	}
	secret, err := o.writeFirstClient(cmd, cfg)
	if err != nil {
		return err
	}
	if err := o.checkResult(cmd, cfg); err != nil {
		return err
	}
	o.printNextSteps(cmd, cfg, secret)
	return nil
}

// writeConfiguration writes newFiles, and makes the directory of the issuance records. It does
// neither if newFiles is nil.
func (o *initOptions) writeConfiguration(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	if newFiles == nil {
		cli.PrintDone(cmd, "present", "configuration", cfg.Path())
		return cli.OutputError(cmd.OutOrStdout())
	}
	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return fmt.Errorf("making the configuration's directory: %w", err)
	}
	if err := os.MkdirAll(filepath.Join(o.Dir, "records"), 0o700); err != nil {
		return fmt.Errorf("making the directory of the issuance records: %w", err)
	}
	if err := newFiles.Write(o.Dir); err != nil {
		return fmt.Errorf("writing the configuration: %w", err)
	}
	cli.PrintDone(cmd, "written", "configuration", cfg.Path())
	printListeners(cmd, cfg)
	return cli.OutputError(cmd.OutOrStdout())
}

// printListeners prints where the new deployment listens, if the usual ports are taken on this machine.
func printListeners(cmd *cobra.Command, cfg *config.Config) {
	isTriedHere := strings.HasPrefix(cfg.Issuer, "http:") // then the issuer has the public address
	if isTriedHere && !setup.IsFree(cmd.Context(), cfg.Listen.Address) {
		cli.PrintDone(cmd, "TAKEN", "listen.address", cfg.Listen.Address+": end what listens there, or write another port into `issuer` and `listen`")
	}
	if !isTriedHere && cfg.Listen.Address != config.DefaultListenAddress {
		cli.PrintDone(cmd, "chosen", "listen.address", cfg.Listen.Address+", for "+config.DefaultListenAddress+" is taken")
	}
	if cfg.Ops.Address != config.DefaultOpsAddress {
		cli.PrintDone(cmd, "chosen", "ops.address", cfg.Ops.Address+", for "+config.DefaultOpsAddress+" is taken")
	}
}

// removeConfiguration removes newFiles after a failure in Vault. Otherwise the next run would find
// this signet.yaml and keep it, even if the user gives other values then.
func (o *initOptions) removeConfiguration(cmd *cobra.Command, path string, newFiles setup.Files) error {
	if newFiles == nil {
		return nil
	}
	for name := range newFiles {
		if err := os.Remove(filepath.Join(o.Dir, name)); err != nil {
			return err
		}
	}
	cli.PrintDone(cmd, "removed", "configuration", path+", for this run did not finish")
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// writeFirstClient writes the clients file with one client, and prints and returns that client's
// secret. If there is a clients file already, writeFirstClient leaves it as it is and returns "".
func (o *initOptions) writeFirstClient(cmd *cobra.Command, cfg *config.Config) (secret string, err error) {
	file := cfg.Clients.File
	if exists(file) {
		if _, err := cli.ReadClients(cfg); err != nil {
			return "", cli.MarkViolations(err)
		}
		if cmd.Flags().Changed("client") || cmd.Flags().Changed("audience") {
			cmd.PrintErrf("note: %s is there already and stays as it is, so --client and --audience are ignored. `signet client new --file %s` adds a client\n", file, shellword.Quote(file))
		}
		cli.PrintDone(cmd, "present", "clients", file)
		return "", nil
	}
	secret, err = setup.WriteClients(file, setup.FirstClient(o.client, o.audience))
	if err != nil {
		return "", err
	}
	cli.PrintDone(cmd, "written", "clients", file)
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "\nThe secret of the client %s, shown only now:\n\n  %s\n", o.client, secret)
	return secret, err
}

// printNextSteps prints the commands that start Signet, get a token, and set up another host.
// secret is the first client's secret; "" = there was a clients file already.
func (o *initOptions) printNextSteps(cmd *cobra.Command, cfg *config.Config, secret string) {
	_, port, _ := net.SplitHostPort(cfg.Listen.Address) // package config has checked it
	credentials := "ID:SECRET"
	if secret != "" {
		credentials = o.client + ":" + secret
	}
	serve := "signet serve --config " + shellword.Quote(cfg.Path())
	sudo := ""
	if o.Dir == "/etc/signet" && exists("/run/systemd/system") { // the package's service runs there
		serve = "sudo systemctl enable --now signet"
		sudo = "sudo -E " // with -E, sudo keeps the operator's VAULT_TOKEN
	}
	cmd.Printf(`
Serve:

  %s

and in another terminal get a token:

  curl -fsS -u %s http://127.0.0.1:%s/oauth2/token -d grant_type=client_credentials

Another host, which signs and does not rotate the keys, gets its directory from here:

  %ssignet init --dir %s --for replica --host HOST | ssh HOST sudo tar -xm -C %[5]s
`, serve, shellword.Quote(credentials), port, sudo, shellword.Quote(o.Dir))
}
