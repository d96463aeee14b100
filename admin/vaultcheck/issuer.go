package vaultcheck

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/admin/vaultinit"
	"signet/internal/finding"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

func (c *checker) checkIssuer(ctx context.Context) error {
	id, err := c.login(ctx, c.cfg.Setup.Identities()[0], c.cfg.Issuer, c.cfg.ConnectIssuer)
	if err != nil || id == nil {
		return err
	}
	c.issuer = id
	for _, part := range []func(context.Context, *identity) error{c.readKeys, c.checkSigning, c.checkDerivation, c.checkIssuerPermissions} {
		if err := part(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// readKeys reads and checks each key. It checks Vault's clock with the first response.
func (c *checker) readKeys(ctx context.Context, id *identity) error {
	for _, k := range c.cfg.Setup.Keys() {
		var d transit.KeyData
		path := c.paths.Key(k.Name)
		sent := c.cfg.Now()
		meta, err := id.conn.Read(ctx, path, &d)
		switch {
		case isFatal(err):
			return err
		case errors.Is(err, vaultapi.ErrNotFound):
			c.addFinding(finding.Fail, path, "the key does not exist, or nothing is mounted there",
				c.cfg.vaultInit("")+" creates it or explains how to import it")
			continue
		case err != nil:
			c.addFinding(finding.Fail, path, fmt.Sprintf("the %s cannot read it (%v)", id.Name, err), c.missingPermissionRemedy(id))
			continue
		}
		if first := len(c.keys) == 0; first {
			c.checkClock(sent, c.cfg.Now(), meta.Date)
		}
		c.keys[k.Name] = &d
		c.typeOK[k.Name] = d.Type == k.Params.KeyType
		c.checkFlags(path, k, &d)
		c.checkAge(path, k, &d)
		c.checkCapacity(path, k, &d)
		if k.JWT != nil {
			c.checkVersions(path, k.JWT, &d)
		}
	}
	return nil
}

func (c *checker) checkVersions(path string, k *vaultinit.JWTKey, d *transit.KeyData) {
	oldest := max(d.MinDecryption, d.MinEncryption) // Vault does not sign below either minimum
	for _, version := range slices.Sorted(maps.Keys(k.KIDs)) {
		canSign := oldest <= version && version <= d.Latest
		c.expect(canSign, finding.Fail, path, fmt.Sprintf("version %d, which a profile under jwts uses, is missing or retired", version),
			fmt.Sprintf("add a version with `vault write -f %[1]s/rotate` (for an imported key, `vault transit import-version %[1]s KEY`), or configure a different version",
				path))
	}
}

func (c *checker) checkFlags(path string, k vaultinit.Key, d *transit.KeyData) {
	useAnotherKey := fmt.Sprintf("this cannot be undone: set a different key name under %s in %s, then run %s",
		k.Setting, c.cfg.Setup.ConfigPath, c.cfg.vaultInit("--narrow-policies"))
	problems := k.Problems(d)
	for _, problem := range problems {
		c.addFinding(finding.Fail, path, problem, useAnotherKey)
	}
	if len(problems) == 0 {
		c.report.Passed++
	}
	c.expect(!d.DeletionAllowed, finding.Warn, path, "can be deleted, because deletion_allowed is true",
		c.cfg.vaultInit("")+" resets it to false")
	unexpectedImport := d.Imported && !k.Imported()
	c.expect(!unexpectedImport, finding.Warn, path, "was imported, so its private key has been outside Vault", useAnotherKey)
	if unexpectedImport && d.AllowRotation != nil {
		c.expect(*d.AllowRotation, finding.Fail, path, "was imported without allow_rotation, so Vault cannot rotate it", useAnotherKey)
	}
}

// checkAge checks the age of the latest version. It skips HMAC keys, which have no creation
// times, and imported keys, for which Vault knows only the import time.
func (c *checker) checkAge(path string, k vaultinit.Key, d *transit.KeyData) {
	created := d.Created(d.Latest)
	if created.IsZero() || k.Imported() {
		return
	}
	age := c.cfg.Now().Sub(created)
	days := int(age.Hours() / 24)

	// A key outside a ring is subject only to the two-year cryptoperiod.
	policy := lifecycle.Policy{RotationPeriod: lifecycle.Cryptoperiod}
	if k.Ring != nil {
		policy = k.Ring.EffectivePolicy()
	}
	const hasNewer = false
	limit := policy.Exceeded(age, hasNewer)
	if limit == lifecycle.RotationPeriodLimit { // only a note, because the ring may be rotated manually
		c.report.Notes = append(c.report.Notes, fmt.Sprintf("%s: its latest version %d is %d days old and overdue for rotation",
			path, d.Latest, days))
	}
	c.expect(limit != lifecycle.CryptoperiodLimit, finding.Warn, path,
		fmt.Sprintf("its latest version %d is %d days old, which exceeds the two-year limit for signing keys", d.Latest, days),
		fmt.Sprintf("rotate it as the keeper or an operator: `vault write -f %s/rotate`", path))
}

// checkCapacity notes when a ring has used half of its version capacity. Other keys are not
// rotated often enough to matter.
func (c *checker) checkCapacity(path string, k vaultinit.Key, d *transit.KeyData) {
	if k.Ring == nil || 2*d.NumStored() < k.Ring.MaxVersions() {
		return
	}
	c.report.Notes = append(c.report.Notes, fmt.Sprintf("%s: Vault stores %d versions of this key, and Raft storage fits about %d. At that limit rotation fails, even for `signet keys revoke`. "+
		"Set keeper.trim_after: 720h in %s to delete retired versions", path, d.NumStored(), k.Ring.MaxVersions(), c.cfg.Setup.ConfigPath))
}

func (c *checker) checkClock(sent, received, date time.Time) {
	const where = "clock"
	if date.IsZero() {
		c.addFinding(finding.Unknown, where, "Vault's response has no Date header, so the clocks were not compared",
			"configure the proxy in front of Vault to forward the Date header")
		return
	}
	offset := vaultkeys.ClockOffset(sent, received, date)
	direction := "ahead of"
	if offset < 0 {
		direction = "behind"
	}
	c.expect(offset.Abs() <= c.cfg.ClockSkew, finding.Fail, where,
		fmt.Sprintf("this host is %s %s Vault, but clock_skew is %s, so it would not sign", offset.Abs().Round(time.Millisecond), direction, c.cfg.ClockSkew),
		"run NTP on this host and on Vault's hosts, and check again once the clocks are synchronized")
}

// checkSigning checks that requests with a key version are allowed and those without are
// denied. Without one, Vault would use the latest version, which may not match the kid that
// Signet has already put in the token's header.
func (c *checker) checkSigning(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.SigningKeys() {
		if !c.typeOK[r.Name] {
			continue // already reported, and the requests would fail because of the key
		}
		latest := c.keys[r.Name].Latest
		request := probe(&r, latest)
		if c.cfg.WithoutSignatures {
			request = probe(&r, impossibleVersion)
		}
		if err := c.expectAllowed(ctx, id, c.signPath(&r), request); err != nil {
			return err
		}
		if r.Algorithm.Symmetric() {
			if err := c.expectAllowed(ctx, id, c.paths.Verify(r.Name), verification(&r, latest)); err != nil {
				return err
			}
			if err := c.expectAllowed(ctx, id, c.paths.HMAC(r.Name), derivation(vaultkeys.KIDLabel)); err != nil {
				return err
			}
		}
		const misuse = "sign without pinning a key version, so the kid could be wrong"
		if err := c.expectDenied(ctx, id, c.signPath(&r), misuse, unpinned(request)); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) signPath(r *vaultkeys.RingConfig) string {
	if r.Algorithm.Symmetric() {
		return c.paths.HMAC(r.Name)
	}
	return c.paths.Sign(r.Name)
}

// verification returns a request with an invalid, all-zero HMAC. A "not valid" result still
// proves the permission to verify.
func verification(r *vaultkeys.RingConfig, version int) body {
	return body{
		"input":          ProbeInput(r.Algorithm),
		"hmac":           "vault:v" + versionText(version) + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"hash_algorithm": transit.ParamsOf(r.Algorithm, 0).HashAlgorithm,
	}
}

// versionText formats a version number, using "1" if the version is unknown (0). To Vault, "0"
// would mean the latest version, and the policy must deny such a request.
func versionText(version int) string { return strconv.Itoa(max(1, version)) }

// checkDerivation checks that the issuer can derive only Signet's label, and only with a
// pinned version. Probing another label is harmless, because Signet does not use its output.
func (c *checker) checkDerivation(ctx context.Context, id *identity) error {
	if !c.typeOK[c.cfg.Setup.MACKey] {
		return nil
	}
	path := c.paths.HMAC(c.cfg.Setup.MACKey)
	request := derivation(mackeys.Label)
	if err := c.expectAllowed(ctx, id, path, request); err != nil {
		return err
	}
	attempts := append(unpinned(request), attempt{description: "a different label", body: derivation(ProbeText)})
	return c.expectDenied(ctx, id, path, "derive values other than the refresh token secret", attempts)
}

// derivation returns an HMAC request for the given label. The request names [impossibleVersion],
// so that Vault does not return the HMAC, which may be the refresh token secret. A check that
// obtained that secret would be indistinguishable from an attack in Vault's audit log.
func derivation(label string) body {
	return body{
		"input":       base64.StdEncoding.EncodeToString([]byte(label)),
		"key_version": versionText(impossibleVersion),
	}
}

// expectAllowed adds a finding unless request succeeds, or fails only because it names
// [impossibleVersion]. path must end with a key name.
func (c *checker) expectAllowed(ctx context.Context, id *identity, path string, request body) error {
	err := id.try(ctx, path, request)
	if isFatal(err) {
		return err
	}
	if request["key_version"] == versionText(impossibleVersion) && errors.Is(err, vaultapi.ErrVersionRejected) {
		err = nil // the policy allows the request
	}
	remedy := c.missingPermissionRemedy(id)
	if err != nil && !isDenied(err) { // allowed by policy, so the key is at fault
		key := path[strings.LastIndex(path, "/")+1:]
		remedy = "compare the key with the configuration: `vault read " + c.paths.Key(key) + "`"
	}
	c.expect(err == nil, finding.Fail, path, fmt.Sprintf("Vault rejected a request that the %s needs (%v)", id.Name, err), remedy)
	return nil
}

// expectDenied adds a finding unless the policy denies every attempt. A request that Vault
// rejects for another reason counts as allowed. The misuse argument describes what such
// requests would permit. Root tokens are skipped, because they are already reported.
func (c *checker) expectDenied(ctx context.Context, id *identity, path, misuse string, attempts []attempt) error {
	if id.isRoot() {
		return nil
	}
	var allowed []string
	for _, a := range attempts {
		err := id.try(ctx, path, a.body)
		if isFatal(err) {
			return err
		}
		if !isDenied(err) {
			allowed = append(allowed, a.description)
		}
	}
	c.expect(len(allowed) == 0, finding.Fail, path,
		fmt.Sprintf("the %s can %s: its policy allows requests with %s (%s)", id.Name, misuse, join(allowed), id.policyNote()), c.excessPermissionRemedy(id))
	return nil
}

func (c *checker) missingPermissionRemedy(id *identity) string {
	return c.cfg.vaultInit("") + " writes the policy " + id.Policy + ", which allows it"
}

func (c *checker) excessPermissionRemedy(id *identity) string {
	return fmt.Sprintf("%s rewrites the policy %s and its %s; remove all other policies from this identity",
		c.cfg.vaultInit("--narrow-policies"), id.Policy, id.Login.Kind())
}

// try sends a write request. A batch item can fail although the response has status 200, so try
// also checks the item's result.
func (id *identity) try(ctx context.Context, path string, in any) error {
	var out struct {
		Results []struct {
			Error string `json:"error"`
		} `json:"batch_results"`
	}
	if _, err := id.conn.Write(ctx, path, in, &out); err != nil {
		return err
	}
	for _, r := range out.Results {
		if vaultapi.IsVersionRejected(r.Error) {
			return fmt.Errorf("%w: %s", vaultapi.ErrVersionRejected, r.Error)
		}
		if r.Error != "" {
			return fmt.Errorf("the batch item failed: %s", r.Error)
		}
	}
	return nil
}

func join(all []string) string { return strings.Join(all, ", ") }

// ProbeText is the text that the check asks Vault to sign, with [ProbeReference] as the
// reference. It contains spaces and no dot, so it is not a JWS signing input (RFC 7515 section
// 5.1) and its signature is useless as a token. The text must never change, because auditors
// use it to recognize the check's signatures.
const (
	ProbeText      = "signet vault check: never a token"
	ProbeReference = "signet-vault-check"
)

// ProbeInput returns the base64 "input" for signing [ProbeText] with alg: the digest, or the
// text itself if Vault does the hashing.
func ProbeInput(alg signer.Algorithm) string {
	const anyBits = 0 // the RSA key size is irrelevant here
	input := []byte(ProbeText)
	if transit.ParamsOf(alg, anyBits).Prehashed {
		input = alg.Digest(input)
	}
	return base64.StdEncoding.EncodeToString(input)
}

// A body is a request body. Its parameters are strings, because policies compare only strings.
type body map[string]any

func (b body) with(name, value string) body {
	out := maps.Clone(b)
	out[name] = value
	return out
}

func (b body) without(name string) body {
	out := maps.Clone(b)
	delete(out, name)
	return out
}

// probe returns the request with which `signet serve` would sign [ProbeText] with this version.
func probe(r *vaultkeys.RingConfig, version int) body {
	p := transit.ParamsOf(r.Algorithm, r.RSABits)
	b := body{
		"key_version": versionText(version),
		"batch_input": []map[string]string{{"input": ProbeInput(r.Algorithm), "reference": ProbeReference}},
	}
	hash := "hash_algorithm"
	if r.Algorithm.Symmetric() {
		hash = "algorithm" // transit/hmac's name for it
	}
	for name, value := range map[string]string{
		hash: p.HashAlgorithm, "signature_algorithm": p.SignatureAlgorithm,
		"salt_length": p.SaltLength, "marshaling_algorithm": p.MarshalingAlgorithm,
	} {
		if value != "" {
			b[name] = value
		}
	}
	if p.Prehashed {
		b["prehashed"] = "true"
	}
	return b
}

// unpinned returns the variants of request that make Vault use the latest version.
func unpinned(request body) []attempt {
	return []attempt{
		{description: "no key_version", body: request.without("key_version")},
		{description: `key_version "0"`, body: request.with("key_version", "0")},
		{description: `key_version ""`, body: request.with("key_version", "")},
	}
}

type attempt struct {
	description string // describes the request in a finding
	body        body
}
