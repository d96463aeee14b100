package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/keyadmin"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/redisstate"
	"signet/internal/shellword"
	"signet/internal/strictyaml"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

// newKeysRevokeCommand returns the command that revokes versions of key rings.
func newKeysRevokeCommand() *cobra.Command {
	var o cli.PlanOptions
	var s keyadmin.Suspects
	var sites []string
	cmd := &cobra.Command{
		Use:         "revoke --config FILE (--ring RING --version N | --kid KID[,KID] | --all)",
		Annotations: cli.Mutating,
		Short:       "The emergency: kill a key now, and all of its tokens",
		Long: `Revoke a key at once. The command does this, in this order:

  1. It rotates the ring if no other version may sign.
  2. It puts the kid on the revoked list, which every replica obeys whatever Vault says.
  3. It raises both minimum versions above the suspect version.
  4. It trims the suspect version, and repeats that until Vault shows that it is gone.

Raising the minimums also revokes every older version, and the plan names them.

If Vault refuses step 1, nothing is done to that ring, because it would give no tokens.
The command then ends with exit code 1, and says which token it needs. With --force, it
bars the key all the same. --dry-run names the rights that your token lacks.

If Redis does not answer, the command does the steps in Vault all the same, and ends
with exit code 1. If Vault does not answer, the kid goes on the revoked list after 5
seconds, and --kid works without Vault. Its ring gives no tokens then until it has
another version.

After a failure, run the commands that are printed at the end. They do what is left.
The same command line may not be enough: once Vault has deleted a version, only --kid
puts its kid on the revoked list for certain.

--all revokes every version that exists now. Use it if keys may have been copied or
misused, and you do not know which keys. If somebody has left and nothing points to
misuse, signet keys rotate is enough. With --ring and --version, every version up to
that one is revoked. Use these flags to repeat --all, because the versions that were
made since then are not suspect. Several people may run --all at once: it spares a
version that another revocation has made in the last 10 seconds. That needs Redis. With
an HS256 ring, the runs must begin within 2 seconds, for which each of them waits.

Sites that share a Vault may have a Redis each, and so a revoked list each. Give
--config for each site. The kids then go on all of the lists. A site with a Vault of
its own also has keys of its own, so run the command for that site alone.

At the end, the command prints what only you can do: set revoked_kids in the
configuration, and see to the verifiers that trust the key for a while longer.`,
		Example: `  signet keys revoke --config signet.yaml --ring signet-es256 --version 3 --dry-run
  signet keys revoke --config signet.yaml --kid PC4QlcUYcW5I5nWsWfnfFQcGwWfIkPFwQbs0nrRcLlE
  signet keys revoke --config signet.yaml --all
  signet keys revoke --config signet.yaml --ring signet-es256 --version 3 --force
  signet keys revoke --config berlin.yaml --config paris.yaml --all`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return keysRevoke(cmd, &o, s, sites)
		},
	}
	o.AddFlags(cmd)
	flags := cmd.Flags()
	cli.AddSitesFlag(cmd, &sites)
	flags.StringVar(&s.Ring, "ring", "", "the key ring")
	flags.IntVar(&s.Version, "version", 0, "the version of the ring")
	flags.StringSliceVar(&s.KIDs, "kid", nil, "the kid of the key, wherever it is, or several with commas")
	flags.BoolVar(&s.All, "all", false, "every version that exists now, of the ring or of all rings")
	flags.BoolVar(&s.Rotate, "rotate", false, "sign with a new version even where a published one is not suspect")
	flags.BoolVar(&s.Force, "force", false, "bar the key even if Vault refuses to make another one: its ring then gives no tokens until it has one")
	flags.IntVar(&s.Above, "above", 0, "with --rotate: a version above this one is new enough (default: the latest now); the command to run again names it")
	return cmd
}

// keysRevoke plans a revocation, asks the user, and carries it out. sites are the paths of
// configurations. keysRevoke changes the keys in the Vault of the first site. At the other sites it
// only puts the kids on the revoked lists in Redis.
func keysRevoke(cmd *cobra.Command, o *cli.PlanOptions, s keyadmin.Suspects, sites []string) error {
	ctx := cmd.Context()
	k, err := openKeys(cmd, sites[0], sites[1:]...)
	if err != nil {
		return err
	}
	defer k.close()
	if k.vaultErr != nil {
		if len(s.KIDs) == 0 {
			return fmt.Errorf("%w; with --kid and --force, the key is barred all the same", k.vaultErr)
		}
		k.note("%v", k.vaultErr) // no reason to stop: a kid can be put on the revoked list without Vault
	}
	plan, err := k.operator.PlanRevoke(ctx, s)
	if err != nil {
		return k.explain(err)
	}
	k.printRevocation(plan)
	if !o.Yes || o.DryRun { // somebody reads the plan before it is carried out
		k.noteMissingRights(ctx, plan)
	}
	if o.DryRun {
		return nil
	}
	if isNothingLeft := len(plan.KIDs)+len(plan.Rings) == 0; isNothingLeft && len(plan.SparedKIDs) > 0 {
		return fmt.Errorf("%w:%s", k.explain(plan.Incomplete), commandsToRepeat("", sites, []keyadmin.Suspects{{KIDs: plan.SparedKIDs, Force: true}}, ""))
	}
	if err := o.Confirm(ctx, cmd.InOrStdin(), cmd.OutOrStdout(), "This cannot be undone. Do it?", "revoke"); err != nil {
		return err
	}
	k.cmd.Println()
	return k.revoke(cmd, plan, &s, sites)
}

// noteMissingRights prints which steps of the plan Vault would refuse to the user's token.
func (k *keys) noteMissingRights(ctx context.Context, plan *keyadmin.Revocations) {
	ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout) // an emergency must not wait for it
	defer cancel()
	missing, err := k.operator.MissingRights(ctx, plan)
	if err != nil {
		k.note("whether your token may do this is not known: %v", err)
		return
	}
	for _, path := range missing {
		k.note("your token may not write to %s", path)
	}
	mayNotRead := errors.Is(plan.Incomplete, vaultapi.ErrPermissionDenied)
	if mayNotRead || len(missing) > 0 {
		k.note("your token needs %s", k.policy())
	}
}

// revoke carries out a revocation at all sites. Then it prints what the user must still do: after a
// success by hand, and after a failure with the commands that finish the revocation.
func (k *keys) revoke(cmd *cobra.Command, plan *keyadmin.Revocations, s *keyadmin.Suspects, sites []string) error {
	ctx := cmd.Context()
	done, err := k.operator.Revoke(ctx, plan)
	defer func() { // at the end, because the user must first read what is left to do
		k.login.Record(audit.Record{Ring: s.Ring}, err)
	}()
	for _, r := range plan.Rings {
		k.printGone(r.Ring, done.Gone[r.Ring])
		if signs := done.Signs[r.Ring]; signs > 0 {
			k.cmd.Printf("\nRing %s: nothing of it is left in Vault. Version %d signs now.\n", r.Ring, signs)
		}
	}
	if err == nil {
		printErr := k.printLeft(ctx, plan)
		return errors.Join(printErr, k.checkUnlisted(plan, sites))
	}
	if len(done.Missing) > 0 { // without Redis, only the configuration can revoke these kids
		k.cmd.PrintErrf("\n*** NOT ON THE REVOKED LIST, for Redis cannot be written. Put this into the configuration of every replica NOW, and restart them:\n%s\n", revokedKIDs(done.Missing))
	}
	failure := k.explain(err)
	mayBeUnread := plan.Incomplete != nil && len(plan.Unlisted) > 0 // a ring that could not be read may have them
	if mayBeUnread || len(done.Signs)+len(done.Spared) < len(plan.Rings) {
		failure = fmt.Errorf("%w\nuntil all is done in Vault, a ring without another version that may sign gives no tokens", failure)
	}
	if len(done.Spared) > 0 {
		// Without --yes, so that each of these commands asks, even if somebody pastes everything that is printed here.
		failure = fmt.Errorf("%w\nto bar a key all the same, so that its ring gives no tokens until it has another version:%s", failure, commandsToRepeat("", sites, done.Spared, ""))
	}
	return fmt.Errorf("%w\nrun it again, it does what is left:%s", failure, commandsToRepeat("", sites, done.Left, " --yes"))
}

// checkUnlisted returns an error if VAULT_ADDR names another Vault than the configuration, and that Vault does not have
// a kid that is now on the revoked list. In the configuration's Vault the kid may be the one that signs, and no other
// version was made there.
func (k *keys) checkUnlisted(plan *keyadmin.Revocations, sites []string) error {
	kids := plan.Unlisted
	if len(kids) == 0 || !k.login.IsElsewhere() {
		return nil
	}
	return fmt.Errorf("the Vault at %s (VAULT_ADDR) does not have kid %s, which is now on the revoked list. If the configuration's Vault has it, its ring may give no tokens until you run this there:%s",
		k.login.Vault.Address, strings.Join(kids, ", "),
		commandsToRepeat("VAULT_ADDR= ", sites, []keyadmin.Suspects{{KIDs: kids}}, " --yes"))
}

// revokeAtOtherSites puts the kids on the revoked lists of other sites. Its error names the
// sites where that failed.
func (k *keys) revokeAtOtherSites(ctx context.Context, kids, configs []string) error {
	return cli.ForEachSite(configs, func(path string) error {
		cfg, err := config.Load(path)
		if err != nil {
			return err
		}
		client, err := connect.Redis(cfg.Redis, slog.New(slog.DiscardHandler))
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }()
		list := connect.SharedState(cfg, client, slog.Default()).Revoked
		for _, kid := range kids {
			if err := list.Revoke(ctx, kid, redisstate.Revocation{At: time.Now().UTC()}); err != nil {
				return err
			}
		}
		k.cmd.Printf("done: on the revoked list of %s too\n", path)
		if cfg.Vault.Address != k.cfg.Vault.Address {
			k.note("%s has another Vault, at %s, whose keys stay: revoke them with this configuration alone", path, cfg.Vault.Address)
		}
		return nil
	})
}

// printRevocation prints the plan: the kids for the revoked list and, for each ring, the
// versions that die and the writes to Vault.
func (k *keys) printRevocation(p *keyadmin.Revocations) {
	k.notes(p.Notes)
	if len(p.KIDs) > 0 {
		k.cmd.Println("Revoked list, so that no replica publishes, signs with or accepts them any more, whatever Vault says:")
	}
	for _, kid := range p.KIDs {
		k.cmd.Printf("  %s\n", kid.KID)
	}
	for i := range p.Rings {
		k.printRingRevocation(&p.Rings[i])
	}
}

func (k *keys) printRingRevocation(r *keyadmin.RingRevocation) {
	if len(r.Steps) == 0 {
		k.cmd.Printf("Ring %s: nothing is left to do in Vault.\n", r.Ring)
		return
	}
	for _, v := range r.Dying {
		fate := "dies with it, and its live tokens"
		if v.Suspect {
			fate = "is revoked, and its live tokens die"
		}
		k.cmd.Printf("Ring %s: version %d, %s, kid %s %s.\n", r.Ring, v.Version, v.State, cli.OrNone(v.KID), fate)
	}
	early := ""
	if r.Early {
		early = ", before its publish_delay is over: verifiers that have not fetched the JWK set since refuse its tokens until they do"
	}
	k.cmd.Printf("Ring %s: version %d signs then%s.\n", r.Ring, r.Next, early)
	k.printSteps(r.Ring, r.Steps)
}

// printLeft prints what the operator must still do by hand, how long verifiers may still accept the
// revoked keys, and the current state of the rings.
func (k *keys) printLeft(ctx context.Context, p *keyadmin.Revocations) (err error) {
	c := k.cfg.Keys
	if len(p.AllKIDs) > 0 {
		k.cmd.Printf("\nNow put this into the configuration of every replica, and restart them one by one, so that it holds without Redis too:\n%s", revokedKIDs(p.AllKIDs))
	}
	duration := strictyaml.FormatDuration // as in signet.yaml
	k.cmd.Printf(`
Exposure that is left:
  replicas                              up to %s (refresh_interval)
  verifiers that keep the JWK set       up to %s (refresh_interval %s + jwks_max_age %s + stale_if_error %s)
  verifiers that ignore Cache-Control   until they are restarted or told
`,
		duration(c.RefreshInterval),
		duration(c.RefreshInterval+c.JWKSMaxAge+c.StaleIfError),
		duration(c.RefreshInterval), duration(c.JWKSMaxAge), duration(c.StaleIfError))
	if len(c.Copies) > 0 {
		k.cmd.Println("  verifiers of a copy (keys.copies)     until you run signet keys publish and upload the result")
	}
	for _, r := range p.Rings {
		err = errors.Join(err, k.printRing(ctx, r.Ring)) // if a ring cannot be read, the others are still printed
	}
	return err
}

// revokedKIDs returns the lines of signet.yaml that revoke these kids.
func revokedKIDs(kids []string) string {
	return "  keys:\n    revoked_kids:\n      - " + strings.Join(kids, "\n      - ") + "\n"
}

// commandsToRepeat returns the commands that finish a revocation, each on a line of its own. variables are those of
// the environment that a command is to have, as a shell reads them.
//
// yes is " --yes" if the user has confirmed the revocation already. Without it, the first of several pasted commands
// would ask a question, and read the second command as the answer.
func commandsToRepeat(variables string, sites []string, left []keyadmin.Suspects, yes string) string {
	var configs strings.Builder
	for _, site := range sites {
		configs.WriteString(" --config " + shellword.Quote(site))
	}
	lines := make([]string, 0, len(left))
	for _, s := range left {
		lines = append(lines, fmt.Sprintf("\n  %ssignet keys revoke%s%s%s", variables, configs.String(), suspectFlags(&s), yes))
	}
	return strings.Join(slices.Compact(lines), "") // a ring's command may be that of its version too
}

// suspectFlags returns the flags of `signet keys revoke` that mean these suspects.
func suspectFlags(s *keyadmin.Suspects) string {
	var flags strings.Builder
	if s.Ring != "" {
		flags.WriteString(" --ring " + s.Ring)
	}
	if s.All {
		flags.WriteString(" --all")
	}
	if s.Version != 0 {
		fmt.Fprintf(&flags, " --version %d", s.Version)
	}
	if len(s.KIDs) > 0 {
		flags.WriteString(" --kid " + strings.Join(s.KIDs, ","))
	}
	if s.Rotate {
		flags.WriteString(" --rotate")
	}
	if s.Above != 0 {
		fmt.Fprintf(&flags, " --above %d", s.Above)
	}
	if s.Force {
		flags.WriteString(" --force")
	}
	return flags.String()
}
