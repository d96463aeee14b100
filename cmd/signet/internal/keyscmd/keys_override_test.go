package keyscmd

import (
	"net/http/httptest"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

// useStagingVault points VAULT_ADDR at another Vault, which has a key named "es" too.
func useStagingVault(t *testing.T) *vaulttest.Fake {
	t.Helper()
	staging, address := clitest.FakeTransit(t)
	staging.CreateKey("es", "ecdsa-p256")
	t.Setenv("VAULT_ADDR", address)
	return staging
}

// useOtherAddress points VAULT_ADDR at a second address of the deployment's Vault.
func (f *keysFixture) useOtherAddress(t *testing.T) {
	t.Helper()
	server := httptest.NewServer(f.Vault)
	t.Cleanup(server.Close)
	t.Setenv("VAULT_ADDR", server.URL)
}

func wantNoWrites(t *testing.T, vault *vaulttest.Fake) {
	t.Helper()
	for _, path := range []string{"transit/keys/es/rotate", "transit/keys/es/config", "transit/keys/es/trim", logHead} {
		expect.Equal(t, "writes to "+path, vault.Calls("write", path), 0)
	}
}

func TestChangesStopAtAnotherDeploymentsVault(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.RecordKID(t)
	staging := useStagingVault(t)
	stagingKID := f.kids(t)["es"][1] // listing still works

	for _, line := range []string{
		"revoke --all --yes",
		"revoke --all --force --yes",
		"revoke --all --dry-run",
		"revoke --version 1 --yes",
		"revoke --yes --kid=" + kid,
		"revoke --yes --kid=" + stagingKID,
		"rotate --yes",
		"retire --force --yes",
		"trim --force --yes",
	} {
		f.runKeys(t, clitest.ExitFailed, strings.Fields(line), "shares no key", "unset VAULT_ADDR")
	}

	wantNoWrites(t, staging)
	expect.Equal(t, "Redis has a revocation list", f.Redis.Exists("signet:revoked"), false)
}

// The procedure for a Vault outage must work with any VAULT_ADDR.
func TestKIDIsListedWithoutConfirmedVault(t *testing.T) {
	for name, c := range map[string]struct {
		sealed bool
		flags  string
	}{
		"forced": {flags: "--force"},
		"sealed": {sealed: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			kid := f.RecordKID(t)
			staging := useStagingVault(t)
			staging.Seal(c.sealed)

			_, stderr := f.runKeys(t, clitest.ExitFailed, strings.Fields("revoke --yes --kid="+kid+" "+c.flags))

			f.wantRevoked(t, kid, true)
			wantNoWrites(t, staging)
			t.Setenv("VAULT_ADDR", "")
			runPrintedCommands(t, strings.ReplaceAll(stderr, "VAULT_ADDR= ", ""))
			expect.Equal(t, "versions", len(f.kids(t)["es"]), 2)
		})
	}
}

// Without Redis, no retry can confirm the other address.
func TestRetryAvoidsUnconfirmedVault(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.RecordKID(t)
	f.useOtherAddress(t)
	f.Redis.SetError("ERR unavailable")

	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--force", "--yes", "--kid=" + kid})

	_, ending, _ := strings.Cut(stderr, "\nto use the Vault at ")
	clitest.WantContains(t, ending, "a copy of "+f.Config, "run:\n  VAULT_ADDR= signet keys revoke --config "+f.Config)
}

func TestOtherAddressNeedsEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*testing.T, *keysFixture)
		code    int
		want    string
	}{
		"recorded kid": {prepare: func(t *testing.T, f *keysFixture) { t.Helper(); f.RecordKID(t) }},
		"reported kid": {prepare: func(t *testing.T, f *keysFixture) {
			t.Helper()
			clitest.NewReporter(t, f.Redis)(redisstate.Report{Rings: map[string][]string{"es": {f.kids(t)["es"][1]}}})
		}},
		"only an HS256 ring": {prepare: func(t *testing.T, f *keysFixture) {
			t.Helper()
			f.addHS256Ring(t)
			testutil.WriteFile(t, f.Config, strings.Replace(string(testutil.ReadFile(t, f.Config)), "  - {name: es}\n", "", 1))
			f.kids(t) // records the kid
		}},
		"empty Redis": {prepare: func(*testing.T, *keysFixture) {}, code: clitest.ExitFailed, want: "no replica has recorded a kid"},
		"no Redis": {
			prepare: func(_ *testing.T, f *keysFixture) { f.Redis.SetError("ERR unavailable") },
			code:    clitest.ExitFailed, want: "cannot be read from Redis",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			c.prepare(t, f)
			f.useOtherAddress(t)

			f.runKeys(t, c.code, []string{"rotate", "--yes"}, c.want)
		})
	}
}

// During a restore, no replica learns the keys that replace the revoked ones.
func TestOtherAddressStaysConfirmedAfterRevocation(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.RecordKID(t)
	f.useOtherAddress(t)

	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--yes", "--kid=" + kid})
	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--yes", "--version", "1"}, "were already gone")

	lost := strings.Repeat("A", 43)
	f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid=" + lost}, "VAULT_ADDR= signet keys revoke --config "+f.Config+" --kid "+lost+" --yes")
}
