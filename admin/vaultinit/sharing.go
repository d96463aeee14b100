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
// otherwise sets s.sharingWarning.
func (s *planner) checkSharing(ctx context.Context) error {
	if !s.cfg.Fresh || !s.sharesKeys {
		return nil
	}
	evidence := "Its issuer is unknown, because no SecretID that your token can list records one."
	for _, id := range s.cfg.Identities() {
		recorded, err := s.recordedIssuers(ctx, id)
		if err != nil {
			return fmt.Errorf("listing the SecretIDs of %s: %w", id.Policy, err)
		}
		for _, info := range recorded {
			if info.Issuer() != s.cfg.IssuerURL {
				return fmt.Errorf("a deployment named %s already exists in Vault with the issuer %q, not %q (recorded in SecretID accessor %s of %s). "+
					"To set up a separate service, run this again with --name NAME. "+
					"To add a host to that deployment, run `signet init --for replica` on one of its hosts",
					s.cfg.Name, info.Issuer(), s.cfg.IssuerURL, info.Accessor, id.Policy)
			}
			evidence = "It has the same issuer."
		}
	}
	s.sharingWarning = fmt.Sprintf("Warning: a deployment named %s already exists in Vault. %s\n"+
		"This configuration shares its keys, refresh tokens and sessions, as expected for a replica or for a retry\n"+
		"of a failed `signet init`. To set up a separate service, remove any files written here\n"+
		"and run this again with --name NAME.\n", s.cfg.Name, evidence)
	return nil
}

// recordedIssuers returns the SecretIDs of id's role that record an issuer.
//
// It omits the SecretID that this host already holds, so that a failed run can be retried
// with a corrected issuer. It returns nothing if the token may not list SecretIDs, which
// early versions of the operator policy do not allow.
func (s *planner) recordedIssuers(ctx context.Context, id Identity) ([]secretid.Info, error) {
	if id.Login.Method != AppRole {
		return nil, nil
	}
	role := id.Login.Role(id.Policy)
	if exists, err := s.find(ctx, role, nil); !exists {
		return nil, err
	}
	all, err := secretid.List(ctx, s.cfg.Conn, role)
	if errors.Is(err, vaultapi.ErrPermissionDenied) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	own, err := s.ownAccessor(ctx, role, id.Login.SecretIDFile)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(info secretid.Info) bool { return info.Issuer() == "" || info.Accessor == own }), nil
}

// ownAccessor returns the accessor of the SecretID in file, or "" if file does not hold a
// valid one.
func (s *planner) ownAccessor(ctx context.Context, role, file string) (string, error) {
	text, _ := os.ReadFile(file) //nolint:gosec // G304: the path comes from the configuration
	secret := strings.TrimSpace(string(text))
	if secret == "" {
		return "", nil
	}
	return secretid.AccessorOf(ctx, s.cfg.Conn, role, secret)
}
