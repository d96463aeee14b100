package service_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/trace"
	"signet/clients"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestLongDeploymentIsolation runs two differently named deployments that share Vault and
// Redis. A deployment's endpoints and commands must not expose, use or revoke anything that
// belongs to the other deployment.
func TestLongDeploymentIsolation(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	// The test needs its own Vault, because other tests also use the default deployment
	// name. `audit check` needs the live audit log, which a container does not share.
	harness.OnlyOn(t, harness.Process)
	first := &deployment{
		Stack: harness.New(t, &harness.Options{Keeper: true, Audit: true, RetryOn503: true}),
		name:  "signet",
	}
	second := &deployment{
		Stack: harness.New(t, &harness.Options{Keeper: true, RetryOn503: true, ShareServersWith: first.Stack, Name: "shop"}),
		name:  "shop",
	}
	t.Run("ShopDoesNotAffectSignet", func(t *testing.T) { newIsolationTest(t, first, second).run(t) })
	t.Run("SignetDoesNotAffectShop", func(t *testing.T) { newIsolationTest(t, second, first).run(t) })

	for _, key := range first.Redis.Client.Keys(t.Context(), "*").Val() {
		if !strings.HasPrefix(key, "signet:") && !strings.HasPrefix(key, "shop:") {
			t.Errorf("Redis key %s belongs to neither deployment", key)
		}
	}
	log := first.Vault.AuditLog(t)
	for _, d := range []*deployment{first, second} {
		// No command may report the other deployment's activity as a finding.
		d.run(t, "vault", "check").Want(t, 0)
		d.run(t, "check").Want(t, 3, "the issuer URL uses http", "the keys match the configuration")
		d.run(t, "audit", "reconcile", "--vault-log", log, "--records", d.Records(0)).Want(t, 0)
	}

	// "signet vault init" must reject a configuration that names the other deployment's key
	// ring.
	config := strings.Replace(string(testutil.ReadFile(t, second.Config(0))), "name: shop-es256", "name: signet-es256", 1)
	second.run(t, "vault", "init", "--config", testutil.TempFile(t, "signet.yaml", config)).
		Want(t, 1, "belongs to the deployment signet, whose policy signet-issuer covers it")
	checkAllCommandsRan(t, first, second)
}

// checkAllCommandsRan fails the test if isolationTest does not cover every signet command.
func checkAllCommandsRan(t *testing.T, deployments ...*deployment) {
	t.Helper()
	// The replicas already run the serve command and the keeper. The watch never exits, and selects
	// requests as `audit days` does. The other exempt commands use neither Vault nor Redis.
	exempt := []string{"serve", "keeper", "audit watch", "audit status", "health", "keys publish", "client access", "client add", "client diff", "client new", "client secret", "client show", "token", "token check", "version"}
	for _, command := range subcommands(t) {
		if slices.Contains(exempt, command) {
			continue
		}
		for _, d := range deployments {
			isCommand := func(line string) bool { return strings.HasPrefix(line+" ", command+" ") }
			if !slices.ContainsFunc(d.commands, isCommand) {
				t.Errorf("signet %s was not run for %s", command, d.name)
			}
		}
	}
}

type deployment struct {
	*harness.Stack

	name     string
	commands []string // commands run so far
}

func (d *deployment) ring() string { return d.name + "-es256" }

// An isolationTest passes the tokens, sessions, keys and SecretIDs of one deployment (the
// owner) to the endpoints and commands of another (the neighbor).
type isolationTest struct {
	owner, neighbor             *deployment
	ownerSignet, neighborSignet *harness.Signet

	// The owner has a session with two tokens, and an access token without a session.
	subject              string
	access, refresh      string
	accessWithoutSession string
	kid                  string
}

func newIsolationTest(t *testing.T, owner, neighbor *deployment) *isolationTest {
	t.Helper()
	i := &isolationTest{
		owner: owner, ownerSignet: owner.Signet(0), neighbor: neighbor, neighborSignet: neighbor.Signet(0),
		subject: "user:of-" + owner.name,
	}
	// In the second subtest, the owner has just revoked all of the demo client's sessions.
	// New tokens are inactive for a second or two after such a revocation (see
	// docs/reference/api.md).
	harness.Eventually(t, 20*time.Second, "tokens are active", func() bool {
		i.access, i.refresh = i.ownerSignet.StartSession(t, owner.Demo, i.subject)
		i.accessWithoutSession = i.ownerSignet.ClientCredentials(t, owner.Demo)
		return i.ownerSignet.Active(t, owner.Demo, i.access) && i.ownerSignet.Active(t, owner.Demo, i.accessWithoutSession)
	})
	i.kid = harness.KID(t, i.access)
	return i
}

func (i *isolationTest) run(t *testing.T) {
	t.Helper()
	i.useTokens(t)
	i.listClients(t)
	i.tryRules(t)
	i.disableClient(t)
	i.checkOwner(t, "/oauth2/revoke")
	i.revokeSessions(t)
	i.checkOwner(t, "session revocation")
	i.changeKeys(t)
	i.checkOwner(t, "signet keys rotate, retire and trim")
	i.revokeAllKeys(t)
	i.checkOwner(t, "signet keys revoke")
	i.rerunInit(t)
	i.checkOwner(t, "signet vault init and signet init")
	i.replaceSecretIDs(t)
	i.checkOwner(t, "signet vault secret-id")
	i.readLogs(t)
}

func (i *isolationTest) checkOwner(t *testing.T, after string) {
	t.Helper()
	for _, token := range []string{i.access, i.accessWithoutSession} {
		if !i.ownerSignet.Active(t, i.owner.Demo, token) {
			t.Fatalf("after %s, the owner's token is inactive", after)
		}
	}
	i.refresh = i.ownerSignet.Refresh(t, i.owner.Demo, i.refresh).Want(t, http.StatusOK).String(t, "refresh_token")
}

func (i *isolationTest) useTokens(t *testing.T) {
	t.Helper()
	client := i.neighbor.Demo
	if i.neighborSignet.Active(t, client, i.access) || i.neighborSignet.Active(t, client, i.accessWithoutSession) {
		t.Error("introspection accepted the owner's token")
	}
	if slices.Contains(i.neighborSignet.KIDs(t), i.kid) {
		t.Error("the JWKS contains the owner's key")
	}
	i.neighborSignet.Refresh(t, client, i.refresh).WantError(t, http.StatusBadRequest, "invalid_grant")
	for _, token := range []string{i.access, i.accessWithoutSession, i.refresh} {
		// The endpoint returns 200 even for unknown tokens (RFC 7009 section 2.2).
		i.neighborSignet.Post(t, "/oauth2/revoke", client, url.Values{"token": {token}}).Want(t, http.StatusOK)
	}
	request := map[string]any{"subject": i.subject, "ring": i.owner.ring()}
	i.neighborSignet.PostJSON(t, "/v1/tokens", client, request).Want(t, http.StatusForbidden)
}

func (i *isolationTest) listClients(t *testing.T) {
	t.Helper()
	out := i.neighbor.run(t, "client", "list").Want(t, 0, i.neighbor.Demo.ID).Output()
	if ownerSecret := clients.SecretName(clients.Hash(i.owner.Demo.Secret)); strings.Contains(out, ownerSecret) {
		t.Errorf("client list shows the owner's secret:\n%s", out)
	}
	i.neighbor.run(t, "client", "remove", i.neighbor.Demo.ID, "--dry-run").Want(t, 0, clients.SecretName(clients.Hash(i.neighbor.Demo.Secret)))
}

// tryRules checks that the rules are tried against the neighbor's own issuer URL.
func (i *isolationTest) tryRules(t *testing.T) {
	t.Helper()
	clientsFile := testutil.TempFile(t, "clients.yaml", "issuers: [{name: ci, issuer: 'https://ci.example.com'}]\nclients: [{id: job, assertions: [{issuer: ci, subject: job}]}]")
	claimsFor := func(s *harness.Signet) string {
		return "{iss: 'https://ci.example.com', sub: job, aud: '" + s.URL + "'}"
	}

	i.neighbor.runWithInput(t, claimsFor(i.ownerSignet), "client", "match", "-", "--clients", clientsFile).Want(t, 3, "aud must be "+i.neighborSignet.URL)

	test := fmt.Sprintf("claims: %s\nexpect: job\nreject: {other job: {sub: x}, owner: {aud: %q}}", claimsFor(i.neighborSignet), i.ownerSignet.URL)
	i.neighbor.run(t, "client", "test", testutil.TempFile(t, "job.yaml", test), "--clients", clientsFile).Want(t, 0, "3 checks passed")
}

// disableClient suspends a client of the neighbor, whose ID the owner also uses.
func (i *isolationTest) disableClient(t *testing.T) {
	t.Helper()
	awaitStatus := func(want int) {
		harness.Eventually(t, time.Minute, "the neighbor loads its clients", func() bool {
			return i.neighborSignet.Request(t, http.MethodGet, "/v1/sessions?subject=x", i.neighbor.Other).Status == want
		})
	}

	i.neighbor.run(t, "client", "disable", i.neighbor.Other.ID).Want(t, 0)
	awaitStatus(http.StatusUnauthorized)
	i.ownerSignet.StartSession(t, i.owner.Other, "user:unaffected")

	i.neighbor.run(t, "client", "enable", i.neighbor.Other.ID).Want(t, 0)
	awaitStatus(http.StatusOK)
}

func (i *isolationTest) revokeSessions(t *testing.T) {
	t.Helper()
	client := i.neighbor.Demo
	body := i.neighborSignet.Request(t, http.MethodGet, "/v1/sessions?subject="+i.subject, client).Want(t, http.StatusOK).Body
	if strings.Contains(string(body), i.subject) {
		t.Errorf("the owner's sessions are listed: %s", body)
	}
	for _, query := range []string{"subject=" + i.subject, "client=" + i.owner.Demo.ID} {
		i.neighborSignet.Request(t, http.MethodDelete, "/v1/sessions?"+query, client).Want(t, http.StatusOK)
	}
	i.checkOwner(t, "DELETE /v1/sessions")
	out := i.neighbor.run(t, "sessions", "list", "--subject", i.subject, "-o", "json").Want(t, 0).Output()
	if strings.Contains(out, i.owner.Demo.ID) {
		t.Errorf("sessions list shows the owner's sessions: %s", out)
	}
	i.neighbor.run(t, "sessions", "revoke", "--subject", i.subject, "--yes").Want(t, 0)

	ownerKey := i.owner.name + "-refresh"
	before := i.owner.Vault.Latest(t, ownerKey)
	i.neighbor.run(t, "sessions", "revoke-all", "--yes").Want(t, 0, i.neighbor.name+"-refresh")
	if got := i.owner.Vault.Latest(t, ownerKey); got != before {
		t.Errorf("sessions revoke-all rotated the owner's MAC key to version %d", got)
	}
}

func (i *isolationTest) changeKeys(t *testing.T) {
	t.Helper()
	i.neighbor.run(t, "keys", "revoke", "--kid", i.kid, "--yes").Want(t, 1) // the neighbor has never known that kid
	if out := i.neighbor.run(t, "keys", "list").Want(t, 0).Output(); strings.Contains(out, i.owner.ring()) {
		t.Errorf("keys list shows the owner's ring:\n%s", out)
	}
	for _, verb := range []string{"rotate", "retire", "trim"} {
		i.neighbor.run(t, "keys", verb, "--ring", i.owner.ring(), "--force", "--yes").Want(t, 2, "unknown ring")
	}
	i.neighbor.run(t, "keys", "rotate", "--yes").Want(t, 0)
	harness.Eventually(t, time.Minute, "the new version signs and older versions are retired", func() bool {
		// The command fails if it races with the neighbor's keeper.
		result := i.neighbor.run(t, "keys", "retire", "--force", "--yes")
		return result.Code == 0 && strings.Contains(result.Output(), "min_decryption_version=")
	})
	i.neighbor.run(t, "keys", "trim", "--force", "--yes").Want(t, 0, "min_available_version=")
}

func (i *isolationTest) revokeAllKeys(t *testing.T) {
	t.Helper()
	i.neighbor.run(t, "keys", "revoke", "--all", "--yes").Want(t, 0)
	harness.Eventually(t, time.Minute, "the neighbor signs with new keys", func() bool {
		resp, err := i.neighborSignet.TryPost("/oauth2/token", i.neighbor.Demo, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && resp.Status == http.StatusOK
	})
}

// rerunInit runs "signet init" with the neighbor's name. The command must fail,
// whatever the issuer.
func (i *isolationTest) rerunInit(t *testing.T) {
	t.Helper()
	i.neighbor.run(t, "vault", "init").Want(t, 0)
	initWith := func(issuer string) harness.Result {
		return i.neighbor.run(t, "init", "--name", i.neighbor.name, "--dir", t.TempDir(), "--issuer", issuer,
			"--vault", "http://"+i.neighbor.VaultLink.Addr, "--redis", i.neighbor.Redis.Addr)
	}
	result := initWith("http://"+harness.FreeAddr(t)).Want(t, 1, "--name", "--for replica")
	match := regexp.MustCompile(`already exists in Vault with the issuer "([^"]+)"`).FindStringSubmatch(result.Stderr)
	if match == nil {
		t.Fatalf("the error does not name the recorded issuer: %s", result.Stderr)
	}
	initWith(match[1]).Want(t, 1, "--for replica")
}

// accessorPattern matches a SecretID accessor in JSON output.
var accessorPattern = regexp.MustCompile(`"accessor": *"([^"]+)"`)

func (i *isolationTest) replaceSecretIDs(t *testing.T) {
	t.Helper()
	ownerAccessor := accessorPattern.FindStringSubmatch(i.owner.run(t, "vault", "secret-id", "list", "-o", "json").Want(t, 0).Stdout)
	if ownerAccessor == nil {
		t.Fatal("the owner has no SecretID")
	}
	out := i.neighbor.run(t, "vault", "secret-id", "list", "-o", "json").Want(t, 0).Stdout
	if !accessorPattern.MatchString(out) || strings.Contains(out, ownerAccessor[1]) {
		t.Errorf("secret-id list must show only the neighbor's SecretIDs: %s", out)
	}
	i.neighbor.run(t, "vault", "secret-id", "revoke", "--accessor", ownerAccessor[1], "--yes").Want(t, 1, "or belongs to another role")
	wrappingToken := i.neighbor.run(t, "vault", "secret-id", "new", "--for", "app2").Want(t, 0).Stdout
	i.neighbor.runWithInput(t, wrappingToken, "vault", "secret-id", "unwrap").Want(t, 0)
}

// readLogs checks that the neighbor's audit commands reveal nothing about the owner except
// which key signed a given token.
func (i *isolationTest) readLogs(t *testing.T) {
	t.Helper()
	log := i.owner.Vault.AuditLog(t)
	records := i.neighbor.Records(0)

	// Exit code 3 reports a finding: Vault signed the token, but the neighbor's records
	// for that period do not contain it.
	out := i.neighbor.run(t, "audit", "trace", i.accessWithoutSession, "--vault-log", log, "--records", records, "-o", "json").Want(t, 3).Stdout
	var report trace.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("audit trace: %v\n%s", err, out)
	}

	if len(report.Signatures) != 1 || report.Signatures[0].Key != i.owner.ring() {
		t.Errorf("audit trace does not show the signature made with the owner's key: %s", out)
	}
	if len(report.Records)+len(report.Lineage)+len(report.Events) > 0 {
		t.Errorf("audit trace exposes the owner's records: %s", out)
	}

	for _, result := range []harness.Result{
		i.neighbor.run(t, "audit", "report", "--vault-log", log, "--records", records, "--reconcile", "--format", "json"),
		i.neighbor.run(t, "audit", "tokens", "--records", records),
	} {
		if strings.Contains(result.Want(t, 0, i.neighbor.ring()).Output(), i.owner.ring()) {
			t.Errorf("an audit command shows the owner's ring: %s", result.Output())
		}
	}

	i.auditDay(t, log, report.Signatures[0].RequestID)
}

// auditDay dates Vault's log back to a day that has ended. That day has no records, so each of the
// neighbor's signatures is a finding, but the owner's request must not be.
func (i *isolationTest) auditDay(t *testing.T, log, ownerRequest string) {
	t.Helper()
	dir := t.TempDir()
	testutil.WriteIn(t, dir, "20260301.vault", regexp.MustCompile(`"time":"[^"]*"`).ReplaceAll(testutil.ReadFile(t, log), []byte(`"time":"2026-03-01T12:00:00Z"`)))
	config := i.neighbor.Config(0) + ".days.yaml"
	testutil.WriteFile(t, config, fmt.Sprintf("%s\nauditor: {vault_log: %q, records: %q, results: %q, accept: %q, since: 2026-03-01T00:00:00Z}\n",
		testutil.ReadFile(t, i.neighbor.Config(0)), dir+"/%Y%m%d.vault", dir+"/%Y%m%d.records", dir, testutil.TempFile(t, "accepted", "")))
	i.neighbor.run(t, "audit", "days", "--config", config, "--until", "2026-03-02").Want(t, 3, "undeclared_signature")
	if result := string(testutil.ReadFile(t, dir+"/2026-03-01.json")); strings.Contains(result, ownerRequest) {
		t.Errorf("the day has a finding for the owner's request %q: %s", ownerRequest, result)
	}
	i.neighbor.run(t, "audit", "accept", ownerRequest, "--config", config, "--by", "test", "--reason", "none").Want(t, 1, "no open day has the ID")

	// The owner signs too, but the check must not miss its records or its ring.
	today := filepath.Join(dir, time.Now().UTC().Format("20060102"))
	if err := errors.Join(os.Symlink(log, today+".vault"), os.Symlink(i.neighbor.Records(0), today+".records")); err != nil {
		t.Fatal(err)
	}
	i.neighbor.run(t, "audit", "check", "--config", config).Want(t, 0)
}

// subcommands lists the leaf commands under parent, using shell completion.
func subcommands(t *testing.T, parent ...string) (all []string) {
	t.Helper()
	args := slices.Concat([]string{"__complete"}, parent, []string{""})
	out, err := exec.CommandContext(t.Context(), harness.SignetBinary(t), args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		name, _, described := strings.Cut(line, "\t") // client IDs and cobra's directive have no description
		if !described || strings.HasPrefix(name, "-") || name == "help" || name == "completion" {
			continue
		}
		all = append(all, subcommands(t, append(slices.Clone(parent), name)...)...)
	}
	if len(all) == 0 {
		return []string{strings.Join(parent, " ")}
	}
	return all
}

func (d *deployment) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return d.runWithInput(t, "", args...)
}

func (d *deployment) runWithInput(t *testing.T, stdin string, args ...string) harness.Result {
	t.Helper()
	d.commands = append(d.commands, strings.Join(args, " "))
	if args[0] != "init" && !slices.Contains(args, "--config") {
		args = append(args, "--config", d.Config(0))
	}
	return harness.Command{VaultToken: d.Vault.RootToken, Stdin: stdin}.Run(t, args...)
}
