package vaultcheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/vaultkeys/transit"
)

// right is something that a login must not be able to do. In a path, <mount> stands for the path of the
// transit engine, and <key> for the name of each key.
type right struct {
	what    string
	paths   []string
	reading bool // the right also exists if a path can only be read; otherwise only capabilities to write count
}

// impossibleVersion is a version number that no key reaches. A request with this number shows whether the
// policy allows it, and does nothing. If the policy does not allow it, Vault answers 403. Otherwise Vault
// refuses the version, because it is above the latest one. That is so for a new minimum
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#update-key-configuration), for an HMAC and
// for a signature (HMACKey and SignWithOptions in sdk/helper/keysutil/policy.go).
const impossibleVersion = 999_999_999

// hashes has all hashes that Vault knows. Vault also signs at paths that end with a hash, such as
// transit/sign/web/sha2-512 (https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data).
// For the key web, the policies fix only the parameters of transit/sign/web. So a right on a path with a
// hash would allow signatures with other parameters.
var hashes = []string{
	"sha1", "sha2-224", "sha2-256", "sha2-384", "sha2-512", "sha3-224", "sha3-256", "sha3-384", "sha3-512", "none",
}

func (c *check) expand(paths []string) []string {
	var all []string
	for _, k := range c.cfg.Setup.Keys() {
		names := strings.NewReplacer("<mount>", c.cfg.Setup.Mount, "<key>", k.Name)
		for _, path := range paths {
			if strings.Contains(path, "<key>") {
				all = append(all, names.Replace(path))
			}
		}
	}
	for _, path := range paths {
		if !strings.Contains(path, "<key>") {
			all = append(all, strings.ReplaceAll(path, "<mount>", c.cfg.Setup.Mount))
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

func (c *check) issuerRights(ctx context.Context, id *identity) error {
	return c.mustLack(ctx, id, append([]right{
		{what: "rotate a key", paths: []string{"<mount>/keys/<key>/rotate"}},
		{what: "configure a key", paths: []string{"<mount>/keys/<key>/config", "<mount>/config/keys"}},
		{what: "trim a key", paths: []string{"<mount>/keys/<key>/trim"}},
		{what: "sign past the lock of its policy", paths: c.otherUses()},
	}, c.forbiddenRights(id)...))
}

func (c *check) otherUses() []string {
	var all []string
	for _, k := range c.cfg.Setup.Keys() {
		all = append(all, withHashes(c.paths.Sign(k.Name))...)
		all = append(all, withHashes(c.paths.HMAC(k.Name))...)
		if k.Params.KeyType == "hmac" {
			all = append(all, c.paths.Sign(k.Name))
		} else {
			all = append(all, c.paths.HMAC(k.Name), c.cfg.Setup.Mount+"/decrypt/"+k.Name, c.paths.Key(k.Name)+"/csr")
		}
	}
	return all
}

func (c *check) forbiddenRights(id *identity) []right {
	logins := []string{"auth/token/create", "auth/token/create-orphan"}
	for _, who := range c.cfg.Setup.Identities() {
		role := who.Login.Role(who.Policy)
		logins = append(logins, role, role+"/secret-id", "sys/"+who.Login.Path())
	}
	names := append(id.self.policies(), c.cfg.Setup.Name.Issuer(), c.cfg.Setup.Name.Keeper())
	slices.Sort(names)
	var policies []string
	for _, name := range slices.Compact(names) {
		policies = append(policies, "sys/policies/acl/"+name, "sys/policy/"+name)
	}
	return []right{
		{what: "make, overwrite or delete a key", paths: []string{"<mount>/keys/<key>"}},
		{what: "import a key", paths: []string{"<mount>/keys/<key>/import", "<mount>/keys/<key>/import_version"}},
		{what: "export a key", reading: true, paths: []string{
			"<mount>/export/signing-key/<key>", "<mount>/export/signing-key/<key>/latest",
			"<mount>/export/hmac-key/<key>", "<mount>/export/hmac-key/<key>/latest",
			"<mount>/export/encryption-key/<key>", "<mount>/export/public-key/<key>", "<mount>/byok-export/<key>/<key>",
		}},
		{what: "back up a key", reading: true, paths: []string{"<mount>/backup/<key>"}},
		{what: "restore a key", paths: []string{"<mount>/restore", "<mount>/restore/<key>"}},
		{what: "change policies", paths: policies},
		{what: "change who it is", paths: []string{"identity/entity", "identity/group", "identity/entity-alias"}},
		{what: "make tokens or logins", paths: logins},
		{what: "change mounts or auditing", paths: []string{"sys/mounts/<mount>", "sys/mounts/<mount>/tune", "sys/remount", "sys/audit/file"}},
		{what: "seal Vault or read its storage", reading: true, paths: []string{"sys/seal", "sys/raw", "sys/storage/raft/snapshot"}},
	}
}

// namedPaths limits how many paths a finding names: there may be hundreds.
const namedPaths = 4

func (c *check) mustLack(ctx context.Context, id *identity, rights []right) error {
	if id.root() {
		return nil // there is a finding about the root token already
	}
	var paths []string
	for i := range rights {
		rights[i].paths = c.expand(rights[i].paths)
		paths = append(paths, rights[i].paths...)
	}
	capabilities, err := c.capabilities(ctx, id, paths)
	if err != nil || capabilities == nil {
		return err
	}
	for _, r := range rights {
		var allowed []string
		for _, path := range r.paths {
			harmful := slices.DeleteFunc(slices.Clone(capabilities[path]), r.harmless)
			if len(harmful) > 0 {
				allowed = append(allowed, fmt.Sprintf("%s (%s)", path, join(harmful)))
			}
		}
		named := join(allowed)
		if more := len(allowed) - namedPaths; more > 0 {
			named = fmt.Sprintf("%s and %d more", join(allowed[:namedPaths]), more)
		}
		c.judge(len(allowed) == 0, finding.Fail, id.Name, fmt.Sprintf("may %s: %s (%s)", r.what, named, id.policyNote()), c.extraRightRemedy(id))
	}
	return nil
}

func (r right) harmless(capability string) bool {
	switch capability {
	case "deny", "list", "subscribe", "recover":
		return true
	case "read":
		return !r.reading
	}
	return false // create, update, patch, delete, sudo, root, and capabilities that a later Vault may have
}

// The map is nil if the login may not ask for its capabilities, which is a finding.
func (c *check) capabilities(ctx context.Context, id *identity, paths []string) (map[string][]string, error) {
	byPath, err := transit.Capabilities(ctx, id.conn, paths)
	if endsRun(err) {
		return nil, err
	}
	c.judge(err == nil, finding.Unknown, id.Name,
		fmt.Sprintf("its token may not ask sys/capabilities-self (%v), so what it cannot do (rotate, export, back up, delete, change policies) was not checked",
			err),
		c.missingRightRemedy(id))
	return byPath, nil
}
