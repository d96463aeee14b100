package keyscmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/keyadmin"
	"signet/cmd/signet/internal/cli"
	"signet/vaultkeys/lifecycle"
)

func newKeysListCommand() *cobra.Command {
	var o keysOptions
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "list --config FILE",
		Short: "Show every version of every ring, and the revoked kids",
		Long: `Show every version of every ring, and then the revoked kids. Of a version, the
columns show:

  SIGNS FROM, UNTIL  when it signs new tokens
  RETIRES AT         when its last token has expired, so that it may retire
  AGE                its age, and the rotation period of the ring
  ISSUED             how many tokens it has signed
  INTROSPECTED       how often such tokens were introspected
  JWKS FETCHES       how many answers with a JWK set had its public key
  LAST ISSUED        when it signed its last token

Of a revoked kid, LIST shows whether it is in the configuration's revoked_kids, on
the revoked list in Redis, or both. VAULT shows whether a ring still has its version.

On a terminal, columns of versions that do not fit are left out.

Times are UTC, by Vault's clock. ~ marks a planned time, which depends on a step
that is still to be taken. ! marks a version that signs, or will sign, although its
rotation is overdue. !! marks a version that is older than two years. - means that a
value is not known, or does not apply, and -o json says why. The counters, and some
of the times, come from Redis.

In the JSON, state is published, active, retiring, retired, trimmed, or revoked (on
a revoked list, but still in Vault). If a version signs, or will sign, although it is
too old, over names the limit: rotation_period, or cryptoperiod (two years).
still_listed_by names the ring that still has a revoked version. null means that a
value is not known, or does not apply.`,
		Example: `  signet keys list --config signet.yaml
  signet keys list --config signet.yaml --ring signet-es256 -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			k, err := openKeys(cmd, o.configPath)
			if err != nil {
				return err
			}
			defer k.close()
			if k.vaultErr != nil {
				return k.vaultErr
			}
			listing, err := k.operator.List(cmd.Context(), o.ring)
			if listing == nil {
				return k.explain(err)
			}
			// If only some of the rings could be read, the listing has these, and err says why the
			// others are missing. Then both are printed.
			if format == cli.FormatJSON {
				return k.explain(errors.Join(err, cli.EncodeJSON(cmd.OutOrStdout(), listing)))
			}
			k.notes(listing.Notes)
			k.printTable(listing)
			return k.explain(err)
		},
	}
	o.add(cmd)
	format.AddFlags(cmd)
	return cmd
}

// On a terminal, printTable leaves out columns that do not fit, and says so. If there are revoked kids, it prints a
// second table with these, always whole: the last column may have a command that must be run.
func (k *keys) printTable(l *keyadmin.Listing) {
	versions := [][]string{{"RING", "VERSION", "KID", "STATE", "CREATED", "SIGNS FROM", "SIGNS UNTIL", "RETIRES AT", "AGE", "ISSUED", "INTROSPECTED", "JWKS FETCHES", "LAST ISSUED"}}
	for _, r := range l.Rings {
		for _, v := range r.Versions {
			cells := cli.CellsOf(r.Name, v.Version, v.KID, v.State, v.CreatedAt.Time, timeText(v.SignsFrom), timeText(v.SignsUntil), timeText(v.RetiresAt), ageText(&v, r.RotationPeriod))
			versions = append(versions, append(cells, useCells(v.Use)...))
		}
	}
	kept, leftOut := cli.FitTable(versions, cli.TerminalWidth(cli.Stdout(k.cmd)))
	t := cli.NewTable(k.cmd.OutOrStdout())
	for _, cells := range kept {
		t.Cells(cells)
	}
	if len(leftOut) > 0 {
		t.Row(fmt.Sprintf("(No room for %s: `%s | less -S` shows all columns.)", strings.Join(leftOut, ", "), k.command("list")))
	}
	if len(l.Revoked) > 0 {
		k.revokedRows(t, l)
	}
	_ = t.Flush() // cli.Run reports write errors
}

func (k *keys) revokedRows(t cli.Table, l *keyadmin.Listing) {
	t.Row()
	// AT is when the kid was revoked. LIST names the revoked lists that have the kid.
	t.Row("REVOKED KID", "RING", "VERSION", "AT", "LIST", "VAULT")
	for _, r := range l.Revoked {
		t.Row(r.KID, r.Ring, cli.KeyVersion(r.Version), r.At.Time, strings.Join(r.Lists, ","), k.inVault(&r, l))
	}
}

// inVault says whether Vault still has the version with a revoked kid. "Listed" means here that Vault
// lists the version in a ring, and not that the kid is on a revoked list.
func (k *keys) inVault(r *keyadmin.RevokedKID, l *keyadmin.Listing) string {
	switch {
	case r.ListedBy != "":
		return "STILL LISTED by " + r.ListedBy + ": " + k.command("revoke --kid "+r.KID)
	case r.IsUntrimmed:
		return "NOT DELETED: " + k.command(fmt.Sprintf("revoke --ring %s --version %d", r.Ring, r.Version))
	case l.Complete: // every ring was read
		return "gone"
	}
	return cli.None
}

// timeText puts a ~ before a time that is only planned.
func timeText(w keyadmin.When) string {
	if w.At.IsZero() || !w.Planned {
		return cli.UTC(w.At)
	}
	return "~" + cli.UTC(w.At)
}

func ageText(v *keyadmin.VersionListing, period keyadmin.Seconds) string {
	if v.Age == nil {
		return cli.None
	}
	text := cli.DurationText(time.Duration(*v.Age)) + " of " + cli.DurationText(time.Duration(period))
	switch v.Over {
	case lifecycle.RotationPeriodLimit:
		text += " !"
	case lifecycle.CryptoperiodLimit:
		text += " !!"
	case lifecycle.NoLimit:
	}
	return text
}

// useCells returns the cells with the counters of a kid: how many tokens with the kid were issued, how often
// such tokens were introspected, and how many answers with a JWK set had the kid. The last cell is when the
// last token was issued. u is nil if the counters are not known.
func useCells(u *keyadmin.Use) []string {
	if u == nil {
		return []string{cli.None, cli.None, cli.None, cli.None}
	}
	return cli.CellsOf(u.Issued, u.Introspected, u.Fetched, u.LastIssued.Time)
}
