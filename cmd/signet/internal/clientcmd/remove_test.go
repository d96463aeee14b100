package clientcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

var (
	ordersHash  = clients.Hash("orders")
	ordersEntry = "  - id: orders # Bob\n    secrets: [\"" + ordersHash + "\"]\n"
	ordersFile  = "# shop\nclients:\n" + ordersEntry
)

func TestRemoveClient(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"bank.yaml": "clients: [{id: pay}]", "shop.yaml": ordersFile})
	f.recordUse(t, "orders", clients.SecretName(ordersHash), "10.0.3.7")
	lastUse := "The credential " + clients.SecretName(ordersHash) + " was last used 2h"

	clitest.WantContains(t, f.run(t, clitest.ExitUsage, "remove orders"), "use --yes")
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "remove orders --dry-run"), "shop.yaml (lines 3 to 4)", ordersHash, lastUse, "Dry run")
	if got := f.read(t, "shop.yaml"); got != ordersFile {
		t.Fatalf("the file changed without confirmation:\n%s", got)
	}
	out := f.run(t, clitest.ExitOK, "rm --id orders --yes")
	clitest.WantContains(t, out, lastUse, "signet sessions revoke --client orders --config ")
	wantAbsent(t, out, "warning")
	if got, want := f.read(t, "shop.yaml"), "# shop\nclients: []\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	clitest.WantContains(t, f.run(t, clitest.ExitFailed, "remove orders --yes"), `has no client "orders"`)
	f.run(t, clitest.ExitOK, "add orders --audience api --file DIR/shop.yaml")

	f.redis.Close()
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "remove pay --yes"), "removed client pay", "usage data is unavailable")
}

func TestRemoveClientFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		shop, other string
		want        []string
	}{
		"duplicate":          {ordersFile, "clients:\n- id: a\n- id: orders\n", []string{"would become active", "lines 3 to 4 of ", "line 3 of ", "other.yaml"}},
		"identical copy":     {ordersFile, ordersFile, []string{"would become active"}},
		"copy in a bad file": {ordersFile, "clients:\n- id: orders\n- [", []string{"would become active", "whose id is on line 2 of "}},
		"twice in the file":  {ordersFile + "  - id: orders\n", "clients: []", []string{"Delete the entry on lines 3 to 4 and line 5 of "}},
		"anchor":             {ordersFile + "    scopes: &s [a]\n  - {id: b, scopes: *s}\n", "clients: []", []string{"Delete the entry on lines 3 to 5 of "}},
		"invalid YAML":       {ordersFile + "  - [\n", "clients: []", []string{"invalid YAML", "Delete the entry whose id is on line 3 of "}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newClientsFixture(t, map[string]string{"shop.yaml": c.shop, "other.yaml": c.other})
			clitest.WantContains(t, f.run(t, clitest.ExitFailed, "remove orders --yes"), c.want...)
			clitest.WantContains(t, f.run(t, clitest.ExitFailed, "remove orders --yes --file DIR/shop.yaml"), c.want...)
			if f.read(t, "shop.yaml") != c.shop || f.read(t, "other.yaml") != c.other {
				t.Error("a file changed")
			}
		})
	}
}

func TestRemoveClientFromLinkTarget(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"other.yaml": "clients: [{id: orders}]"})
	target := filepath.Join(f.dir, "team.yaml")
	testutil.WriteFile(t, target, ordersFile)
	if err := os.Symlink(target, f.file("shop.yaml")); err != nil {
		t.Fatal(err)
	}
	clitest.WantContains(t, runClient(t, clitest.ExitFailed, "remove", "orders", "--yes", "--file", target), "would become active")

	testutil.WriteFile(t, f.file("other.yaml"), "clients: []")
	f.run(t, clitest.ExitOK, "add pay --audience api --file "+target)
	f.run(t, clitest.ExitOK, "remove orders --yes --file "+target)
	wantAbsent(t, f.read(t, "shop.yaml"), "orders")
}

func TestRemoveClientWithUnreadableNeighbor(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": ordersFile})
	if err := os.Symlink("absent", f.file("bank.yaml")); err != nil {
		t.Fatal(err)
	}
	clitest.WantContains(t, f.run(t, clitest.ExitFailed, "remove orders --yes"), "might define the same ID", "lines 3 to 4")
}

func TestRemoveClientWithoutConfig(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"a.yaml": ordersFile + "  - id: pay\n  - {id: typo, ttl: 3}\n", "b.yaml": ordersFile})
	remove := func(code int, id, file string) string {
		return runClient(t, code, "remove", id, "--yes", "--file", filepath.Join(dir, file))
	}
	clitest.WantContains(t, remove(clitest.ExitFailed, "orders", "a.yaml"), "would become active", "b.yaml")
	clitest.WantContains(t, remove(clitest.ExitFailed, "pay", "b.yaml"), "it is defined in "+filepath.Join(dir, "a.yaml"))
	clitest.WantContains(t, remove(clitest.ExitOK, "pay", "a.yaml"), "removed client pay", "could not find a signet.yaml")
}

func TestRemoveClientWarnsAboutOthers(t *testing.T) {
	t.Parallel()
	secret, _ := clients.NewSecret()
	f := newClientsFixture(t, map[string]string{
		"shop.yaml": ordersFile + "  - {id: typo, secrets: [" + secret + "]}\n",
		"bank.yaml": "clients:\n" + strings.Replace(ordersEntry, "orders", "pay", 1),
	})
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "remove orders --yes"), "client pay conflicted with the removed entry")
	wantAbsent(t, f.run(t, clitest.ExitOK, "remove typo --yes"), secret)
}

func TestRemoveClientRejectsUnreviewedEntry(t *testing.T) {
	t.Parallel()
	r := clientRemoval{target: target{id: "orders", file: testutil.TempFile(t, "clients.yaml", ordersFile)}}
	if err := r.apply("  - id: orders"); err == nil || string(testutil.ReadFile(t, r.file)) != ordersFile {
		t.Errorf("got %v, want an error and an unchanged file", err)
	}
}
