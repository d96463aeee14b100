package clientcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestDiffIgnoresForm(t *testing.T) {
	t.Parallel()
	base := newTree(t)
	for name, files := range map[string]tree{
		"another directory": base,
		"BOM and CRLF":      base.with(shopFile, "\ufeff# Shop\r\n"+strings.ReplaceAll(base[shopFile], "\n", "\r\n")),
		"order":             base.edit(t, shopFile, "read, write", "write, read", `project_id: "1", ref: main`, `ref: main, project_id: '1'`),
		"explicit defaults": base.edit(t, shopFile, "dpop: true", "dpop: true, ttl: 300s, ring: signet-es256, sessions: none"),
		"expanded alias":    base.edit(t, shopFile, "*apis", `["https://pay", mail]`),
		"moved client":      base.edit(t, shopFile, adminEntry, "").with("clients/admin.yaml", "clients:\n"+adminEntry),
		"renamed issuer":    base.edit(t, shopFile, "issuer: ci", "issuer: lab").edit(t, issuersFile, "name: ci", "name: lab"),
		"inlined key":       base.edit(t, shopFile, "{file: key.pem}", strconv.Quote(base["clients/key.pem"])),
		"moved CA":          base.edit(t, shopFile, "ca.pem", "root.pem").with("clients/root.pem", base["clients/ca.pem"]),
	} {
		if got, _ := signet.Run(t, clitest.ExitOK, "client", "diff", base.write(t), files.write(t), "--exit-code"); got != "No change in access.\n" {
			t.Errorf("%s: got\n%s", name, got)
		}
	}
}

func TestDiffShowsEffect(t *testing.T) {
	t.Parallel()
	base := newTree(t)
	shop := func(oldnew ...string) tree { return base.edit(t, shopFile, oldnew...) }
	setting := func(line string) tree { return base.with("signet.yaml", base["signet.yaml"]+line) }
	former := setting(`keys: {former: {file: former.json, until: "2030-01-01T00:00:00Z"}}`)
	const formerKeys = `{"keys": [{"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": "k", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`
	heading := regexp.MustCompile(`(?m)^client (\S+):`)
	for name, c := range map[string]struct {
		files         tree
		clients, want string
	}{
		"impersonation":      {shop("[client_credentials]", `[client_credentials, issue], subjects: ["*"]`), "orders", "+ tokens_for any user matching * (issue)\n audiences https://pay\n"},
		"removed binding":    {shop(", dpop: true", ""), "orders", "write\n- binding DPoP\n+ binding none (bearer tokens)\n\nAccess changes for 1 client."},
		"removed ttl":        {shop(", ttl: 5m", ""), "login", "+ ttl up to 1h on request"},
		"removed claim":      {shop(", ref: main", ""), "deploy", `+ assertions project_id="1" from https://gitlab.com`},
		"removed owner":      {shop(`project_id: "1", `, ""), "deploy", `+ assertions ANY CUSTOMER: ref="main"`},
		"warning":            {shop(`project_id: "1", `, ""), "deploy", "warning: shop.yaml:4: clients[deploy].assertions[0]: names no owner"},
		"similar secret":     {shop("ypeBEs", "ypeBEt"), "orders", "- secrets sha256:ype\n+ secrets sha256:ype\n"},
		"anchor":             {shop(", mail]", ", mail, bank]"), "login orders", "+ audiences bank"},
		"default audience":   {shop("*apis", `[mail, "https://pay"]`), "login", "+ default_audience mail"},
		"order of users":     {shop("[{issuer: idp}, ", "[", `{email}"}`, `{email}"}, {issuer: idp}`), "portal", "+ users rule 1: mail:{email}"},
		"long grace":         {shop("ttl: 5m", "ttl: 5m, grace: 1h"), "login", "+ grace 1h, with a new refresh token for a retry after 30s"},
		"removed client":     {shop(adminEntry, ""), "admin", "client admin: removed\n- audiences https://pay"},
		"added client":       {base.with("clients/new.yaml", "clients: [{id: new}]"), "new", "client new: added\n+ "},
		"issuer URL":         {base.edit(t, issuersFile, "https://idp", "https://other"), "portal", "+ tokens_for users with a token from https://other"},
		"issuer audience":    {base.edit(t, issuersFile, "name: idp,", "name: idp, audience: any,"), "portal", "; aud any;"},
		"shadowed issuer":    {base.with(shopFile, base[shopFile]+`issuers: [{name: ci, issuer: "https://gitlab.com"}]`), "deploy", "(not read), system CAs"},
		"issuer key":         {base.with("clients/ci.pem", newPublicKey(t)), "deploy", "+ assertions"},
		"issuer CA":          {base.with("clients/idp-ca.pem", pemtest.NewCA(t).PEM()), "portal", "+ users"},
		"client key":         {base.with("clients/key.pem", newPublicKey(t)), "login", "+ keys key "},
		"second CA":          {base.with("clients/ca.pem", base["clients/ca.pem"]+pemtest.NewCA(t).PEM()), "portal", "mail\n+ certificates dns portal"},
		"revoked kid":        {setting("keys: {revoked_kids: [PC4QlcUYcW5I5nWsWfnfFQcGwWfIkPFwQbs0nrRcLlE]}"), "", "+ keys.revoked_kids"},
		"clock skew":         {setting("keys: {clock_skew: 7s}"), "", "+ keys.clock_skew 7s"},
		"rollback":           {setting(`refresh: {accept_rollback_until: "2026-01-01T00:00:00Z"}`), "", "+ refresh.accept_rollback_until"},
		"former keys path":   {setting(`keys: {former: {file: old/f.json, until: "2030-01-01T00:00:00Z"}}`), "", "the keys in old/f.json"},
		"default ttl":        {setting("tokens: {ttl: 9m}"), "orders portal", "- ttl 5m\n+ ttl 9m"},
		"default idle":       {setting("refresh: {idle: 9h}"), "login portal", "+ idle 9h"},
		"second ring":        {base.edit(t, "signet.yaml", "ES256}", "ES256}, {name: b, algorithm: EdDSA}"), "login", "+ ring b (EdDSA) on request"},
		"JWT profile":        {base.edit(t, "signet.yaml", "[store]", "bank"), "deploy", `+ jwts bot: claims {"aud":"bank"}`},
		"own issuer":         {base.edit(t, "signet.yaml", "tokens.example", "t.example"), "deploy portal", "+ issuer https://t.example.com"},
		"former keys":        {former.with("former.json", formerKeys), "", "any token signed with key kPrK_qmx, kid k, only EdDSA"},
		"unread former keys": {former, "", "former.json (not read)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before, after := base.write(t), c.files.write(t)
			got := runClient(t, clitest.ExitOK, "diff", before, after)
			clitest.WantContains(t, got, c.want)
			var ids []string
			for _, match := range heading.FindAllStringSubmatch(got, -1) {
				ids = append(ids, match[1])
			}
			if strings.Join(ids, " ") != c.clients {
				t.Errorf("got clients %s, want %s:\n%s", ids, c.clients, got)
			}
			stdout, _ := signet.Run(t, clitest.ExitFound, "client", "diff", before, after, "--exit-code", "-o", "json")
			var out diffOutput
			if err := json.Unmarshal([]byte(stdout), &out); err != nil || len(out.Clients) != len(ids) {
				t.Errorf("got %s, %v; want %d clients", stdout, err, len(ids))
			}
			wantAbsent(t, got+stdout, "sha256:ypeB", "No change")
		})
	}
}

func TestDiffWithRejectedEntries(t *testing.T) {
	t.Parallel()
	base := newTree(t)
	for name, c := range map[string]struct {
		files          tree
		broken, repair string // the status of orders in each direction
	}{
		"entry":       {base.edit(t, shopFile, "dpop:", "dpopp:"), "rejected", "repaired"},
		"conflict":    {base.with("clients/other.yaml", "clients: [{id: orders}]"), "rejected", "repaired"},
		"syntax":      {base.with(shopFile, base[shopFile]+"  - {"), "rejected", "repaired"},
		"hidden ID":   {base.edit(t, shopFile, "id: orders", "idd: orders"), "possibly rejected", "added"},
		"empty file":  {base.with(shopFile, ""), "possibly rejected", "added"},
		"every file":  {base.with(shopFile, "{").with(issuersFile, "{"), "rejected", "added"},
		"signet.yaml": {base.with("signet.yaml", "{"), "rejected", "added"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			good, bad := base.write(t), c.files.write(t)
			got := runClient(t, clitest.ExitFound, "diff", good, bad)
			clitest.WantContains(t, got, "client orders: "+c.broken+"\n", "incomplete")
			wantAbsent(t, got, "removed", "\n- ")
			clitest.WantContains(t, runClient(t, clitest.ExitOK, "diff", bad, good),
				"client orders: "+c.repair+"\n+ tokens_for itself", "warning: rejected in OLD: ", "incomplete")
		})
	}
}

func TestDiffWithAbsolutePaths(t *testing.T) {
	t.Parallel()
	base := newTree(t)
	clientsOf := func(config string) string { return filepath.Join(filepath.Dir(config), "clients") }
	shared := base.edit(t, "signet.yaml", "file: clients", "file: "+strconv.Quote(clientsOf(base.write(t))))
	before, after := shared.write(t), shared.edit(t, shopFile, "write", "admin").write(t)

	got := runClient(t, clitest.ExitOK, "diff", before, after)
	clitest.WantContains(t, got, "Both sides read the same clients")
	wantAbsent(t, got, "No change")
	clitest.WantContains(t, runClient(t, clitest.ExitFailed, "diff", before, after, "--exit-code", "-o", "json"), "same_clients", "cannot tell")
	clitest.WantContains(t, runClient(t, clitest.ExitOK, "diff", before, after, "--new-clients", clientsOf(after)), "+ scopes admin")
	clitest.WantContains(t, runClient(t, clitest.ExitOK, "diff", before, after, "--old-clients", clientsOf(after)), "- scopes admin")

	for _, name := range []string{"key.pem", "ca.pem"} {
		path := testutil.TempFile(t, name, base["clients/"+name])
		files := base.edit(t, shopFile, name, strconv.Quote(path))
		clitest.WantContains(t, runClient(t, clitest.ExitOK, "diff", files.write(t), files.write(t)), name+", so edits to that file are not shown")
	}

	before, after = base.write(t), base.write(t)
	link := filepath.Join(filepath.Dir(after), shopFile)
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(filepath.Dir(before), shopFile), link); err != nil {
		t.Fatal(err)
	}
	wantAbsent(t, runClient(t, clitest.ExitFailed, "diff", before, after, "--exit-code"), "No change")
}

func TestDiffArguments(t *testing.T) {
	t.Parallel()
	config := newTree(t).write(t)
	for want, c := range map[string]struct {
		code int
		args []string
	}{
		"got 1 argument":                    {clitest.ExitUsage, []string{config}},
		"is a clients file":                 {clitest.ExitUsage, []string{config, filepath.Join(filepath.Dir(config), shopFile)}},
		"is a directory":                    {clitest.ExitUsage, []string{config, filepath.Dir(config)}},
		"--new-clients is empty":            {clitest.ExitUsage, []string{config, config, "--new-clients="}},
		"give the path of a signet.yaml":    {clitest.ExitFailed, []string{config + ".missing", config}},
		"their location with --old-clients": {clitest.ExitFailed, []string{config, config, "--old-clients", config + ".missing"}},
	} {
		clitest.WantContains(t, runClient(t, c.code, append([]string{"diff"}, c.args...)...), want)
	}
}

// scaleCommands returns the arguments of access and diff for n clients, all of which change.
func scaleCommands(tb testing.TB, n int) map[string][]string {
	tb.Helper()
	write := func(scope string) string {
		files := tree{"signet.yaml": clitest.ValidConfig + "clients: {file: clients}\n", issuersFile: `issuers: [{name: idp, issuer: "https://idp"}]`}
		const perTeam = 100
		for team := range n / perTeam {
			var text strings.Builder
			for i := range perTeam {
				id := fmt.Sprint("c", team*perTeam+i)
				fmt.Fprintf(&text, "- {id: %s, secrets: [%q], scopes: [%s], assertions: [{issuer: idp, subject: %[1]s}], users: [{issuer: idp, audience: %[1]s}], grants: [token_exchange], audiences: [api]}\n", id, clients.Hash(id), scope)
			}
			files[fmt.Sprintf("clients/%d.yaml", team)] = "clients:\n" + text.String()
		}
		return files.write(tb)
	}
	before := write("read")
	return map[string][]string{"access": {"client", "access", "--config", before}, "diff": {"client", "diff", before, write("write")}}
}

// The test does not run in parallel, because it measures the allocations of the whole process.
func TestLongAccessAndDiffGrowLinearly(t *testing.T) {
	allocated := func(args []string) float64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		signet.Run(t, clitest.ExitOK, args...)
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	small, large := scaleCommands(t, 1000), scaleCommands(t, 10_000)
	for name := range small {
		if ratio := allocated(large[name]) / allocated(small[name]); ratio > 12 {
			t.Errorf("%s allocates %.1f times as much for 10 times the clients", name, ratio)
		}
	}
}

func BenchmarkAccessAndDiff(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		for name, args := range scaleCommands(b, n) {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if code := signet.Exec(b.Context(), args, io.Discard, io.Discard); code != clitest.ExitOK {
						b.Fatalf("exit code %d", code)
					}
				}
			})
		}
	}
}

func TestCommonFilesResolvesRelativePaths(t *testing.T) {
	path := testutil.TempFile(t, "clients.yaml", "")
	t.Chdir(filepath.Dir(path))
	if got := commonFiles([]string{"clients.yaml"}, []string{path}); len(got) != 1 {
		t.Errorf("got %q, want %s", got, path)
	}
}
