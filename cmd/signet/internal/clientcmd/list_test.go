package clientcmd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// clientsFixture provides a signet.yaml, a directory of clients files and a fake Redis
// server.
type clientsFixture struct {
	dir   string
	redis *miniredis.Miniredis
}

func newClientsFixture(t *testing.T, files map[string]string) clientsFixture {
	t.Helper()
	f := clientsFixture{dir: t.TempDir(), redis: miniredis.RunT(t)}
	settings := fmt.Sprintf("redis: {addresses: [%q], insecure: true}\nclients: {file: clients}", f.redis.Addr())
	testutil.WriteFile(t, filepath.Join(f.dir, "signet.yaml"), strings.Replace(clitest.ValidConfig, "redis: {tls: {}}", settings, 1))
	if err := os.Mkdir(f.file(""), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		testutil.WriteFile(t, f.file(name), text)
	}
	return f
}

func (f clientsFixture) file(name string) string { return filepath.Join(f.dir, "clients", name) }

// recordUse stores a two-hour-old use of a credential in Redis, in the format that replicas
// write.
func (f clientsFixture) recordUse(t *testing.T, client, credential, from string) {
	t.Helper()
	at := time.Now().Add(-2 * time.Hour).UnixMilli()
	for key, value := range map[string]string{"clients-since": fmt.Sprint(at), "client:" + client + " " + credential: fmt.Sprint(at, " ", from)} {
		if err := f.redis.Set("signet:seen:"+key, value); err != nil {
			t.Fatal(err)
		}
	}
}

func TestClientList(t *testing.T) {
	t.Parallel()
	oldHash, newHash := clients.Hash("old"), clients.Hash("new")
	f := newClientsFixture(t, map[string]string{
		"shop.yaml": "clients:\n  - id: orders\n    secrets: [\"" + oldHash + "\", \"" + newHash + "\"]\n  - {id: no-credentials}\n",
		// This key's thumbprint is given in RFC 8037, appendix A.3.
		"bank.yaml": `clients:
  - {id: pay, keys: {url: "https://pay.example.com/jwks"}, ttl: 9h}
  - id: cards
    keys: {kty: OKP, crv: Ed25519, kid: first, x: "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}
    assertions: [{issuer: ci, subject: a}, {issuer: ci, subject: b}]
issuers: [{name: ci, issuer: "https://ci.example.com"}]
`,
	})
	listArgs := []string{"client", "list", "--config", filepath.Join(f.dir, "signet.yaml")}
	stdout, stderr := signet.Run(t, clitest.ExitOK, listArgs...)
	clitest.WantContains(t, stdout+stderr, "unknown", "no replica has used")

	f.recordUse(t, "orders", clients.SecretName(oldHash), "10.0.3.7")
	f.recordUse(t, "cards", "key kPrK_qmx", "\x1b[2J")
	stdout, stderr = signet.Run(t, clitest.ExitOK, listArgs...)
	clitest.WantContains(t, stderr, "bank.yaml:2: clients[pay].ttl: 9h is longer than the max_ttl", "usage has been tracked since 20")
	got := regexp.MustCompile(`  +`).ReplaceAllString(regexp.MustCompile(`20\S+ \d\S+`).ReplaceAllString(stdout, "TIME"), "|")
	want := `CLIENT|FILE|CREDENTIAL|LAST USED|FROM
pay|bank.yaml:2 (rejected)|-|-|-
cards|bank.yaml:3|key kPrK_qmx first|TIME|?[2J
cards|bank.yaml:3|workload of ci|not since TIME|-
orders|shop.yaml:2|` + clients.SecretName(oldHash) + `|TIME|10.0.3.7
orders|shop.yaml:2|` + clients.SecretName(newHash) + `|not since TIME|-
no-credentials|shop.yaml:4|-|-|-
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	f.redis.Close()
	stdout, stderr = signet.Run(t, clitest.ExitOK, append(listArgs, "-o", "json")...)
	var list clientList
	if err := json.Unmarshal([]byte(stdout), &list); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	expect.Equal(t, "clients without Redis", len(list.Clients), 4)
	if strings.Contains(stdout, "uses_since") {
		t.Errorf("got uses_since without Redis:\n%s", stdout)
	}
	clitest.WantContains(t, stderr, "usage data is unavailable: ")
}

func TestDropOldSecretInUse(t *testing.T) {
	t.Parallel()
	oldHash, newHash := clients.Hash("old"), clients.Hash("new")
	secretsLine := `secrets: ["` + oldHash + `", "` + newHash + `"]`
	before := "clients:\n  - id: orders\n    " + secretsLine + "\n"
	f := newClientsFixture(t, map[string]string{"shop.yaml": before})
	f.recordUse(t, "orders", clients.SecretName(oldHash), "10.0.3.7")
	wantUsageNotes := []string{"The old secret " + clients.SecretName(oldHash) + " was last used 2h", "from 10.0.3.7", "has no recorded use"}
	secretArgs := []string{"client", "secret", "--file", f.file("shop.yaml"), "--id", "orders"}

	signet.Run(t, clitest.ExitUsage, append(secretArgs, "--dry-run")...)
	_, stderr := signet.Run(t, clitest.ExitOK, append(secretArgs, "--drop-old", "--dry-run")...)
	clitest.WantContains(t, stderr, wantUsageNotes...)
	if got := string(testutil.ReadFile(t, f.file("shop.yaml"))); got != before {
		t.Errorf("--dry-run changed the file:\n%s", got)
	}
	_, stderr = signet.Run(t, clitest.ExitOK, append(secretArgs, "--drop-old")...)
	clitest.WantContains(t, stderr, append(wantUsageNotes, secretsLine)...)
	if got := string(testutil.ReadFile(t, f.file("shop.yaml"))); strings.Contains(got, oldHash) {
		t.Errorf("the file still contains the old secret:\n%s", got)
	}
}

// `client new` warns about errors in the new client only, not about those in other clients.
func TestClientNewChecksEntry(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, map[string]string{"shop.yaml": "clients: [{id: orders}]\n", "broken.yaml": "clients: ["})
	for _, c := range []struct{ id, flags, file, want string }{
		{"slow", "--ttl 9h", f.file("bank.yaml"), "clients[slow].ttl: 9h is longer than the max_ttl (1h)"},
		{"batch", "--ring x", f.file("bank.yaml"), `clients[batch].ring: unknown ring "x"`},
		{"portal", `--grant token_exchange --users {"issuer":"okta"}`, f.file("bank.yaml"), `unknown issuer "okta"`},
		{"orders", "", f.file("bank.yaml"), "client orders already exists"},
		{"good", "", f.file("bank.yaml"), ""},
		{"job", `--assertion {"issuer":"ci","subject":"a"}`, f.file("bank.yaml"), `unknown issuer "ci"`},
	} {
		args := []string{"client", "new", "--file", c.file, "--id", c.id, "--grant", "client_credentials", "--audience", "https://a"}
		code := clitest.ExitFailed
		if c.want == "" {
			code = clitest.ExitOK
		}
		_, stderr := signet.Run(t, code, append(args, strings.Fields(c.flags)...)...)
		clitest.WantContains(t, stderr, c.want)
	}
	_, stderr := signet.Run(t, clitest.ExitOK, "client", "new", "--file", f.file("lost.txt"), "--id", "lost")
	clitest.WantContains(t, stderr, "replicas will not find the client")
	_, stderr = signet.Run(t, clitest.ExitOK, "client", "new", "--file", f.file("bank.yaml"), "--id", "app", "--dpop-url", "https://a/token")
	clitest.WantContains(t, stderr, "--dpop-url has no effect without --dpop")
	_, stderr = signet.Run(t, clitest.ExitOK, "client", "new", "--file", filepath.Join(f.dir, "other.yaml"), "--id", "elsewhere")
	clitest.WantContains(t, stderr, "warning: could not find a signet.yaml that refers to "+filepath.Join(f.dir, "other.yaml"))
}
