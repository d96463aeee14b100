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

func (c *check) checkIssuer(ctx context.Context) error {
	id, err := c.login(ctx, c.cfg.Setup.Identities()[0], c.cfg.Issuer, c.cfg.ConnectIssuer)
	if err != nil || id == nil {
		return err
	}
	c.issuer = id
	for _, part := range []func(context.Context, *identity) error{c.readKeys, c.checkSigning, c.checkDerivation, c.issuerRights} {
		if err := part(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// With the first key that it finds, readKeys also judges Vault's clock.
func (c *check) readKeys(ctx context.Context, id *identity) error {
	for _, k := range c.cfg.Setup.Keys() {
		var d transit.KeyData
		path := c.paths.Key(k.Name)
		sent := c.cfg.Now()
		meta, err := id.conn.Read(ctx, path, &d)
		switch {
		case endsRun(err):
			return err
		case errors.Is(err, vaultapi.ErrNotFound):
			c.addFinding(finding.Fail, path, "the key does not exist, or nothing is mounted there",
				c.cfg.vaultInit("")+" makes it, or says how to import it")
			continue
		case err != nil:
			c.addFinding(finding.Fail, path, fmt.Sprintf("the %s may not read it (%v)", id.Name, err), c.missingRightRemedy(id))
			continue
		}
		if isFirst := len(c.keys) == 0; isFirst {
			c.judgeClock(sent, c.cfg.Now(), meta.Date)
		}
		c.keys[k.Name] = &d
		c.fitsType[k.Name] = d.Type == k.Params.KeyType
		c.judgeFlags(path, k, &d)
		c.judgeAge(path, k, &d)
		c.noteRoom(path, k, &d)
		if k.JWT != nil {
			c.judgeVersions(path, k.JWT, &d)
		}
	}
	return nil
}

func (c *check) judgeVersions(path string, k *vaultinit.JWTKey, d *transit.KeyData) {
	oldest := max(d.MinDecryption, d.MinEncryption) // Vault signs with no version below either minimum
	for _, version := range slices.Sorted(maps.Keys(k.KIDs)) {
		canSign := oldest <= version && version <= d.Latest
		c.judge(canSign, finding.Fail, path, fmt.Sprintf("version %d, which jwts names, is missing or retired", version),
			fmt.Sprintf("`vault write -f %[1]s/rotate` makes the next one, or, of an imported key, `vault transit import-version %[1]s KEY`; or name another version",
				path))
	}
}

func (c *check) judgeFlags(path string, k vaultinit.Key, d *transit.KeyData) {
	useAnotherKey := fmt.Sprintf("Vault cannot undo that: write another key name under %s in %s, then run %s",
		k.Setting, c.cfg.Setup.ConfigPath, c.cfg.vaultInit("--narrow-policies"))
	unfit := k.Problems(d)
	for _, problem := range unfit {
		c.addFinding(finding.Fail, path, problem, useAnotherKey)
	}
	if len(unfit) == 0 {
		c.report.Passed++
	}
	c.judge(!d.DeletionAllowed, finding.Warn, path, "may be deleted by whoever has the right: deletion_allowed is true",
		c.cfg.vaultInit("")+" sets it back to false")
	wronglyImported := d.Imported && !k.Imported() // imported, although the configuration has Vault generate the key
	c.judge(!wronglyImported, finding.Warn, path, "was imported, so its private key has been outside Vault", useAnotherKey)
	if wronglyImported && d.AllowRotation != nil {
		c.judge(*d.AllowRotation, finding.Fail, path, "was imported without allow_rotation, so Vault cannot make a new version of it", useAnotherKey)
	}
}

// judgeAge does not judge hmac keys, because Vault shows no creation times for them. It does not judge imported
// keys either, because Vault only knows when they were imported.
func (c *check) judgeAge(path string, k vaultinit.Key, d *transit.KeyData) {
	created := d.Created(d.Latest)
	if created.IsZero() || k.Imported() {
		return
	}
	age := c.cfg.Now().Sub(created)
	days := int(age.Hours() / 24)

	// For a key that belongs to no ring there is only the limit of two years.
	policy := lifecycle.Policy{RotationPeriod: lifecycle.Cryptoperiod}
	if k.Ring != nil {
		policy = k.Ring.EffectivePolicy()
	}
	const hasNewer = false
	limit := policy.Exceeded(age, hasNewer)
	if limit == lifecycle.RotationPeriodLimit { // only a note, because an operator may rotate the ring by hand
		c.report.Notes = append(c.report.Notes, fmt.Sprintf("%s: its newest version %d is %d days old, and a rotation is overdue",
			path, d.Latest, days))
	}
	c.judge(limit != lifecycle.CryptoperiodLimit, finding.Warn, path,
		fmt.Sprintf("its newest version %d is %d days old: a signing key lives two years at most", d.Latest, days),
		fmt.Sprintf("rotate it: `vault write -f %s/rotate`, as keeper or operator", path))
}

// No other key than a ring's is rotated often.
func (c *check) noteRoom(path string, k vaultinit.Key, d *transit.KeyData) {
	if k.Ring == nil || 2*d.NumStored() < k.Ring.MaxVersions() {
		return
	}
	c.report.Notes = append(c.report.Notes, fmt.Sprintf("%s: Vault stores %d versions of it, and with Raft it has room for about %d: then it can make no new one, not even for `signet keys revoke`. "+
		"Write keeper.trim_after: 720h in %s, which deletes retired versions", path, d.NumStored(), k.Ring.MaxVersions(), c.cfg.Setup.ConfigPath))
}

func (c *check) judgeClock(sent, received, date time.Time) {
	const where = "clock"
	if date.IsZero() {
		c.addFinding(finding.Unknown, where, "Vault's answer has no Date header, so the clocks were not compared",
			"let the proxy before Vault pass the header Date")
		return
	}
	off := vaultkeys.ClockOffset(sent, received, date)
	side := "ahead of"
	if off < 0 {
		side = "behind"
	}
	c.judge(off.Abs() <= c.cfg.ClockSkew, finding.Fail, where,
		fmt.Sprintf("this host is %s %s Vault, clock_skew is %s: it would not sign", off.Abs().Round(time.Millisecond), side, c.cfg.ClockSkew),
		"run NTP on this host and on Vault's; check again after it has set the clock")
}

// A request that names a key version must work. A request without a version must be refused: Vault would sign with
// the latest version, but Signet has written the kid of some version into the token's header before it sends the
// request.
func (c *check) checkSigning(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.SigningKeys() {
		if !c.fitsType[r.Name] {
			continue // there is a finding already, and Vault would refuse the requests because of the key
		}
		latest := c.keys[r.Name].Latest
		request := probe(&r, latest)
		if c.cfg.WithoutSignatures {
			request = probe(&r, impossibleVersion)
		}
		if err := c.mustWork(ctx, id, c.signPath(&r), request); err != nil {
			return err
		}
		if r.Algorithm.Symmetric() {
			if err := c.mustWork(ctx, id, c.paths.Verify(r.Name), verification(&r, latest)); err != nil {
				return err
			}
			if err := c.mustWork(ctx, id, c.paths.HMAC(r.Name), derivation(vaultkeys.KIDLabel)); err != nil {
				return err
			}
		}
		const misuse = "sign with whatever version is the latest, which no header can name"
		if err := c.mustBeRefused(ctx, id, c.signPath(&r), misuse, unpinned(request)); err != nil {
			return err
		}
	}
	return nil
}

func (c *check) signPath(r *vaultkeys.RingConfig) string {
	if r.Algorithm.Symmetric() {
		return c.paths.HMAC(r.Name)
	}
	return c.paths.Sign(r.Name)
}

// The HMAC is 32 zero bytes, and so not valid. But if Vault answers that it is not valid, the issuer has the
// right to verify.
func verification(r *vaultkeys.RingConfig, version int) body {
	return body{
		"input":          ProbeInput(r.Algorithm),
		"hmac":           "vault:v" + versionText(version) + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"hash_algorithm": transit.ParamsOf(r.Algorithm, 0).HashAlgorithm,
	}
}

// versionText returns "1" if the version is not known (0), because "0" would mean the latest version, which the
// policy must refuse.
func versionText(version int) string { return strconv.Itoa(max(1, version)) }

// From each key version the issuer must be able to derive one secret, that of Signet's label. A request with
// another label or without a version must be refused. If the policy does allow another label, the request does no
// harm, because Signet uses no secret of that label.
func (c *check) checkDerivation(ctx context.Context, id *identity) error {
	if !c.fitsType[c.cfg.Setup.MACKey] {
		return nil
	}
	path := c.paths.HMAC(c.cfg.Setup.MACKey)
	request := derivation(mackeys.Label)
	if err := c.mustWork(ctx, id, path, request); err != nil {
		return err
	}
	attempts := append(unpinned(request), attempt{what: "another label", body: derivation(ProbeText)})
	return c.mustBeRefused(ctx, id, path, "derive more than the one secret behind refresh tokens", attempts)
}

// derivation names [impossibleVersion], so that Vault answers without the HMAC, which may be the secret
// behind refresh tokens. Otherwise whoever reads Vault's audit log could not tell the check from a thief.
func derivation(label string) body {
	return body{
		"input":       base64.StdEncoding.EncodeToString([]byte(label)),
		"key_version": versionText(impossibleVersion),
	}
}

// If the request names [impossibleVersion], it is enough that Vault refuses only this version. path ends with the
// name of a key.
func (c *check) mustWork(ctx context.Context, id *identity, path string, request body) error {
	err := id.try(ctx, path, request)
	if endsRun(err) {
		return err
	}
	if request["key_version"] == versionText(impossibleVersion) && errors.Is(err, vaultapi.ErrVersionRejected) {
		err = nil // the policy allows the request
	}
	remedy := c.missingRightRemedy(id)
	if err != nil && !refused(err) { // the policy allows the request, so the reason is the key
		key := path[strings.LastIndex(path, "/")+1:]
		remedy = "compare the key with the configuration: `vault read " + c.paths.Key(key) + "`"
	}
	c.judge(err == nil, finding.Fail, path, fmt.Sprintf("Vault refuses the %s what it needs (%v)", id.Name, err), remedy)
	return nil
}

// Vault may still refuse an allowed request for another reason; the finding stands even so. misuse says for the
// finding what the login could do with such requests.
//
// With a root token, mustBeRefused does nothing, because there is a finding about that token already.
func (c *check) mustBeRefused(ctx context.Context, id *identity, path, misuse string, attempts []attempt) error {
	if id.root() {
		return nil
	}
	var allowed []string
	for _, a := range attempts {
		err := id.try(ctx, path, a.body)
		if endsRun(err) {
			return err
		}
		if !refused(err) {
			allowed = append(allowed, a.what)
		}
	}
	c.judge(len(allowed) == 0, finding.Fail, path,
		fmt.Sprintf("the %s may %s: Vault lets %s through (%s)", id.Name, misuse, join(allowed), id.policyNote()), c.extraRightRemedy(id))
	return nil
}

func (c *check) missingRightRemedy(id *identity) string {
	return c.cfg.vaultInit("") + " writes the policy " + id.Policy + ", which allows it"
}

func (c *check) extraRightRemedy(id *identity) string {
	return fmt.Sprintf("%s writes the policy %s and its %s anew; take every other policy from this login",
		c.cfg.vaultInit("--narrow-policies"), id.Policy, id.Login.Kind())
}

// A batch may fail although Vault answers with status 200: the error is then in the result of the batch's item.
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
			return fmt.Errorf("vault answered with an error for the one item of the batch: %s", r.Error)
		}
	}
	return nil
}

func join(all []string) string { return strings.Join(all, ", ") }

// ProbeText is the text that the check has Vault sign, with the reference [ProbeReference].
// The text has blanks and no dot, so it is no JWS signing input (RFC 7515 section 5.1), and
// a stolen signature of it makes no token. The text must never change, because a reader of
// Vault's audit log recognises the check's signatures by it.
const (
	ProbeText      = "signet vault check: never a token"
	ProbeReference = "signet-vault-check"
)

// ProbeInput returns the "input" of the request that signs [ProbeText] with this algorithm, in
// base64. It is the text's digest, or the text itself if Vault computes the digest.
func ProbeInput(alg signer.Algorithm) string {
	const anyBits = 0 // the size of an RSA key does not matter here
	input := []byte(ProbeText)
	if transit.ParamsOf(alg, anyBits).Prehashed {
		input = alg.Digest(input)
	}
	return base64.StdEncoding.EncodeToString(input)
}

// Every parameter is a string, because a policy compares only strings.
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

// Vault takes the latest version for a request that names none.
func unpinned(request body) []attempt {
	return []attempt{
		{what: "no key_version", body: request.without("key_version")},
		{what: `key_version "0"`, body: request.with("key_version", "0")},
		{what: `key_version ""`, body: request.with("key_version", "")},
	}
}

type attempt struct {
	what string // what is wrong with the request, for the finding
	body body
}
