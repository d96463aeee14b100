package keyscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"signet/admin/keyadmin"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/redisstate"
	"signet/internal/shellword"
	"signet/server/connect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// New groups the commands for key rings.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "List, rotate, retire and revoke key versions by hand",
		Long: `List, rotate, retire, trim and revoke the key versions of the rings.

The commands use your own Vault token (VAULT_TOKEN or ~/.vault-token), which needs
the policy signet-key-operator. signet vault init makes it. VAULT_ADDR,
VAULT_NAMESPACE and VAULT_CACERT take precedence over the address, namespace and CA
in the configuration. The rings and Redis are those of the configuration. Only publish
needs neither a Vault token nor Redis.

Commands that change something print their plan, with one line for each write, and
ask whether to carry it out. With --dry-run they end after the plan, and with --yes
they do not ask. If stdin is no terminal, one of these two flags is required.
Keepers and other people may change a ring meanwhile. If the plan then no longer
fits, the command stops and says so. Run it again.

Plans, tables and public keys go to stdout. Notes, and a log of every write, go to
stderr. Exit codes: 0 done, or nothing to do; 1 failed or refused; 2 wrong usage.

Redis has the counters, the times at which the minimum versions were raised, and the
replicas' largest max_ttl. Without Redis, list shows - in place of these values, and
retire and trim need --force. Without Redis, revoke always makes a new version,
because a version that is published already might be revoked, too.`,
		Example: `  signet keys list --config signet.yaml
  signet keys revoke --config signet.yaml --ring signet-es256 --version 3`,
		PersistentPreRunE: cli.CheckFlags,
	}
	cmd.AddCommand(newKeysListCommand(), newKeysRotateCommand(), newKeysRetireCommand(), newKeysTrimCommand(), newKeysRevokeCommand(), newKeysPublishCommand())
	return cmd
}

// keysOptions are the flags of `signet keys list`, rotate, retire and trim. `signet keys list`
// changes no key, and has neither the flags of PlanOptions nor --force.
type keysOptions struct {
	cli.PlanOptions
	configPath string
	ring       string
	force      bool

	deletes bool // no flag: the command deletes versions for good, so the user must type the ring's name
}

// add adds the flags of all these commands.
func (o *keysOptions) add(cmd *cobra.Command) {
	cli.AddConfigFlag(cmd.Flags(), &o.configPath)
	cmd.Flags().StringVar(&o.ring, "ring", "", "the key ring")
}

// addForChange adds the flags of a command that changes a ring. forceHelp is the help of --force.
func (o *keysOptions) addForChange(cmd *cobra.Command, forceHelp string) {
	o.add(cmd)
	o.PlanOptions.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.force, "force", false, forceHelp)
}

// keys is what the commands of `signet keys` work with.
type keys struct {
	cmd      *cobra.Command
	cfg      *config.Config
	login    *cli.OperatorLogin
	vaultErr error // why Vault cannot be used; nil = it answers
	operator *keyadmin.Operator
	derived  []audit.Record // of the kids that Vault has derived for this command
	redis    redisstate.Client
}

// command returns the command line `signet keys` with these words, for this configuration.
func (k *keys) command(words string) string {
	return "signet keys " + words + " --config " + shellword.Quote(k.cfg.Path())
}

// close records the kids that Vault has derived, and closes the connection to Redis.
func (k *keys) close() {
	cli.AuditDerived(k.cmd, k.cfg.Audit, k.derived)
	_ = k.redis.Close()
}

// openKeys connects to Vault with the operator's token, and prepares the connection to Redis.
//
// A Vault that does not answer, or a missing token, only sets vaultErr, and the caller must look at it:
// `signet keys revoke` can put a kid on the revoked list in Redis all the same.
//
// otherSites are the configurations of sites that share this Vault, and have a Redis of their own.
func openKeys(cmd *cobra.Command, configPath string, otherSites ...string) (*keys, error) {
	cfg, err := config.Load(configPath)
	if err != nil {
		return nil, err
	}
	k := &keys{cmd: cmd, cfg: cfg, login: cli.AsOperator(cmd, cfg)}
	k.vaultErr = k.login.Connect(cmd.Context(), 0)
	var vault transit.ReadWriter = k.login.Conn // even if Vault does not answer: it may do so later
	if k.login.Conn == nil {                    // there is no token
		vault = noVault{fmt.Errorf("%w: %w", keyadmin.ErrNoLogin, k.vaultErr)}
	}
	if k.login.IsElsewhere() {
		k.note("this is about the Vault at %s (VAULT_ADDR), not that of the configuration, %s: what it shows is not remembered in Redis, and Redis' times do not count; "+
			"if it is the same one, use the configuration's address", k.login.Vault.Address, cfg.Vault.Address)
	}
	logger := slog.New(slog.NewJSONHandler(cmd.ErrOrStderr(), nil))
	client, err := connect.Redis(cfg.Redis, logger)
	if err != nil { // no reason to stop: a key can be revoked in Vault without Redis
		k.note("Redis is not used: %v", err)
		client = redisstate.Unreachable(errors.New("not used"))
	}
	k.redis = client
	shared := connect.SharedState(cfg, client, logger)
	k.operator = keyadmin.New(keyadmin.Config{
		Vault:       vault,
		Mount:       cfg.Vault.TransitMount,
		Rings:       cfg.Rings,
		RevokedKIDs: cfg.Keys.RevokedKIDs,
		Shared:      connect.KeyRingState(shared),
		Revoked:     shared.Revoked,
		Uses:        shared.Uses,
		OtherVault:  k.login.IsElsewhere(),
		BarElsewhere: func(ctx context.Context, kids []string) error {
			return k.revokeAtOtherSites(ctx, kids, otherSites)
		},
		Logger: logger,
		Did:    func(s keyadmin.Step) { k.cmd.Printf("done: %s\n", s) },
		Note:   func(r audit.Record) { k.derived = append(k.derived, r) },
	})
	return k, nil
}

// noVault takes the place of a connection to Vault that could not be made. Every request fails with
// the reason.
type noVault struct{ err error }

// Read implements transit.ReadWriter.
func (v noVault) Read(context.Context, string, any) (vaultapi.Meta, error) {
	return vaultapi.Meta{}, v.err
}

// Write implements transit.ReadWriter.
func (v noVault) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return vaultapi.Meta{}, v.err
}

// note prints a note to stderr.
func (k *keys) note(format string, args ...any) {
	k.cmd.PrintErrf("note: "+format+"\n", args...)
}

func (k *keys) notes(all []string) {
	for _, n := range all {
		k.note("%s", n)
	}
}

// explain turns an error about the chosen ring or version into wrong usage. To a refusal by
// Vault it adds the name of the policy that the token may lack.
func (k *keys) explain(err error) error {
	switch {
	case errors.Is(err, keyadmin.ErrChoice):
		return cli.Usagef("%w", err)
	case errors.Is(err, vaultapi.ErrPermissionDenied):
		return fmt.Errorf("%w; your token needs %s", err, k.policy())
	}
	return err
}

// policy returns the name of the policy that a token for `signet keys` needs, and where to find it. One that the operators
// have written themselves may lack a ring.
func (k *keys) policy() string {
	return fmt.Sprintf("the policy %s, which `signet vault init` makes, with blocks for each ring (deploy/vault/key-operator.hcl)", k.cfg.Name.KeyOperator())
}

// planMaker makes the plan of one command, such as `signet keys rotate`.
type planMaker func(context.Context, *keyadmin.Operator) (*keyadmin.Plan, error)

// change makes a plan and prints it, asks the user, carries the plan out, and prints the ring.
// Without --force it refuses a plan that has reasons against it.
func (o *keysOptions) change(cmd *cobra.Command, makePlan planMaker) error {
	ctx := cmd.Context()
	k, err := openKeys(cmd, o.configPath)
	if err != nil {
		return err
	}
	defer k.close()
	if k.vaultErr != nil {
		return k.vaultErr
	}
	plan, err := makePlan(ctx, k.operator)
	if err != nil {
		return k.explain(err)
	}
	k.printPlan(plan)
	if len(plan.Refusals) > 0 && !o.force {
		if o.DryRun {
			k.note("without --force this is refused%s", againAfter(plan))
			return nil
		}
		return fmt.Errorf("%w: nothing was done%s; --force does it all the same", keyadmin.ErrRefused, againAfter(plan))
	}
	if len(plan.Steps) == 0 {
		k.cmd.Println("Nothing to do.")
		return nil
	}
	if o.DryRun {
		return nil
	}
	word := "yes"
	if o.deletes {
		word = plan.Ring
	}
	if err := o.Confirm(ctx, cmd.InOrStdin(), cmd.OutOrStdout(), "Do this?", word); err != nil {
		return err
	}
	err = k.operator.Do(ctx, plan, o.force)
	k.login.Record(audit.Record{Ring: plan.Ring}, err)
	if err != nil {
		return k.explain(err)
	}
	k.printGone(plan.Ring, plan.Gone)
	hasMoreToDo := len(plan.Gone) == 0 && !plan.Again.IsZero()
	if hasMoreToDo {
		// This was `signet keys retire`, and could only raise min_encryption_version. No version
		// below that minimum signs, but the tokens that it has signed must expire before it can
		// retire. A new plan knows the time at which the minimum was raised, and so the time of the
		// retirement.
		next, err := makePlan(ctx, k.operator)
		if err != nil {
			return k.explain(err)
		}
		k.cmd.Printf("\nNot retired yet%s.\n", againAfter(next))
	}
	return k.printRing(ctx, plan.Ring)
}

// againAfter returns the end of a sentence that says when to run the command again. It returns ""
// if the command will have nothing more to do.
func againAfter(p *keyadmin.Plan) string {
	if p.Again.IsZero() {
		return ""
	}
	return "; run it again after " + cli.UTC(p.Again) + " UTC"
}

func (k *keys) printPlan(p *keyadmin.Plan) {
	k.notes(p.Notes)
	k.printSteps(p.Ring, p.Steps)
	for _, reason := range p.Refusals {
		k.note("ring %s: %s", p.Ring, reason)
	}
}

func (k *keys) printSteps(ring string, steps []keyadmin.Step) {
	if len(steps) > 0 {
		k.cmd.Printf("Ring %s:\n", ring)
	}
	for i, s := range steps {
		k.cmd.Printf("  %d. %s\n     %s\n", i+1, s, s.Means)
	}
}

// printGone prints the public keys of versions that the command has retired or deleted. Vault does
// not show these keys any more, and they are needed to verify old tokens, for example in an audit.
func (k *keys) printGone(ring string, gone []vaultkeys.KeyVersion) {
	for _, v := range gone {
		publicKey := cmp.Or(string(v.JWK()), "no public key: HS256 has none. If the version was retired earlier, the log of the keeper or command that retired it has the key")
		k.cmd.Printf("\nRing %s, version %d, kid %s, created %s:\n%s\n", ring, v.Version, cli.OrNone(v.KID), cli.UTC(v.CreatedAt), publicKey)
	}
}

// printRing prints the versions of a ring, without the revoked kids.
func (k *keys) printRing(ctx context.Context, ring string) error {
	listing, err := k.operator.List(ctx, ring)
	if err != nil {
		return k.explain(err)
	}
	k.cmd.Println()
	listing.Revoked = nil
	k.printTable(listing)
	return nil
}

func newKeysRotateCommand() *cobra.Command {
	var o keysOptions
	cmd := &cobra.Command{
		Use:         "rotate --config FILE [--ring RING]",
		Annotations: cli.Mutating,
		Short:       "Add a version to a ring: published now, it signs after publish_delay",
		Long: `Add a version to a ring. At first the version is only published. It signs when the
ring's publish_delay is over, and the plan says when that is. All tokens stay valid.

The command needs --force if an earlier version still waits to sign, or if the ring
has three live versions already. It needs --ring if there are several rings.`,
		Example: `  signet keys rotate --config signet.yaml --dry-run
  signet keys rotate --config signet.yaml --ring signet-es256 --yes`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.change(cmd, func(ctx context.Context, op *keyadmin.Operator) (*keyadmin.Plan, error) {
				return op.PlanRotate(ctx, o.ring)
			})
		},
	}
	o.addForChange(cmd, "also while a version waits to sign, or as a fourth live one")
	return cmd
}

func newKeysRetireCommand() *cobra.Command {
	var o keysOptions
	var to int
	cmd := &cobra.Command{
		Use:         "retire --config FILE [--ring RING] [--to VERSION]",
		Annotations: cli.Mutating,
		Short:       "Let old versions verify no more",
		Long: `Raise min_decryption_version. The versions below it leave the JWK set, and
introspection calls their tokens inactive. If you lower the minimum again, the
versions come back, unless they were trimmed. But the next keeper that runs retires
them again.

No live token becomes invalid: before the versions retire, they must have been below
min_encryption_version for max_ttl and retire_margin. If that is not so yet, the
command only raises min_encryption_version, and says when to run it again. A keeper
also does the rest. With --force, the versions retire at once. Without Redis nobody
knows since when they have not signed, so the command needs --force.

The public keys of the retired versions are printed and logged. Keep them.`,
		Example: `  signet keys retire --config signet.yaml --dry-run
  signet keys retire --config signet.yaml --ring signet-es256 --to 3`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if to < 0 {
				return cli.Usagef("--to %d: give the lowest version that stays", to)
			}
			return o.change(cmd, func(ctx context.Context, op *keyadmin.Operator) (*keyadmin.Plan, error) {
				return op.PlanRetire(ctx, keyadmin.Retire{Ring: o.ring, To: to, Force: o.force})
			})
		},
	}
	o.addForChange(cmd, "retire at once: live tokens die")
	cmd.Flags().IntVar(&to, "to", 0, "the lowest version that stays (default: the one that signs now)")
	return cmd
}

func newKeysTrimCommand() *cobra.Command {
	o := keysOptions{deletes: true}
	cmd := &cobra.Command{
		Use:         "trim --config FILE [--ring RING]",
		Annotations: cli.Mutating,
		Short:       "Delete retired versions for good",
		Long: `Delete every version below min_decryption_version for good. Lowering the minimum
does not bring the versions back after that. Only a backup of Vault does.

The command needs --force until the versions have been retired for max_ttl and
retire_margin. That time begins when Signet first saw that they were retired.
Without --yes, you must type the ring's name.

Vault does not list retired versions, so their public keys cannot be printed here.
signet keys retire prints and logs them, and the keeper logs them.`,
		Example: `  signet keys trim --config signet.yaml --dry-run
  signet keys trim --config signet.yaml --ring signet-es256`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.change(cmd, func(ctx context.Context, op *keyadmin.Operator) (*keyadmin.Plan, error) {
				return op.PlanTrim(ctx, o.ring)
			})
		},
	}
	o.addForChange(cmd, "also what has not been retired for long")
	return cmd
}
