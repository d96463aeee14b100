package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"signet/admin/secretid"
	"signet/vaultkeys/vaultapi"
)

// checkSharing keeps a new configuration from joining an existing deployment unnoticed.
// It returns an error if any of the deployment's SecretIDs records a different issuer, and
// otherwise sets p.sharingWarning.
func (p *planner) checkSharing(ctx context.Context) error {
	if !p.cfg.Fresh || !p.sharesKeys {
		return nil
	}
	evidence := "Its issuer is unknown, because no SecretID that your token can list records one."
	for _, id := range p.cfg.Identities() {
		recorded, err := p.recordedIssuers(ctx, id)
		if err != nil {
			return fmt.Errorf("listing the SecretIDs of %s: %w", id.Policy, err)
		}
		for _, info := range recorded {
			if info.Issuer() != p.cfg.IssuerURL {
				return fmt.Errorf("a deployment named %s already exists in Vault with the issuer %q, not %q (recorded in SecretID accessor %s of %s). "+
					"To set up a separate service, run this again with --name NAME. "+
					"To add a host to that deployment, run `signet init --for replica` on one of its hosts",
					p.cfg.Name, info.Issuer(), p.cfg.IssuerURL, info.Accessor, id.Policy)
			}
			evidence = "It has the same issuer."
		}
	}
	p.sharingWarning = fmt.Sprintf("Warning: a deployment named %s already exists in Vault. %s\n"+
		"This configuration shares its keys, refresh tokens and sessions, as expected for a replica or for a retry\n"+
		"of a failed `signet init`. To set up a separate service, remove any files written here\n"+
		"and run this again with --name NAME.\n", p.cfg.Name, evidence)
	return nil
}

// recordedIssuers returns the SecretIDs of id's role that record an issuer.
//
// It omits the SecretID that this host already holds, so that a failed run can be retried
// with a corrected issuer. It returns nothing if the token may not list SecretIDs, as is the
// case with early versions of the operator policy.
func (p *planner) recordedIssuers(ctx context.Context, id Identity) ([]secretid.Info, error) {
	if id.Login.Method != AppRole {
		return nil, nil
	}
	role := id.Login.Role(id.Policy)
	if exists, err := p.find(ctx, role, nil); !exists {
		return nil, err
	}
	all, err := secretid.List(ctx, p.cfg.Conn, role)
	if errors.Is(err, vaultapi.ErrPermissionDenied) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	own, err := p.ownAccessor(ctx, role, id.Login.SecretIDFile)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(info secretid.Info) bool { return info.Issuer() == "" || info.Accessor == own }), nil
}

// ownAccessor returns the accessor of the SecretID in file, or "" if file does not hold a
// valid one.
func (p *planner) ownAccessor(ctx context.Context, role, file string) (string, error) {
	text, _ := os.ReadFile(file) //nolint:gosec // G304: the path comes from the configuration
	secret := strings.TrimSpace(string(text))
	if secret == "" {
		return "", nil
	}
	return secretid.AccessorOf(ctx, p.cfg.Conn, role, secret)
}
