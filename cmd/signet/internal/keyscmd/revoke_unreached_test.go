package keyscmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

const profileSettings = "jwts: [{name: release-bot, key: github-app, algorithm: ES256, claims: {iss: app}}]\n"

// addSettings appends top-level settings to the configuration.
func (f *keysFixture) addSettings(t *testing.T, settings string) {
	t.Helper()
	testutil.WriteFile(t, f.Config, string(testutil.ReadFile(t, f.Config))+settings)
}

// formerSettings configures a former issuer whose keys are published for the remaining time.
func formerSettings(file string, remaining time.Duration) string {
	return fmt.Sprintf("keys: {former: {file: %q, until: %s}}\n", file, time.Now().Add(remaining).UTC().Format(time.RFC3339))
}

// writeFormerKeys writes a JWKS with the kids "es" and "rs", and returns its path.
func writeFormerKeys(t *testing.T) string {
	t.Helper()
	es, rs := clitest.NewJWKs(t)
	jwks, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{es, rs}})
	if err != nil {
		t.Fatal(err)
	}
	return testutil.TempFile(t, "former.json", string(jwks))
}

func TestRevokeKnowsFormerIssuersKID(t *testing.T) {
	kid := strings.Repeat("A", 43)
	jwks := strings.Replace(string(testutil.ReadFile(t, writeFormerKeys(t))), `"es"`, `"`+kid+`"`, 1)
	for name, c := range map[string]struct {
		file     string
		reported []string
		code     int
	}{
		"in the file":         {file: testutil.TempFile(t, "former.json", jwks)},
		"in a replica's JWKS": {file: "absent.json", reported: []string{kid}},
		"in neither":          {file: "absent.json", code: clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addSettings(t, formerSettings(c.file, time.Hour))
			clitest.NewReporter(t, f.Redis)(redisstate.Report{Name: "app1", Rings: map[string][]string{}, JWKS: c.reported})

			f.runKeys(t, c.code, []string{"revoke", "--dry-run", "--kid", kid})
		})
	}
}

func TestRevokeAllNamesKeysThatItSkips(t *testing.T) {
	former := writeFormerKeys(t)
	for name, c := range map[string]struct {
		settings, flags string
		want            []string // nil if there must be no such warning
	}{
		"only rings":          {flags: "--all"},
		"profile":             {profileSettings, "--all", []string{"github-app", "release-bot", "#rotate-a-profiles-key"}},
		"former issuer":       {formerSettings(former, time.Hour), "--all", []string{`"es"`, `"rs"`, "remove keys.former", "invalidates"}},
		"file on other hosts": {formerSettings("absent.json", time.Hour), "--all", []string{"absent.json", "remove keys.former"}},
		"no longer published": {settings: formerSettings(former, -time.Hour), flags: "--all"},
		"one ring":            {settings: profileSettings + formerSettings(former, time.Hour), flags: "--all --ring es"},
		"one version":         {settings: profileSettings + formerSettings(former, time.Hour), flags: "--version 1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addSettings(t, c.settings)

			_, stderr := f.runKeys(t, clitest.ExitOK, strings.Fields("revoke --dry-run "+c.flags))

			expect.Equal(t, "warns", strings.Contains(stderr, "warning: --all does not revoke"), c.want != nil)
			clitest.WantContains(t, stderr, c.want...)
		})
	}
}

// A revoked kid that no ring ever had may be a profile's, whose key Vault still has.
func TestListDoesNotCallProfileKeyGone(t *testing.T) {
	unknown := strings.Repeat("A", 43)
	for name, c := range map[string]struct {
		settings, want string
		code           int
	}{
		"with a profile": {profileSettings, "in no ring; profiles not checked", clitest.ExitOK}, // Vault lacks its key
		"without one":    {"", "gone", clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addSettings(t, c.settings)
			deleted := f.kids(t)["es"][1]
			f.runKeys(t, c.code, []string{"revoke", "--yes", "--kid=" + deleted + "," + unknown})

			stdout, _ := f.runKeys(t, clitest.ExitOK, []string{"list"})

			statuses := map[string]string{}
			for line := range strings.Lines(stdout) {
				if kid, _, _ := strings.Cut(line, " "); kid == deleted || kid == unknown {
					statuses[kid] = strings.TrimSpace(line[strings.LastIndex(line, "  "):])
				}
			}
			expect.Equal(t, "statuses", statuses, map[string]string{deleted: "gone", unknown: c.want})
		})
	}
}
