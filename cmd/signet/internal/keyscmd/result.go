package keyscmd

import (
	"cmp"
	"fmt"
	"slices"

	"signet/admin/keyadmin"
	"signet/cmd/signet/internal/cli"
	"signet/internal/duration"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

// onWrite reports a write as soon as it is done, because the next one may hang. A folded revocation
// saves it for printOutcome instead.
func (k *keysSession) onWrite(s keyadmin.Step) {
	if k.folded {
		k.foldedWrites = append(k.foldedWrites, s)
		return
	}
	k.printWrite(s)
}

func (k *keysSession) printWrite(s keyadmin.Step) {
	cli.PrintLabeled(k.cmd, "done: ", cli.Plain.Cell(s.String()))
}

func (k *keysSession) printChange(r changeResult) {
	printVerdict := func() {
		if r.next != nil {
			cli.Warning.Printf(k.cmd, "\nThe versions have not been retired yet%s.\n", retryHint(r.next))
		}
	}
	printRing := func() {
		if r.listing != nil {
			k.printRing(r.listing, r.summary)
		}
	}
	for _, printPart := range cli.InReadingOrder(k.cmd, printVerdict, printRing) {
		printPart()
	}
}

// printRemoved prints the public keys of retired or deleted versions. Vault stops listing them,
// but they are needed to verify old tokens, for example in an audit.
func (k *keysSession) printRemoved(ring string, removed []vaultkeys.KeyVersion) {
	reason := "Vault does not list a retired version; see the log of the keeper or command that retired it"
	if slices.ContainsFunc(k.cfg.Rings, func(r vaultkeys.RingConfig) bool { return r.Name == ring && r.Algorithm.Symmetric() }) {
		reason = "HS256 keys do not have one"
	}

	for _, v := range removed {
		jwk := string(v.JWK())
		title := fmt.Sprintf("Ring %s, version %d, kid %s, created %s:\n", ring, v.Version, cli.OrNone(v.KID), cli.Time(v.CreatedAt))
		switch {
		case k.brief && jwk != "":
			title = fmt.Sprintf("Save the public key of %s version %d for `signet audit trace --jwks`:\n", ring, v.Version)
		case k.brief: // the same for every version, so it appears once
			title = "Ring " + ring + ": "
		}

		text := title + cmp.Or(jwk, "no public key is available ("+reason+")")
		if !slices.Contains(k.printedKeys, text) { // see OnRemove
			k.printedKeys = append(k.printedKeys, text)
			cli.Printf(k.cmd, "\n%s\n", text) // a JWK has no spaces to wrap at
		}
	}
}

// printRing prints the versions of a ring but omits the list of revoked kids. In place of that
// table, a terminal gets summary, which is a [keyadmin.Plan.Result], and the next signing version.
func (k *keysSession) printRing(listing *keyadmin.Listing, summary string) {
	k.cmd.Println()
	switch r := &listing.Rings[0]; {
	case r.Unusable: // the table would say that a new version signs
		k.printUnusable(r.Name)
	case k.brief:
		cli.Printf(k.cmd, "%s of %s. %s\n", summary, r.Name, describeSigning(r))
	default:
		listing.Revoked = nil
		k.printTable(listing)
	}
}

// describeSigning names the newest version that signs or is waiting to.
func describeSigning(r *keyadmin.RingListing) string {
	for _, v := range r.Versions {
		if v.State == lifecycle.Active {
			return fmt.Sprintf("Version %d signs.", v.Version)
		}
		if v.State == lifecycle.Published {
			return fmt.Sprintf("Version %d starts signing in %s.", v.Version, duration.Short(v.SignsFrom.At.Sub(r.Now.Time)))
		}
	}
	return "No version can sign; see `signet keys list`."
}

func (k *keysSession) printUnusable(ring string) {
	cli.Bad.Printf(k.cmd, "Ring %s needs a new name. Until it has one, no replica can start, and revoking the versions in use stops the ring from issuing tokens. "+
		"See %s.\n", ring, transit.ExportedKeyGuide)
}
