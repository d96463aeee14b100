package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"signet/admin/keyadmin"
	"signet/cmd/signet/internal/cli"
	"signet/internal/duration"
)

// renameSteps follows the revocation of a ring that replicas reject, such as an exportable one.
// A replica that is restarted any earlier does not start.
const renameSteps = "rename the ring, run `signet vault init --narrow-policies`, and only then restart the replicas and keepers"

// printOutcome prints the removed public keys, and the result for each ring.
func (r *revocation) printOutcome(outcome *keyadmin.Outcome, failed bool) {
	summedUp := !failed && len(r.plan.Rings) > 0 // by each ring's result
	if len(r.foldedWrites) > 0 && !summedUp {
		r.cmd.Println()
		for _, s := range r.foldedWrites {
			r.printWrite(s)
		}
	}

	for _, ring := range r.plan.Rings {
		r.printRemoved(ring.Ring, outcome.Removed[ring.Ring])
		if version := outcome.SigningVersions[ring.Ring]; version > 0 {
			deleted := "have been deleted from Vault"
			if len(ring.Steps) == 0 {
				deleted = "were already gone from Vault"
			}
			next := fmt.Sprintf("Version %d is now the signing version", version)
			if ring.Unusable() {
				next = "Next, " + renameSteps
			}
			style := cli.Good
			if failed || ring.Unusable() {
				style = cli.Warning
			}
			style.Printf(r.cmd, "\nRing %s: the revoked versions %s. %s.\n", ring.Ring, deleted, next)
		}
	}
}

// printRings prints the state of the plan's rings. It keeps going if a ring cannot be read.
func (r *revocation) printRings(ctx context.Context) (errs error) {
	for _, ring := range r.plan.Rings {
		switch {
		case !r.brief: // a terminal has just been told which version signs
			listing, err := r.operator.List(ctx, ring.Ring)
			if err != nil {
				errs = errors.Join(errs, r.explain(err))
				continue
			}
			r.printRing(listing, "")
		case ring.Unusable():
			r.cmd.Println()
			r.printUnusable(ring.Ring)
		}
	}
	return errs
}

// printExposure prints how long verifiers may still accept the revoked keys. dropped names the
// replicas that no longer do, and may be empty.
func (r *revocation) printExposure(dropped string) {
	c := r.cfg.Keys
	row := func(who, howLong string) {
		cli.PrintLabeled(r.cmd, fmt.Sprintf("  %-38s", who), cli.Plain.Cell(howLong))
	}

	upTo := func(d time.Duration, settings string) string {
		if r.brief {
			return "up to " + duration.Format(d)
		}
		return "up to " + duration.Format(d) + " (" + settings + ")"
	}

	if !r.brief { // on a terminal, this continues the result
		r.cmd.Println()
	}
	cli.Heading.Printf(r.cmd, "Remaining exposure:\n")
	unconfirmed := "replicas"
	if dropped != "" {
		row("replicas that report to Redis", "have dropped the keys: "+dropped)
		unconfirmed = "any other replicas"
	}
	row(unconfirmed, upTo(c.RefreshInterval, "refresh_interval"))
	row("verifiers that cache the JWKS", upTo(c.RefreshInterval+c.JWKSMaxAge+c.StaleIfError,
		fmt.Sprintf("refresh_interval %s + jwks_max_age %s + stale_if_error %s", duration.Format(c.RefreshInterval), duration.Format(c.JWKSMaxAge), duration.Format(c.StaleIfError))))
	row("verifiers that ignore Cache-Control", "until they are restarted or refreshed")
	if len(c.Mirrors) > 0 {
		row("verifiers that use a JWKS mirror", "until you run signet keys publish and upload the result (see keys.copies)")
	}
	if time.Now().Before(c.Former.Until) {
		row("the former issuer's keys", "until you remove keys.former and restart the replicas; --all does not revoke them")
	}
}
