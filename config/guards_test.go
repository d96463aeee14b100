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
	"signet/testutil/expect"
)

// durations holds the settings that the guards check against each other.
type durations struct {
	publishDelay, maxTTL, rotationPeriod, retireMargin time.Duration // rings[0]
	refreshInterval, jwksMaxAge, staleIfError          time.Duration // keys
	clockSkew                                          time.Duration // keys
	ttl                                                time.Duration // tokens
}

// safe restates the constraints that checkRingDurations enforces and explains.
func (d durations) safe() bool {
	return d.publishDelay >= d.jwksMaxAge+d.staleIfError+d.refreshInterval+2*d.clockSkew &&
		d.publishDelay >= 4*d.refreshInterval &&
		d.rotationPeriod > d.publishDelay+d.maxTTL &&
		d.retireMargin >= 2*d.clockSkew+d.refreshInterval+config.RequestDeadline &&
		d.ttl <= d.maxTTL
}

// Load must accept a random set of durations if and only if the set is safe. If Load
// rejects the durations, applying the suggested remedies must lead to a valid
// configuration.
func TestGuardsHoldInEveryAcceptedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "signet.yaml")

	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string, maxSeconds int) time.Duration {
			return time.Duration(rapid.IntRange(1, maxSeconds).Draw(t, name)) * time.Second
		}

		s := durations{
			publishDelay: draw("publish_delay", 4000), maxTTL: draw("max_ttl", 4000),
			rotationPeriod: draw("rotation_period", 9000), retireMargin: draw("retire_margin", 60),
			refreshInterval: draw("refresh_interval", 60), jwksMaxAge: draw("jwks_max_age", 600),
			staleIfError: draw("stale_if_error", 600), clockSkew: draw("clock_skew", 20),
			ttl: draw("ttl", 4000),
		}

		err := load(t, path, s)
		if (err == nil) != s.safe() {
			t.Fatalf("safe() = %t, but Load returned error %v", s.safe(), err)
		}

		// One remedy may trip another guard (a longer publish_delay needs a longer
		// rotation_period), so allow several rounds.
		const rounds = 3

		for range rounds {
			if err == nil {
				return
			}
			s.applyRemedies(t, err)
			err = load(t, path, s)
		}
		if err != nil {
			t.Fatalf("still invalid after %d rounds of remedies: %v", rounds, err)
		}
	})
}

func TestKeyCapacityWarning(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		ring, keeper string
		want         string // substring of the warning, if any
	}{
		"defaults":                     {ring: "{name: a}", keeper: keeperAuth},
		"longest rotation period":      {ring: "{name: a, algorithm: HS256, rotation_period: 17520h}", keeper: keeperAuth},
		"daily rotation, RSA 4096":     {ring: "{name: a, algorithm: RS256, rsa_bits: 4096, rotation_period: 26h}", keeper: keeperAuth, want: "after about 4 months"},
		"daily rotation, ES256":        {ring: "{name: a, rotation_period: 25h10m}", keeper: keeperAuth, want: "after about 58 months"},
		"daily rotation with trimming": {ring: "{name: a, rotation_period: 26h}", keeper: "trim_after: 720h, " + keeperAuth},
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

		if test.want == "" {
			t.Fatalf("%s: got warnings %+v, want none", name, warnings)
		}
		if len(warnings) != 1 {
			t.Fatalf("%s: got warnings %+v, want one", name, warnings)
		}
		expect.Equal(t, name+": Where", warnings[0].Where, "keeper.trim_after")
		if !strings.Contains(warnings[0].Problem, test.want) {
			t.Errorf("%s: Problem = %q, want it to contain %q", name, warnings[0].Problem, test.want)
		}
	}
}

const keeperAuth = `vault: {auth: {method: token, token: {env: Y}}}`

// load writes a configuration with the given durations to path and returns the error from
// loading it.
func load(t *rapid.T, path string, s durations) error {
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

// Remedies that suggest a duration come in two forms.
var (
	// suggestedValue matches "set retire_margin to 23s or more".
	suggestedValue = regexp.MustCompile(`set (publish_delay|retire_margin|ttl) to (\S+) or (?:more|less)`)
	// suggestedPeriod matches "set rotation_period above 25h, such as 50h".
	suggestedPeriod = regexp.MustCompile(`set rotation_period above \S+, such as (\S+)$`)
)

// applyRemedies updates d with the values that err suggests.
func (d *durations) applyRemedies(t *rapid.T, err error) {
	verr, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		t.Fatalf("got error %v, want *strictyaml.Error", err)
	}

	for _, v := range verr.Violations {
		if m := suggestedPeriod.FindStringSubmatch(v.Remedy); m != nil {
			d.rotationPeriod = parseDuration(t, m[1])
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
			d.publishDelay = max(d.publishDelay, suggested) // two guards may each suggest a value
		case "retire_margin":
			d.retireMargin = suggested
		case "ttl":
			d.ttl = suggested
		}
	}
}

func parseDuration(t *rapid.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("invalid duration in remedy: %v", err)
	}
	return d
}

func TestPlainHTTPWarning(t *testing.T) {
	t.Parallel()
	const https = "https://tokens.example.com"
	for name, c := range map[string]struct {
		issuer string
		listen config.Listen
		want   string // substring of the warning, if any
	}{
		"all addresses":    {issuer: https, listen: config.Listen{Address: ":8080"}, want: "plain HTTP on :8080"},
		"specific address": {issuer: https, listen: config.Listen{Address: "10.0.0.7:80"}, want: "plain HTTP on 10.0.0.7:80"},
		"loopback":         {issuer: https, listen: config.Listen{Address: "[::1]:8080"}},
		"with TLS":         {issuer: https, listen: config.Listen{Address: ":8443", TLS: config.ServerTLS{Cert: "a.pem", Key: "b.pem"}}},
		"http issuer":      {issuer: "http://localhost:8080", listen: config.Listen{Address: ":8080"}},
	} {
		cfg := config.Config{Issuer: c.issuer, Listen: c.listen}
		if got := cfg.PlainHTTPWarning(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDefaultIdleIsCappedAtAbsolute(t *testing.T) {
	t.Parallel()
	for settings, c := range map[string]struct {
		idle      time.Duration
		wantError string
	}{
		"absolute: 12h":             {idle: 12 * time.Hour},
		"absolute: 200h":            {idle: config.DefaultIdle},
		"absolute: 12h, idle: 2h":   {idle: 2 * time.Hour},
		"absolute: 12h, idle: 168h": {wantError: "refresh.idle: 168h is longer than refresh.absolute"},
		"absolute: 30m":             {wantError: "refresh.absolute: 30m is shorter than the longest max_ttl"},
		"absolute: 30m, idle: 30m":  {wantError: "keep idle at least twice each client's ttl"},
		"absolute: 12h, grace: 13h": {wantError: "13h is longer than refresh.absolute (12h)"},
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			cfg, err := config.Parse("signet.yaml", []byte(completed("refresh: {"+settings+"}\n")))
			switch {
			case err == nil && cfg.Refresh.Idle != c.idle:
				t.Errorf("got the idle timeout %s, want %+v", cfg.Refresh.Idle, c)
			case err == nil:
			case c.wantError == "" || !strings.Contains(err.Error(), c.wantError):
				t.Errorf("got %v, want %+v", err, c)
			case strings.Contains(err.Error(), "idle") && !strings.Contains(settings, "idle"):
				t.Errorf("the error names idle, which is not set: %v", err)
			}
		})
	}
}
