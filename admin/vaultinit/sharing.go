package vaultinit

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"signet/admin/secretid"
	"signet/internal/logsafe"
	"signet/internal/textfile"
	"signet/vaultkeys/vaultspec"
)

const nameInUseRemedy = "To set up a separate service, rerun this command with --name NAME. " +
	"To add a host to that deployment, run `signet init --for replica` on one of its hosts. " +
	"If no host is left, follow docs/operate/recovery.md#replace-a-host"

// checkSharing returns an error if `signet init` would join another host's deployment. Keys and
// policies alone do not show that, because a failed run or Terraform leaves them too.
func (p *planner) checkSharing(ctx context.Context) error {
	if (!p.cfg.Fresh && !p.cfg.NewHost) || !p.sharesKeys {
		return nil
	}

	var others []secretid.Info
	hasOwn := false
	for _, id := range p.cfg.appRoles() {
		all, own, err := p.secretIDs(ctx, id)
		if err != nil {
			return fmt.Errorf("listing the SecretIDs of %s, to see whether its name is in use: %w", id.Policy, err)
		}
		hasOwn = hasOwn || own != ""
		// A failed run can be retried, also with a corrected issuer URL.
		others = append(others, slices.DeleteFunc(all, func(info secretid.Info) bool { return info.Accessor == own })...)
	}

	if !p.cfg.Fresh && slices.ContainsFunc(others, func(info secretid.Info) bool { return info.Issuer() == p.cfg.IssuerURL }) {
		return nil
	}
	for _, info := range others {
		if issuer := info.Issuer(); issuer != "" && issuer != p.cfg.IssuerURL {
			return fmt.Errorf("a deployment named %s already exists in Vault with the issuer %q, not %q%s (according to the SecretID with accessor %s). %s",
				p.cfg.Name, issuer, p.cfg.IssuerURL, logsafe.Difference(issuer, p.cfg.IssuerURL), info.Accessor, nameInUseRemedy)
		}
	}
	if !p.cfg.Fresh {
		return nil
	}

	inUse := len(others) > 0
	if !inUse && !hasOwn {
		var err error
		if inUse, err = p.ranWithoutSecretIDs(ctx); err != nil {
			return err
		}
	}
	if inUse {
		return fmt.Errorf("a deployment named %s already exists in Vault. %s", p.cfg.Name, nameInUseRemedy)
	}
	return nil
}

// ranWithoutSecretIDs reports whether a deployment that has no SecretIDs has run, as one with
// another auth method may have.
func (p *planner) ranWithoutSecretIDs(ctx context.Context) (bool, error) {
	if p.hasLogEngine {
		if hasHead, err := p.find(ctx, p.cfg.logHead(), nil); hasHead || err != nil {
			return hasHead, err
		}
	}

	policy, err := p.storedPolicy(ctx, p.cfg.Name.Issuer())
	if err != nil || !p.cfg.predatesLog(policy) {
		return false, err
	}
	// An AppRole without SecretIDs is what a failed run or Terraform leaves.
	hasRole, err := p.find(ctx, p.cfg.Issuer.Role(p.cfg.Name.Issuer()), nil)
	return !hasRole, err
}

// secretIDs returns the SecretIDs of id's AppRole, and the accessor of the one that this host
// holds, if any.
func (p *planner) secretIDs(ctx context.Context, id vaultspec.Identity) (all []secretid.Info, own string, err error) {
	role := id.Login.Role(id.Policy)
	if exists, err := p.find(ctx, role, nil); !exists {
		return nil, "", err
	}
	if all, err = secretid.List(ctx, p.cfg.Conn, role); err != nil {
		return nil, "", err
	}
	own, err = p.ownAccessor(ctx, role, id.Login.SecretIDFile)
	return all, own, err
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
