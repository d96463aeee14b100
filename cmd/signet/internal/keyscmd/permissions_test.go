package keyscmd

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

var rulePath = regexp.MustCompile(`(?m)^path "transit/(.*)" {$`)

// A dry run must fail if, and only if, the token is known to lack a permission that the
// plan needs. Version 1 of the "es" ring is retired, version 2 can be retired, and version
// 3 signs.
func TestKeysDryRunChecksPermissions(t *testing.T) {
	f := newKeysFixture(t)
	f.addHS256Ring(t)
	f.Vault.Rotate("es")
	f.Vault.Rotate("es")
	for version := 1; version <= 3; version++ {
		f.Vault.SetCreationTime("es", version, time.Now().Add(time.Duration(version-5)*24*time.Hour))
	}
	f.Vault.Retire("es", 2)
	policy := string(testutil.ReadFile(t, "../../../../deploy/vault/key-operator.hcl"))
	policy = strings.NewReplacer("signet-es256", "es", "signet-hs256", "hs").Replace(policy)

	const allOfES, allOfHS = "keys/es keys/es/rotate keys/es/config keys/es/trim", "keys/hs keys/hs/rotate keys/hs/config keys/hs/trim hmac/hs"
	for name, c := range map[string]struct {
		args           string
		denied, want   string // paths under transit/: those that Vault denies, and those of the printed rules
		noCapabilities bool   // whether Vault also denies sys/capabilities-self
	}{
		"rotate":                      {args: "rotate --ring es", denied: "keys/es/rotate keys/es/trim", want: "keys/es/rotate"},
		"retire":                      {args: "retire --ring es", denied: "keys/es/config", want: "keys/es/config"},
		"two writes to one path":      {args: "retire --ring es --force", denied: "keys/es/config", want: "keys/es/config"},
		"trim that requires --force":  {args: "trim --ring es", denied: "keys/es/trim", want: "keys/es/trim"},
		"revoke":                      {args: "revoke --all", denied: "keys/es/trim keys/hs/rotate", want: "keys/hs/rotate keys/es/trim"},
		"revoke with --force":         {args: "revoke --all --force", denied: "keys/es/rotate", want: "keys/es/rotate"},
		"ring added after the policy": {args: "revoke --all", denied: allOfHS, want: allOfHS},
		"only the read is denied":     {args: "revoke --all", denied: "keys/hs", want: "keys/hs"},
		"no plan for rotate":          {args: "rotate --ring es", denied: allOfES, want: allOfES},
		"no plan for revoke":          {args: "revoke --ring es --version 2", denied: allOfES, want: allOfES},
		"read denied, writes unknown": {args: "revoke --all", denied: allOfHS, noCapabilities: true, want: "keys/hs"},

		"permission not needed": {args: "rotate --ring es", denied: "keys/es/config keys/es/trim " + allOfHS},
		"nothing to do":         {args: "trim --ring hs", denied: "keys/hs/trim"},
		"permissions unknown":   {args: "rotate --ring es", denied: "keys/es/rotate", noCapabilities: true},
	} {
		t.Run(name, func(t *testing.T) {
			var denied []string
			for path := range strings.FieldsSeq(c.denied) {
				denied = append(denied, "transit/"+path)
			}
			if c.noCapabilities {
				denied = append(denied, "sys/capabilities-self")
			}
			f.deny(denied...)
			wantCode := clitest.ExitFailed
			if c.want == "" {
				wantCode = clitest.ExitOK
			}
			stdout, _ := f.runKeys(t, wantCode, append(strings.Fields(c.args), "--dry-run"))
			var got []string
			for _, match := range rulePath.FindAllStringSubmatch(stdout, -1) {
				got = append(got, match[1])
			}
			if !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("got rules for %q, want %s", got, c.want)
			}
			// Each rule must be whole, with the restrictions that the policy has.
			for _, rule := range strings.Split(stdout, "\npath ")[1:] {
				if !strings.Contains(policy, "\npath "+rule+"\n") {
					t.Errorf("key-operator.hcl lacks the rule for %s", rule)
				}
			}
		})
	}
}

// An outage says nothing about the token's permissions.
func TestKeysDryRunWhileSealed(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Seal(true)
	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--kid", strings.Repeat("A", 43)}, "sealed")
}

// The host's login cannot replace the rule on another machine, or once an incident has locked it out.
func TestKeysRevokeDryRunChecksLogRule(t *testing.T) {
	const secrets = "signet-revocations/data/log/*"
	f := newKeysFixture(t)
	f.deny(secrets)

	f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--all", "--dry-run"}, `path "`+secrets+`" {`, "cannot write to "+secrets)
	f.runKeys(t, clitest.ExitOK, []string{"rotate", "--dry-run"})
}
