package keyscmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"signet/admin/replicas"
	"signet/cmd/signet/internal/cli"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultspec"
)

// logKIDs writes kids to the revocation log.
func (k *keysSession) logKIDs(ctx context.Context, kids []string) error {
	ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout)
	defer cancel()
	if err := k.log.Log.AppendKIDs(ctx, kids); err != nil {
		// Without wrapping, a denial does not pass for a missing rule of a ring.
		return fmt.Errorf("%s; %s", err.Error(), cli.LogRemedy(k.cfg, err))
	}
	return nil
}

// kidsInUse returns the kids that the replicas report, the former issuer's, and those of the JWT
// profiles' keys. A key operator may not read the last of these, but the host's login may.
func (k *keysSession) kidsInUse(ctx context.Context) (kids []string, err error) {
	reports, err := replicas.Compare(ctx, k.reports(), replicas.Files{})
	if err != nil {
		return nil, err
	}
	for _, r := range reports.Replicas {
		kids = append(kids, r.KIDs()...)
		kids = append(kids, r.JWKS...)
	}

	former, _ := k.cfg.Keys.Former.Keys(time.Now()) // only the replicas may have the file
	for _, key := range former {
		kids = append(kids, key.KID)
	}

	for _, key := range vaultspec.KeysOf(k.cfg.JWTs) {
		read, err := vaultkeys.ReadRing(ctx, k.log, transit.Paths{Mount: k.cfg.Vault.TransitMount}, &key.RingConfig, time.Now)
		if err != nil {
			return nil, err
		}
		for _, version := range read.ListedVersions {
			kids = append(kids, version.KID)
		}
	}
	return kids, nil
}

// checkKnown returns an error if a requested kid must be mistyped. The outcome says what happens
// to it anyway.
func (r *revocation) checkKnown(outcome string) error {
	if len(r.plan.Unknown) == 0 {
		return nil
	}
	return fmt.Errorf("this deployment has never known the kid %s, so the key that you meant may still be in use; %s; compare it with `signet keys list`",
		strings.Join(r.plan.Unknown, ", "), outcome)
}
