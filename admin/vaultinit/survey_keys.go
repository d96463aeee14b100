package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/internal/deployment"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Key is one transit key that Signet needs.
type Key struct {
	Name      string
	Use       string                // what Signet does with the key, for the report
	Setting   string                // the setting in Signet's configuration that names the key
	Algorithm signer.Algorithm      // "" for the key behind refresh tokens
	Params    transit.Params        // the type of the key, among others
	Ring      *vaultkeys.RingConfig // nil = not a ring
	JWT       *JWTKey               // nil = not a key behind profiles of JWTs
}

// Keys returns all keys that Signet needs: the rings, which sign tokens, the key behind refresh tokens,
// and the keys of the section jwts, which sign JWTs for other servers.
func (c *Config) Keys() []Key {
	all := make([]Key, 0, len(c.Rings)+1+len(c.JWTs))
	for _, r := range c.Rings {
		all = append(all, Key{
			Name: r.Name, Use: "ring of " + string(r.Algorithm), Setting: "rings",
			Algorithm: r.Algorithm, Params: transit.ParamsOf(r.Algorithm, r.RSABits), Ring: &r,
		})
	}
	all = append(all, Key{
		Name: c.MACKey, Use: "behind refresh tokens", Setting: "refresh.mac_key",
		Params: transit.Params{KeyType: "hmac", KeySize: transit.HMACKeyBytes},
	})
	for _, k := range c.JWTs {
		all = append(all, Key{
			Name: k.Name, Use: "behind jwts", Setting: "jwts",
			Algorithm: k.Algorithm, Params: transit.ParamsOf(k.Algorithm, k.RSABits), JWT: &k,
		})
	}
	return all
}

// Imported reports whether an operator imports the key. Otherwise Vault generates it.
func (k Key) Imported() bool { return k.JWT != nil && k.JWT.Imported }

// Problems returns the reasons why Signet cannot use the key that Vault has: see [transit.KeyData.Problems].
// One more reason is that the key should be imported, and Vault has generated it. Vault does not import
// into such a key.
func (k Key) Problems(d *transit.KeyData) []string {
	problems := d.Problems(k.Params.KeyType)
	if k.Imported() && !d.Imported {
		problems = append(problems, "was made by Vault, which imports nothing into it")
	}
	return problems
}

// checkFit returns an error if Signet cannot use the key that Vault has. The remedy is always another key,
// because Vault cannot change these properties.
func (k Key) checkFit(path string, d *transit.KeyData) error {
	var problems []error
	for _, problem := range k.Problems(d) {
		problems = append(problems, fmt.Errorf("%s %s; Vault cannot undo that: write another key name under %s in the configuration and run this again",
			path, problem, k.Setting))
	}
	return errors.Join(problems...)
}

// keySteps returns one step for each key.
func (s *survey) keySteps(ctx context.Context) ([]step, error) {
	var steps []step
	for _, k := range s.cfg.Keys() {
		next, err := s.key(ctx, k)
		if err != nil {
			return nil, err
		}
		steps = append(steps, next)
	}
	return steps, nil
}

// key returns the step for one key. If the key does not exist, the step creates it. If the key exists and
// may be deleted, the step forbids that. key adds a problem if Signet cannot use the existing key, or if it
// belongs to another deployment.
func (s *survey) key(ctx context.Context, k Key) (step, error) {
	path := s.paths.Key(k.Name)
	out := step{kind: "key", name: path, note: fmt.Sprintf("%s, %s", k.Params.KeyType, k.Use)}
	var d transit.KeyData
	exists, err := s.find(ctx, path, &d)
	switch {
	case err != nil:
		return out, err
	case !exists && k.Imported():
		out.missing = true
		return out, nil
	case !exists:
		out.apply = func(ctx context.Context) error { return s.createKey(ctx, k) }
		return out, nil
	}

	if d.Type == "" {
		s.refuse("%s: what is there does not answer like a transit key", path)
		return out, nil
	}
	if err := k.checkFit(path, &d); err != nil {
		s.refuse("%w", err)
	}

	policy, err := s.otherOwner(ctx, path)
	if err != nil {
		return out, err
	}
	if policy != "" {
		// The policy's name is the deployment's name with "-issuer" after it.
		other := strings.TrimSuffix(policy, deployment.Name("").Issuer())
		s.refuse("%s belongs to the deployment %s, whose policy %s covers it, and two deployments share no key: write another key name under %s in the configuration; or, if this is that deployment, `name: %s`",
			path, other, policy, k.Setting, other)
	}

	s.sharesKeys = true
	if d.Imported {
		out.note += "; imported: its private key was outside Vault once"
	}
	if d.DeletionAllowed {
		out.differs = true
		out.note += "; deletion_allowed was true, set back to false"
		out.apply = func(ctx context.Context) error {
			return s.write(ctx, s.paths.KeyConfig(k.Name), map[string]bool{"deletion_allowed": false})
		}
	}
	return out, nil
}

// newKey is the body of the request that creates a key. The flags are Vault's defaults. They
// are sent all the same, so that Vault's audit log shows which flags the key was created with.
type newKey struct {
	Type                 string `json:"type"`
	KeySize              int    `json:"key_size,omitempty"`
	Exportable           bool   `json:"exportable"`
	AllowPlaintextBackup bool   `json:"allow_plaintext_backup"`
}

// createKey creates a key, and then reads it to check that Signet can use it. Somebody else may have created
// a key of that name a moment before. Vault then keeps the existing key, and answers as if it had created
// the new one.
func (s *survey) createKey(ctx context.Context, k Key) error {
	path := s.paths.Key(k.Name)
	if err := s.write(ctx, path, newKey{Type: k.Params.KeyType, KeySize: k.Params.KeySize}); err != nil {
		return err
	}
	var d transit.KeyData
	if _, err := s.cfg.vault.Read(ctx, path, &d); err != nil {
		return fmt.Errorf("looking at it: %w", err)
	}
	return k.checkFit(path, &d)
}

// otherOwner checks whether a key belongs to another deployment. It returns the name of that deployment's
// issuer's policy, which covers the key, or "" if there is none.
//
// If this deployment's own policy covers the key, otherOwner does not read the policies of the others. So
// an operator who runs `signet vault init` again on a complete installation needs no right to list policies.
func (s *survey) otherOwner(ctx context.Context, key string) (string, error) {
	own, err := s.coveredPaths(ctx, s.cfg.Name.Issuer())
	if err != nil || slices.Contains(own, key) {
		return "", err
	}
	if s.keyOwners == nil {
		if err := s.readKeyOwners(ctx); err != nil {
			return "", err
		}
	}
	return s.keyOwners[key], nil
}

// readKeyOwners fills s.keyOwners from the issuer's policies of all other deployments
// (https://developer.hashicorp.com/vault/api-docs/system/policy#list-policies).
func (s *survey) readKeyOwners(ctx context.Context) error {
	s.keyOwners = map[string]string{}
	var all struct {
		Policies []string `json:"policies"`
	}
	err := s.read(ctx, "sys/policy", &all)
	if errors.Is(err, vaultapi.ErrPermissionDenied) && s.cfg.Name == deployment.Default {
		// The operator's policy of the first releases does not allow this request. With these releases
		// a Vault had only one deployment, the one with the default name. So there are no others.
		return nil
	}
	if err != nil {
		return err
	}
	for _, policy := range all.Policies {
		isIssuers := strings.HasSuffix(policy, deployment.Name("").Issuer())
		if !isIssuers || policy == s.cfg.Name.Issuer() {
			continue
		}
		keys, err := s.coveredPaths(ctx, policy)
		if err != nil {
			return err
		}
		for _, key := range keys {
			s.keyOwners[key] = policy
		}
	}
	return nil
}

// coveredPaths returns the paths that a policy names. It returns none for a policy that `signet
// vault init` has not written.
func (s *survey) coveredPaths(ctx context.Context, policy string) ([]string, error) {
	text, err := s.storedPolicy(ctx, policy)
	if err != nil {
		return nil, err
	}
	isSignets := strings.Contains(text, "Written by `signet vault init`") // in the first line of every template
	if !isSignets {
		return nil, nil
	}
	return pathsOf(text), nil
}
