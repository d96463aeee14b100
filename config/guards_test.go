package config_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/config"
	"signet/internal/strictyaml"
)

// times are the settings that the guards compare, with the names of the configuration file.
type times struct {
	publishDelay, maxTTL, rotationPeriod, retireMargin time.Duration // of the only ring
	refreshInterval, jwksMaxAge, staleIfError          time.Duration // of keys
	clockSkew                                          time.Duration // of keys
	ttl                                                time.Duration // of tokens
}

// safe reports whether the times keep all rules of docs/configuration.md#guards, and whether tokens live no
// longer than max_ttl.
func (s times) safe() bool {
	return s.publishDelay >= s.jwksMaxAge+s.staleIfError+s.refreshInterval+2*s.clockSkew &&
		s.publishDelay >= 4*s.refreshInterval &&
		s.rotationPeriod > s.publishDelay+s.maxTTL &&
		s.retireMargin >= 2*s.clockSkew+s.refreshInterval+config.RequestDeadline &&
		s.ttl <= s.maxTTL
}

// TestGuardsHoldInEveryAcceptedFile draws random times and loads a configuration with them. Load must accept
// it if and only if the times are safe. If Load refuses it, the test changes the times as the remedies say.
// That must lead to a configuration that Load accepts.
func TestGuardsHoldInEveryAcceptedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "signet.yaml")
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string, maxSeconds int) time.Duration {
			return time.Duration(rapid.IntRange(1, maxSeconds).Draw(t, name)) * time.Second
		}
		s := times{
			publishDelay: draw("publish_delay", 4000), maxTTL: draw("max_ttl", 4000),
			rotationPeriod: draw("rotation_period", 9000), retireMargin: draw("retire_margin", 60),
			refreshInterval: draw("refresh_interval", 60), jwksMaxAge: draw("jwks_max_age", 600),
			staleIfError: draw("stale_if_error", 600), clockSkew: draw("clock_skew", 20),
			ttl: draw("ttl", 4000),
		}
		err := load(t, path, s)
		if (err == nil) != s.safe() {
			t.Fatalf("safe: %t, error: %v", s.safe(), err)
		}
		// Following one remedy may break another guard: a longer publish_delay needs a longer rotation_period.
		// So the remedies may have to be followed several times.
		const rounds = 3
		for range rounds {
			if err == nil {
				return
			}
			s.follow(t, err)
			err = load(t, path, s)
		}
		if err != nil {
			t.Fatalf("after %d rounds of following the remedies: %v", rounds, err)
		}
	})
}

// TestFullKeyWarning checks that a configuration is warned of if its keeper makes so many versions of a key that Vault
// has no room for them after some years.
func TestFullKeyWarning(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		ring, keeper string
		want         string // a part of the warning; "" = none
	}{
		"the defaults":                    {ring: "{name: a}", keeper: keeperLogin},
		"the longest period":              {ring: "{name: a, algorithm: HS256, rotation_period: 17520h}", keeper: keeperLogin},
		"a rotation a day, RSA 4096":      {ring: "{name: a, algorithm: RS256, rsa_bits: 4096, rotation_period: 26h}", keeper: keeperLogin, want: "after about 4 months"},
		"a rotation a day, ES256":         {ring: "{name: a, rotation_period: 25h10m}", keeper: keeperLogin, want: "after about 58 months"},
		"a rotation a day, with trimming": {ring: "{name: a, rotation_period: 26h}", keeper: "trim_after: 720h, " + keeperLogin},
	} {
		path := filepath.Join(t.TempDir(), "signet.yaml")
		c, err := config.Parse(path, []byte(`issuer: http://localhost
vault: {address: "https://v", auth: {method: token, token: {env: X}}}
redis: {insecure: true}
rings: [`+test.ring+`]
keeper: {`+test.keeper+`}
`))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		warnings := c.Warnings()
		if test.want == "" && len(warnings) == 0 {
			continue
		}
		if len(warnings) != 1 || warnings[0].Where != "keeper.trim_after" || test.want == "" || !strings.Contains(warnings[0].Problem, test.want) {
			t.Errorf("%s: the warnings are %+v, want %q", name, warnings, test.want)
		}
	}
}

const keeperLogin = `vault: {auth: {method: token, token: {env: Y}}}`

// load writes a configuration with the times to path, loads it, and returns the error of Load.
func load(t *rapid.T, path string, s times) error {
	text := fmt.Sprintf(`issuer: http://localhost
vault: {address: "https://v", auth: {method: token, token: {env: X}}}
redis: {insecure: true}
rings: [{name: a, publish_delay: %v, max_ttl: %v, rotation_period: %v, retire_margin: %v}]
keys: {refresh_interval: %v, jwks_max_age: %v, stale_if_error: %v, clock_skew: %v}
tokens: {ttl: %v}
`, s.publishDelay, s.maxTTL, s.rotationPeriod, s.retireMargin, s.refreshInterval, s.jwksMaxAge, s.staleIfError, s.clockSkew, s.ttl)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := config.Load(path)
	return err
}

// The two forms of remedies that suggest a time.
var (
	// suggestedValue matches remedies such as "write retire_margin: 23s or more".
	suggestedValue = regexp.MustCompile(`write (publish_delay|retire_margin|ttl): (\S+) or (?:more|less)`)
	// suggestedPeriod matches remedies such as "write a rotation_period above 25h, such as 50h".
	suggestedPeriod = regexp.MustCompile(`write a rotation_period above \S+, such as (\S+)$`)
)

// follow changes the times as the remedies in an error say.
func (s *times) follow(t *rapid.T, err error) {
	all, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		t.Fatalf("error %v, want *strictyaml.Error", err)
	}
	for _, v := range all.Violations {
		if m := suggestedPeriod.FindStringSubmatch(v.Remedy); m != nil {
			s.rotationPeriod = parseDuration(t, m[1])
			continue
		}
		m := suggestedValue.FindStringSubmatch(v.Remedy)
		if m == nil {
			t.Fatalf("no value in remedy %q", v.Remedy)
		}
		setting := m[1]
		suggested := parseDuration(t, m[2])
		switch setting {
		case "publish_delay":
			s.publishDelay = max(s.publishDelay, suggested) // two guards may each suggest a value
		case "retire_margin":
			s.retireMargin = suggested
		case "ttl":
			s.ttl = suggested
		}
	}
}

func parseDuration(t *rapid.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("a remedy has a bad duration: %v", err)
	}
	return d
}

func TestPlainHTTP(t *testing.T) {
	t.Parallel()
	const https = "https://tokens.example.com"
	for name, c := range map[string]struct {
		issuer string
		listen config.Listen
		want   string // a part of the note; "" = there is none
	}{
		"all addresses":     {issuer: https, listen: config.Listen{Address: ":8080"}, want: "plain HTTP on :8080"},
		"one address":       {issuer: https, listen: config.Listen{Address: "10.0.0.7:80"}, want: "plain HTTP on 10.0.0.7:80"},
		"this machine only": {issuer: https, listen: config.Listen{Address: "[::1]:8080"}},
		"with TLS":          {issuer: https, listen: config.Listen{Address: ":8443", TLS: config.ServerTLS{Cert: "a.pem", Key: "b.pem"}}},
		"an http issuer":    {issuer: "http://localhost:8080", listen: config.Listen{Address: ":8080"}},
	} {
		cfg := config.Config{Issuer: c.issuer, Listen: c.listen}
		if got := cfg.PlainHTTPWarning(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the note is %q, want %q", name, got, c.want)
		}
	}
}
