package keyscmd

import (
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// A later write that succeeds must not hide that the site still accepts a key.
func TestKeysRevokeFailsIfSiteRejectsOneKID(t *testing.T) {
	for version := 1; version <= 2; version++ {
		f := newKeysFixture(t) // provides the second site's Redis
		f.Vault.Rotate("es")
		kid := f.kids(t)["es"][version]
		firstConfig := strings.ReplaceAll(string(testutil.ReadFile(t, f.Config)), f.Redis.Addr(), miniredis.RunT(t).Addr())
		f.Redis.Server().SetPreHook(func(peer *server.Peer, _ string, args ...string) bool {
			rejected := slices.Contains(args, kid)
			if rejected {
				peer.WriteError("MISCONF Errors writing to the AOF file")
			}
			return rejected
		})
		args := []string{"revoke", "--yes", "--all", "--config", testutil.TempFile(t, "first.yaml", firstConfig)}
		f.runKeys(t, clitest.ExitFailed, args, "MISCONF", "to finish the revocation")
	}
}

func TestKeysRevokeWarnsIfNoReplicaUsesRedis(t *testing.T) {
	for name, c := range map[string]struct {
		flag string
		used [2]bool // by site
	}{
		"both used":     {"--yes", [2]bool{true, true}},
		"first unused":  {"--yes", [2]bool{false, true}},
		"second unused": {"--yes", [2]bool{true, false}},
		"rehearsal":     {"--dry-run", [2]bool{false, true}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			sites := []*miniredis.Miniredis{miniredis.RunT(t), f.Redis}

			for i, site := range sites {
				if !c.used[i] {
					continue
				}
				if _, err := site.ZAdd("signet:maxttl:es", float64(time.Now().UnixMilli()), "1000"); err != nil {
					t.Fatal(err)
				}
			}

			firstConfig := strings.ReplaceAll(string(testutil.ReadFile(t, f.Config)), f.Redis.Addr(), sites[0].Addr())
			_, stderr := f.runKeys(t, clitest.ExitOK, []string{"revoke", c.flag, "--all", "--config", testutil.TempFile(t, "first.yaml", firstConfig)})
			for i, site := range sites {
				if strings.Contains(stderr, site.Addr()+" may have no effect") == c.used[i] {
					t.Errorf("site %d: got %q, want a warning: %t", i+1, stderr, !c.used[i])
				}
			}
		})
	}
}

// A performance secondary has another address, but the same keys.
func TestKeysRevokeWithSiteAtAnotherAddress(t *testing.T) {
	for name, code := range map[string]int{"same keys": clitest.ExitOK, "other keys": clitest.ExitFailed} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t) // the second site
			f.RecordKID(t)
			vault := f.Vault
			if code == clitest.ExitFailed {
				vault, _ = clitest.FakeTransit(t)
				vault.CreateKey("es", "ecdsa-p256")
			}
			first := httptest.NewServer(vault)
			t.Cleanup(first.Close)
			text := strings.ReplaceAll(string(testutil.ReadFile(t, f.Config)), f.Redis.Addr(), miniredis.RunT(t).Addr())
			text = regexp.MustCompile(`address: http.*`).ReplaceAllString(text, "address: "+first.URL)

			_, stderr := f.runKeys(t, code, []string{"revoke", "--yes", "--all", "--config", testutil.TempFile(t, "first.yaml", text)})

			expect.Equal(t, "names the other Vault", strings.Contains(stderr, "different Vault"), code == clitest.ExitFailed)
		})
	}
}
