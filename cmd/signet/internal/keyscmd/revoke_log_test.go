package keyscmd

import (
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil/expect"
	"signet/testutil/redistest"
	"signet/vaultkeys/revocationlog"
)

const logHead = "signet-revocations/data/log/head"

func (f *keysFixture) log() *revocationlog.Log {
	return revocationlog.New(revocationlog.Config{Vault: f.Vault, Path: strings.TrimSuffix(logHead, "/head")})
}

func (f *keysFixture) loggedKIDs(t *testing.T) []string {
	t.Helper()
	head, err := f.log().Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return head.KIDs()
}

// recordUse counts a token for kid, as a replica does.
func (f *keysFixture) recordUse(t *testing.T, kid string) {
	t.Helper()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{f.Redis.Addr()}, Timeout: time.Minute})
	if err := redisstate.New(redisstate.StateConfig{Redis: client}).Uses.Add(t.Context(), kid, redisstate.KIDUse{Issued: 1}); err != nil {
		t.Fatal(err)
	}
}

func TestKeysRevokeSaysWhichStoreLacksKID(t *testing.T) {
	for name, c := range map[string]struct {
		redisDown, logDenied bool
		want                 string
	}{
		"Redis": {redisDown: true, want: "replicas learn of it from Vault"},
		"log":   {logDenied: true, want: "signet-key-operator"},
		"both":  {redisDown: true, logDenied: true, want: "NOT REVOKED"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			kid := f.kids(t)["es"][1]
			if c.redisDown {
				f.Redis.SetError("ERR unavailable")
			}
			if c.logDenied {
				f.deny(logHead)
			}

			_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--all", "--yes"}, c.want)

			f.Redis.SetError("")
			f.Vault.Fail(nil)
			expect.Equal(t, "the log has a kid", len(f.loggedKIDs(t)) > 0, !c.logDenied)
			runPrintedCommands(t, stderr)
			expect.Equal(t, "kids in the log", f.loggedKIDs(t), []string{kid})
			f.wantRevoked(t, kid, true)
		})
	}
}

func TestKeysRevokeFailsForMistypedKIDEveryTime(t *testing.T) {
	f := newKeysFixture(t)
	kid := strings.Repeat("A", 43)

	for range 2 {
		f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", kid}, "has never known the kid")
	}

	f.wantRevoked(t, kid, true)
	expect.Equal(t, "kids in the log", f.loggedKIDs(t), []string{kid})
}
