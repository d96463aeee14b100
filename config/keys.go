package config

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"signet/internal/duration"
	"signet/internal/finding"
	"signet/internal/jws"
	"signet/internal/strictyaml"
	"signet/internal/transitname"
	"signet/signer"
	"signet/vaultkeys/lifecycle"
)

// readRings reads the key rings and applies the shared settings in keys to each of them.
func (l *loader) readRings(root *strictyaml.Map, keys Keys) []lifecycle.RingConfig {
	noNewViolations := l.doc.Checkpoint()
	l.rings = root.Maps("rings")
	if len(l.rings) == 0 && noNewViolations() { // a malformed list has already been reported
		root.Reject("rings", "at least one key ring is required", "set `rings: [{name: signet-es256, algorithm: ES256}]`")
	}

	rings := make([]lifecycle.RingConfig, 0, len(l.rings))
	lines := map[string]int{} // line on which each ring name first appears
	for _, m := range l.rings {
		r := ring(m)
		r.Policy.RefreshInterval = keys.RefreshInterval
		r.Policy.ClockSkew = keys.ClockSkew
		if line, duplicate := lines[r.Name]; duplicate && r.Name != "" {
			m.Reject("name", fmt.Sprintf("%s is already used by the ring on line %d", strictyaml.Quote(r.Name), line), "give each ring its own transit key")
		} else {
			lines[r.Name] = m.At("name").Line
		}
		rings = append(rings, r)
	}
	return rings
}

func ring(m *strictyaml.Map) lifecycle.RingConfig {
	m.RejectNull("max_ttl", "rotation_period")
	r := lifecycle.RingConfig{Name: m.Required("name", "signet-es256")}
	r.Policy.PublishDelay = m.Duration("publish_delay", strictyaml.DurationRange{Default: DefaultPublishDelay, Max: RotationPeriodCap})
	r.Policy.MaxTTL = m.Duration("max_ttl", strictyaml.DurationRange{Default: DefaultMaxTTL, Min: time.Second, Max: MaxTTLCap})
	r.Policy.RotationPeriod = m.Duration("rotation_period", strictyaml.DurationRange{Default: DefaultRotationPeriod, Min: time.Second, Max: RotationPeriodCap})
	r.Policy.RetireMargin = m.Duration("retire_margin", strictyaml.DurationRange{Default: DefaultRetireMargin, Max: RotationPeriodCap})
	if r.Name != "" {
		checkTransitName(m, "name", r.Name)
	}
	r.Algorithm, r.RSABits = algorithm(m)
	return r
}

// algorithm reads the algorithm and rsa_bits settings. The returned rsaBits is zero unless
// the algorithm uses RSA.
func algorithm(m *strictyaml.Map) (a signer.Algorithm, rsaBits int) {
	const minBits, maxBits = 2048, 4096 // RFC 7518 sections 3.3 and 3.5 require at least 2048
	bits := m.Int("rsa_bits", strictyaml.IntRange{Default: minBits, Min: minBits, Max: maxBits})

	name := m.String("algorithm", string(signer.ES256))
	if m.Has("algorithm") && !m.IsString("algorithm") {
		return signer.ES256, 0 // m.String has rejected it, and rsa_bits may suit the intended algorithm
	}
	if err := jws.Unavailable(name); err != nil {
		m.Reject("algorithm", name+" is unavailable, because "+err.Error(), "use a release binary, or choose another algorithm")
		return "", 0
	}
	a, err := signer.ParseAlgorithm(name)
	if err != nil {
		m.Reject("algorithm", strictyaml.Quote(name)+" is not a supported signing algorithm", "use one of "+signer.AlgorithmList())
		return a, 0
	}

	if !a.RSA() {
		if m.Has("rsa_bits") {
			m.Reject("rsa_bits", "does not apply to "+string(a), "choose an RS or PS algorithm, or remove it to use "+string(a))
		}
		return a, 0
	}
	inRange := bits > minBits && bits < maxBits // m.Int has already rejected out-of-range sizes
	if inRange && bits != 3072 {
		m.Reject("rsa_bits", fmt.Sprintf("Vault does not support %d-bit RSA keys", bits), "use 2048, 3072 or 4096")
	}
	return a, bits
}

// checkTransitName rejects the setting at key if name is not a valid transit key name.
func checkTransitName(m *strictyaml.Map, key, name string) {
	if !transitname.ValidKey(name) {
		m.Reject(key, strictyaml.Quote(name)+" is not a valid transit key name", "use up to 128 letters, digits, _ and -, with no leading or trailing -")
	}
}

func (l *loader) keys(m *strictyaml.Map, issuer string) Keys {
	m.RejectNull("revoked_kids")
	k := Keys{
		RefreshInterval: m.Duration("refresh_interval", strictyaml.DurationRange{Default: DefaultRefreshInterval, Min: 50 * time.Millisecond, Max: time.Hour}),
		JWKSMaxAge:      m.Duration("jwks_max_age", strictyaml.DurationRange{Default: DefaultJWKSMaxAge, Min: time.Second, Max: 7 * 24 * time.Hour}),
		StaleIfError:    m.Duration("stale_if_error", strictyaml.DurationRange{Default: DefaultStaleIfError, Max: 7 * 24 * time.Hour}),
		// Skew is measured against Vault's Date header, which has one-second resolution.
		ClockSkew:          m.Duration("clock_skew", strictyaml.DurationRange{Default: DefaultClockSkew, Min: time.Second, Max: time.Minute}),
		PublishPostQuantum: m.Bool("publish_post_quantum"),
		CacheFile:          l.path(m, "cache_file", ""),
	}

	checkWholeSeconds(m, "jwks_max_age", k.JWKSMaxAge)
	checkWholeSeconds(m, "stale_if_error", k.StaleIfError)

	k.RevokedKIDs = l.revokedKIDs(m)
	k.Mirrors = l.mirrors(m, issuer)
	k.Former = l.former(m)
	return k
}

// postQuantumWarnings reports a default ring whose keys are missing from the standard JWKS.
func (c *Config) postQuantumWarnings() []finding.Finding {
	if c.Keys.PublishPostQuantum || len(c.Rings) == 0 || !c.Rings[0].Algorithm.PostQuantum() {
		return nil
	}
	return []finding.Finding{{
		Severity: finding.Warn,
		Where:    "keys.publish_post_quantum",
		Problem:  "is false, so /.well-known/jwks.json lacks the keys of the default ring " + strictyaml.Quote(c.Rings[0].Name) + ", and verifiers that use it reject that ring's tokens",
		Remedy:   "set it to true if every verifier accepts ML-DSA keys; otherwise list another ring first, or point the verifiers at /.well-known/jwks-all.json",
	}}
}

// checkWholeSeconds rejects fractional seconds, which Cache-Control cannot express (RFC
// 9111 section 1.2.2).
func checkWholeSeconds(m *strictyaml.Map, key string, d time.Duration) {
	if d%time.Second != 0 {
		roundedUp := d.Truncate(time.Second) + time.Second
		m.Reject(key, duration.Format(d)+" is not a whole number of seconds", "use "+duration.Format(roundedUp))
	}
}

// revokedKIDs reads revoked_kids. It rejects malformed kids, because they would silently
// fail to match any key.
func (l *loader) revokedKIDs(m *strictyaml.Map) []string {
	var kids []string
	seen := map[string]bool{}
	for _, text := range m.Strings("revoked_kids") {
		switch {
		case !signer.IsKID(text.Value):
			l.doc.Reject(text.At, strictyaml.Quote(text.Value)+" is not a valid kid", "copy the kid from the JWKS or a token's header: 43 characters of base64url")
		case seen[text.Value]:
			l.doc.Reject(text.At, "is listed twice", "remove the duplicate")
		}
		seen[text.Value] = true
		kids = append(kids, text.Value)
	}
	return kids
}

// mirrors reads the URLs of the JWKS mirrors. It rejects URLs under the issuer URL, because
// from inside the network the issuer's host may resolve to Signet itself. A replica would
// then compare its JWKS with itself.
func (l *loader) mirrors(m *strictyaml.Map, issuer string) []string {
	const remedy = "use the mirror's origin URL, such as https://BUCKET.s3.amazonaws.com/.well-known/jwks.json"
	var all []string
	for _, text := range m.Strings("copies") {
		u, err := url.Parse(text.Value)
		if err != nil || !validMirrorURL(u) {
			// Do not echo the URL, which may contain a password.
			l.doc.Reject(text.At, "is not an https URL, or contains a username or password", remedy)
		} else if underIssuer(u, issuer) {
			l.doc.Reject(text.At, "is under the issuer URL, so a replica might check its own JWKS instead of the mirror's", remedy)
		}
		all = append(all, text.Value)
	}
	return all
}

// validMirrorURL reports whether u is an https URL with a host and no userinfo. Plain http
// is allowed only for a loopback host.
func validMirrorURL(u *url.URL) bool {
	if u.Hostname() == "" || u.User != nil {
		return false
	}
	switch u.Scheme {
	case "https":
		return true
	case "http":
		return Loopback(u.Hostname())
	}
	return false
}

// underIssuer reports whether u has the same host as issuer and a path under the issuer's
// path.
func underIssuer(u *url.URL, issuer string) bool {
	issuerURL, err := url.Parse(issuer)
	if err != nil {
		return false
	}
	host := func(u *url.URL) string { return strings.TrimSuffix(u.Host, ":443") }
	if !strings.EqualFold(host(u), host(issuerURL)) {
		return false
	}
	pathWithSlash := func(u *url.URL) string { return u.JoinPath("/").Path } // so that /ab is not under /a
	return strings.HasPrefix(pathWithSlash(u), pathWithSlash(issuerURL))
}
