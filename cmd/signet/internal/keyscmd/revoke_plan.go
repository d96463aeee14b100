package keyscmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/admin/keyadmin"
	"signet/cmd/signet/internal/cli"
)

// printRevocation prints the kids to revoke and, for each ring, the affected versions and the
// writes to Vault. A folded plan has no writes, and names each kid once.
func (r *revocation) printRevocation() {
	cli.PrintNotes(r.cmd, r.plan.Notes...)

	r.printKIDs(r.plan.KIDs, "Add to the revocation list (replicas will no longer publish, use or accept these keys, regardless of their state in Vault):")
	for _, ring := range r.plan.Rings {
		r.printRingRevocation(&ring)
		r.printKIDs(ring.Deferred, "Then add to the revocation list, once Vault no longer has these keys, so that a restore cannot bring them back:")
	}
	if r.target.All && r.target.Ring == "" {
		r.warnUnreachedKeys()
	}
}

// endPlan separates a confirmed plan from the writes that follow it.
func (r *revocation) endPlan() {
	if !r.folded {
		r.cmd.Println()
	}
}

// printKIDs prints a list of the plan's kids, unless it is empty.
func (r *revocation) printKIDs(kids []keyadmin.RevokedKID, title string) {
	if r.folded {
		kids = slices.Clone(kids)
		for _, ring := range r.plan.Rings {
			for _, v := range ring.Affected { // printRingRevocation names these
				kids = slices.DeleteFunc(kids, func(kid keyadmin.RevokedKID) bool { return kid.KID == v.KID })
			}
		}
	}

	if len(kids) > 0 {
		cli.Printf(r.cmd, "%s\n", title)
	}
	for _, kid := range kids {
		r.cmd.Printf("  %s\n", kid.KID)
	}
}

func (k *keysSession) printRingRevocation(r *keyadmin.RingRevocation) {
	if len(r.Steps) == 0 {
		k.cmd.Printf("Ring %s: nothing left to do in Vault.\n", r.Ring)
		return
	}

	if k.folded {
		cli.Heading.Printf(k.cmd, "Ring %s:\n", r.Ring)
	}
	for _, v := range r.Affected {
		outcome := "will be deleted along with the revoked versions, invalidating its live tokens"
		if v.Suspect {
			outcome = "will be revoked, invalidating its live tokens"
		}
		k.printEffect(r.Ring, fmt.Sprintf("version %d (%s, kid %s) %s", v.Version, v.State, cli.OrNone(v.KID), outcome))
	}

	if k.folded {
		k.printEffect(r.Ring, r.Steps[len(r.Steps)-1].Effect) // the trim, which includes retired versions
	}
	k.printNextVersion(r)
	if !k.folded {
		k.printSteps(r.Ring, r.Steps)
	}
}

// printEffect prints one effect of a revocation, which in a folded plan is below the ring's name.
func (k *keysSession) printEffect(ring, effect string) {
	if k.folded {
		cli.PrintLabeled(k.cmd, "  - ", cli.Plain.Cell(effect))
		return
	}
	cli.Printf(k.cmd, "Ring %s: %s.\n", ring, effect)
}

// printNextVersion says which version will sign after the revocation.
func (k *keysSession) printNextVersion(r *keyadmin.RingRevocation) {
	if r.Unusable() {
		k.printUnusable(r.Ring)
		return
	}

	action := "take over signing"
	if r.AlreadySigning {
		action = "continue to sign"
	}
	k.printEffect(r.Ring, fmt.Sprintf("version %d will %s", r.Next, action))
	if r.Early { // on stdout, because it is part of the plan
		cli.LabelWarning.Printf(k.cmd, "version %d signs before its publish_delay has passed; verifiers will reject its tokens until they refresh the JWKS", r.Next)
	}
}

// warnUnreachedKeys names the keys that are in no ring, and that --all therefore skips.
func (k *keysSession) warnUnreachedKeys() {
	former, err := k.cfg.Keys.Former.Keys(time.Now())
	var names []string
	for _, key := range former {
		names = append(names, strconv.Quote(key.KID))
	}
	if err != nil { // a revocation must not depend on the file, which only the replicas may have
		names = []string{"in " + k.cfg.Keys.Former.File}
	}
	if len(names) > 0 {
		k.warn("--all does not revoke the former issuer's keys (%s); if they may have leaked, remove keys.former and restart the replicas one at a time, which invalidates that issuer's tokens",
			strings.Join(names, ", "))
	}

	for _, profile := range k.cfg.JWTs {
		k.warn("--all does not revoke the key %s of the profile %s; if it may have been misused, see docs/integrate/third-parties.md#rotate-a-profiles-key", profile.Key, profile.Name)
	}
}
