package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"signet/admin/secretid"
	"signet/internal/logsafe"
	"signet/internal/textfile"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// checkSharing prevents a new configuration from silently joining an existing deployment.
// It returns an error if another host's SecretID has a different issuer URL in its
// metadata, and adds a warning if none does.
func (p *planner) checkSharing(ctx context.Context) error {
	if !p.cfg.Fresh || !p.sharesKeys {
		return nil
	}

	var foundOwn, foundOther bool
	for _, id := range p.cfg.Identities() {
		recorded, own, err := p.secretIDsWithIssuer(ctx, id)
		if err != nil {
			return fmt.Errorf("listing the SecretIDs of %s: %w", id.Policy, err)
		}
		for _, info := range recorded {
			if info.Accessor == own { // a failed run can be retried with a corrected issuer URL
				foundOwn = true
				continue
			}
			if info.Issuer() != p.cfg.IssuerURL {
				return fmt.Errorf("a deployment named %s already exists in Vault with the issuer %q, not %q%s (according to the metadata of the SecretID with accessor %s in role %s). "+
					"To set up a separate service, rerun this command with --name NAME. "+
					"To add a host to that deployment, run `signet init --for replica` on one of its hosts",
					p.cfg.Name, info.Issuer(), p.cfg.IssuerURL, logsafe.Difference(info.Issuer(), p.cfg.IssuerURL), info.Accessor, id.Policy)
			}
			foundOther = true
		}
	}

	evidence := "Its issuer URL is unknown, because none of the SecretIDs visible to your token has an issuer in its metadata."
	if foundOther {
		evidence = "It has the same issuer URL."
	} else if foundOwn {
		evidence = "Only this host's own SecretIDs name an issuer URL, so the URL was not compared."
	}
	p.warnings = append(p.warnings, fmt.Sprintf("a deployment named %s already exists in Vault. %s\n"+
		"This configuration shares its keys, refresh tokens and sessions. This is expected if you are adding a replica\n"+
		"or retrying a failed `signet init`. To set up a separate service, remove any files that this command wrote\n"+
		"and rerun it with --name NAME.\n", p.cfg.Name, evidence))
	return nil
}

// secretIDsWithIssuer returns the SecretIDs that belong to id's AppRole and have an issuer
// URL in their metadata, and the accessor of the SecretID that this host holds, if any.
//
// It returns none if the Vault token is not allowed to list SecretIDs, as is the case with
// early versions of the operator policy.
func (p *planner) secretIDsWithIssuer(ctx context.Context, id vaultspec.Identity) (recorded []secretid.Info, own string, err error) {
	if id.Login.Method != vaultspec.AppRole {
		return nil, "", nil
	}
	role := id.Login.Role(id.Policy)
	if exists, err := p.find(ctx, role, nil); !exists {
		return nil, "", err
	}

	all, err := secretid.List(ctx, p.cfg.Conn, role)
	if errors.Is(err, vaultapi.ErrPermissionDenied) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}

	own, err = p.ownAccessor(ctx, role, id.Login.SecretIDFile)
	return slices.DeleteFunc(all, func(info secretid.Info) bool { return info.Issuer() == "" }), own, err
}

// ownAccessor returns the accessor of the SecretID stored in file, or "" if the file does
// not hold a valid SecretID.
func (p *planner) ownAccessor(ctx context.Context, role, file string) (string, error) {
	text, _ := os.ReadFile(file)    //nolint:gosec // G304: the path comes from the configuration
	text, _ = textfile.Decode(text) // the login reports an unusable file
	secret := strings.TrimSpace(string(text))
	if secret == "" {
		return "", nil
	}
	return secretid.AccessorOf(ctx, p.cfg.Conn, role, secret)
}
