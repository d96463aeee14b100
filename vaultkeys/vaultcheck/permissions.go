package vaultcheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/humanize"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/transit"
)

// A permission describes an action that an identity must not be able to perform, along with
// the Vault paths that would allow it. Within a path, <mount> expands to the transit mount
// and <key> expands to each key name.
type permission struct {
	action       string
	paths        []string
	includesRead bool // whether read access is forbidden as well as write access
}

// impossibleVersion is a version number that no key will ever reach, so a request that
// specifies it tests the policy without having any effect. Vault returns 403 if the policy
// denies the request, and otherwise rejects the version as invalid. This holds for requests
// that set a minimum version
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#update-key-configuration),
// and for HMAC and signing requests (HMACKey and SignWithOptions in
// sdk/helper/keysutil/policy.go).
const impossibleVersion = 999_999_999

// hashes lists Vault's hash algorithms. Vault also accepts signing requests at paths that
// end in a hash name, such as transit/sign/web/sha2-512
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data). Signet's
// policies restrict the request parameters only at the base path, transit/sign/web, so
// access to one of the longer paths would bypass the restrictions.
var hashes = []string{
	"sha1", "sha2-224", "sha2-256", "sha2-384", "sha2-512", "sha3-224", "sha3-256", "sha3-384", "sha3-512", "none",
}

func (c *checker) expand(paths []string) []string {
	var all []string
	for _, k := range c.cfg.Spec.Keys() {
		names := strings.NewReplacer("<mount>", c.cfg.Spec.Mount, "<key>", k.Name)
		for _, path := range paths {
			if strings.Contains(path, "<key>") {
				all = append(all, names.Replace(path))
			}
		}
	}
	for _, path := range paths {
		if !strings.Contains(path, "<key>") {
			all = append(all, strings.ReplaceAll(path, "<mount>", c.cfg.Spec.Mount))
		}
	}
	return all
}

func withHashes(path string) []string {
	all := make([]string, 0, len(hashes))
	for _, h := range hashes {
		all = append(all, path+"/"+h)
	}
	return all
}

func (c *checker) checkIssuerPermissions(ctx context.Context, id *identity) error {
	return c.expectNoPermissions(ctx, id, append([]permission{
		{action: "rotate a key", paths: []string{"<mount>/keys/<key>/rotate"}},
		{action: "configure a key", paths: []string{"<mount>/keys/<key>/config", "<mount>/config/keys"}},
		{action: "trim a key", paths: []string{"<mount>/keys/<key>/trim"}},
		{action: "bypass its policy's signing restrictions", paths: c.bypassPaths()},
	}, c.forbiddenPermissions(id)...))
}

func (c *checker) bypassPaths() []string {
	var all []string
	for _, k := range c.cfg.Spec.Keys() {
		all = append(all, withHashes(c.paths.Sign(k.Name))...)
		all = append(all, withHashes(c.paths.HMAC(k.Name))...)
		if k.Params.KeyType == "hmac" {
			all = append(all, c.paths.Sign(k.Name))
		} else {
			all = append(all, c.paths.HMAC(k.Name), c.cfg.Spec.Mount+"/decrypt/"+k.Name, c.paths.Key(k.Name)+"/csr")
		}
	}
	return all
}

func (c *checker) forbiddenPermissions(id *identity) []permission {
	logins := []string{"auth/token/create", "auth/token/create-orphan"}
	for _, account := range c.cfg.Spec.Identities() {
		role := account.Login.Role(account.Policy)
		logins = append(logins, role, role+"/secret-id", "sys/"+account.Login.Path())
	}

	names := append(id.self.policies(), c.cfg.Spec.Name.Issuer(), c.cfg.Spec.Name.Keeper())
	slices.Sort(names)
	var policies []string
	for _, name := range slices.Compact(names) {
		policies = append(policies, "sys/policies/acl/"+name, "sys/policy/"+name)
	}

	return []permission{
		{action: "create, overwrite or delete a key", paths: []string{"<mount>/keys/<key>"}},
		{action: "import a key", paths: []string{"<mount>/keys/<key>/import", "<mount>/keys/<key>/import_version"}},
		{
			action:       "export a key",
			includesRead: true,
			paths: []string{
				"<mount>/export/signing-key/<key>", "<mount>/export/signing-key/<key>/latest",
				"<mount>/export/hmac-key/<key>", "<mount>/export/hmac-key/<key>/latest",
				"<mount>/export/encryption-key/<key>", "<mount>/export/public-key/<key>", "<mount>/byok-export/<key>/<key>",
			},
		},
		{action: "back up a key", includesRead: true, paths: []string{"<mount>/backup/<key>"}},
		{action: "restore a key", paths: []string{"<mount>/restore", "<mount>/restore/<key>"}},
		{action: "change policies", paths: policies},
		{action: "change Vault identities", paths: []string{"identity/entity", "identity/group", "identity/entity-alias"}},
		{action: "create tokens or credentials", paths: logins},
		{action: "delete the revocation log", paths: []string{
			c.cfg.Spec.LogSettings(), "sys/mounts/" + c.cfg.Spec.LogMount(), revocationlog.MetadataPath(c.cfg.Spec.RevocationLog) + "/head",
		}},
		{action: "change mounts or auditing", paths: []string{"sys/mounts/<mount>", "sys/mounts/<mount>/tune", "sys/remount", "sys/audit/file"}},
		{action: "seal Vault or read its storage", includesRead: true, paths: []string{"sys/seal", "sys/raw", "sys/storage/raft/snapshot"}},
	}
}

// maxListedPaths limits the number of paths listed in a finding, since there can be
// hundreds.
const maxListedPaths = 4

func (c *checker) expectNoPermissions(ctx context.Context, id *identity, perms []permission) error {
	if id.isRoot() {
		return nil // a root token already has its own finding
	}

	var paths []string
	for i := range perms {
		perms[i].paths = c.expand(perms[i].paths)
		paths = append(paths, perms[i].paths...)
	}
	capabilities, err := c.capabilities(ctx, id, paths)
	if err != nil || capabilities == nil {
		return err
	}

	for _, p := range perms {
		var allowed []string
		for _, path := range p.paths {
			harmful := slices.DeleteFunc(slices.Clone(capabilities[path]), p.isHarmless)
			if len(harmful) > 0 {
				allowed = append(allowed, fmt.Sprintf("%s (%s)", path, join(harmful)))
			}
		}
		listed := humanize.List(allowed, maxListedPaths)
		c.expect(len(allowed) == 0, finding.Fail, id.Name, fmt.Sprintf("can %s: %s (%s)", p.action, listed, id.policyNote()), c.excessPermissionRemedy(id))
	}
	return nil
}

func (p permission) isHarmless(capability string) bool {
	switch capability {
	case "deny", "list", "subscribe", "recover":
		return true
	case "read":
		return !p.includesRead
	}
	return false // create, update, patch, delete, sudo, root and any future capability
}

// capabilities returns the identity's capabilities on each path. If the query is denied, it
// adds a finding and returns nil.
func (c *checker) capabilities(ctx context.Context, id *identity, paths []string) (map[string][]string, error) {
	byPath, err := transit.Capabilities(ctx, id.conn, paths)
	if isFatal(err) {
		return nil, err
	}
	c.expect(err == nil, finding.Unknown, id.Name,
		fmt.Sprintf("its token cannot query sys/capabilities-self (%v), so it was not checked for excess permissions (rotate, export, back up, delete, change policies)",
			err),
		c.missingPermissionRemedy(id))
	return byPath, nil
}
