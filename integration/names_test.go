package integration_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/trace"
	"signet/clients"
	"signet/integration"
	"signet/testutil/filetest"
)

// TestLongTwoNames runs two deployments with different names on one Vault and one Redis. No
// endpoint and no command of one deployment may show, use or end anything of the other.
func TestLongTwoNames(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process, integration.Docker) // other tests use the default name too
	first := &deployment{
		Stack: integration.New(t, &integration.Options{Keeper: true, Audit: true, Patient: true}),
		name:  "signet",
	}
	second := &deployment{
		Stack: integration.New(t, &integration.Options{Keeper: true, Patient: true, ServersOf: first.Stack, Name: "shop"}),
		name:  "shop",
	}
	t.Run("ShopLeavesSignetAlone", func(t *testing.T) { newIsolationTest(t, first, second).run(t) })
	t.Run("SignetLeavesShopAlone", func(t *testing.T) { newIsolationTest(t, second, first).run(t) })

	for _, key := range first.Redis.Client.Keys(t.Context(), "*").Val() {
		if !strings.HasPrefix(key, "signet:") && !strings.HasPrefix(key, "shop:") {
			t.Errorf("%s in Redis is of neither deployment", key)
		}
	}
	log := first.Vault.AuditLog(t)
	for _, d := range []*deployment{first, second} {
		// Both commands fail if they have findings. They must not take what the other deployment
		// has done for a finding.
		d.run(t, "vault", "check").Want(t, 0)
		d.run(t, "audit", "reconcile", "--vault-log", log, "--records", d.Records(0)).Want(t, 0)
	}

	// `signet vault init` must refuse a configuration that names the other deployment's ring.
	config := strings.Replace(string(filetest.Read(t, second.Config(0))), "name: shop-es256", "name: signet-es256", 1)
	second.run(t, "vault", "init", "--config", filetest.New(t, "signet.yaml", config)).
		Want(t, 1, "belongs to the deployment signet, whose policy signet-issuer covers it")
	checkAllCommandsRan(t, first, second)
}

// So whoever adds a command to signet must add it to isolationTest too.
func checkAllCommandsRan(t *testing.T, deployments ...*deployment) {
	t.Helper()
	// The replicas run `serve`, each with a keeper. The other exempt commands use neither Vault nor
	// Redis.
	exempt := []string{"serve", "keeper", "keys publish", "client new", "client secret", "token", "version"}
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
	*integration.Stack

	name     string
	commands []string // that its operator has run
}

func (d *deployment) ring() string { return d.name + "-es256" }

// isolationTest has two deployments, the owner and the neighbour. It passes tokens, sessions, keys
// and secret ids of the owner to the endpoints and the commands of the neighbour.
type isolationTest struct {
	owner, neighbour               *deployment
	ownersSignet, neighboursSignet *integration.Signet

	// The owner has a session with two tokens, and an access token without a session.
	subject              string
	access, refresh      string
	accessWithoutSession string
	kid                  string
}

func newIsolationTest(t *testing.T, owner, neighbour *deployment) *isolationTest {
	t.Helper()
	i := &isolationTest{
		owner: owner, ownersSignet: owner.Signet(0), neighbour: neighbour, neighboursSignet: neighbour.Signet(0),
		subject: "user:of-" + owner.name,
	}
	// The deployments swap their roles after the first run, in which the neighbour has ended all
	// sessions of its client demo. For a second or two after such a logout, new tokens of the
	// client are inactive too (docs/api.md).
	integration.Eventually(t, 20*time.Second, "tokens are active", func() bool {
		i.access, i.refresh = i.ownersSignet.Pair(t, owner.Demo, i.subject)
		i.accessWithoutSession = i.ownersSignet.ClientCredentials(t, owner.Demo)
		return i.ownersSignet.Active(t, owner.Demo, i.access) && i.ownersSignet.Active(t, owner.Demo, i.accessWithoutSession)
	})
	i.kid = kidOf(t, i.access)
	return i
}

func (i *isolationTest) run(t *testing.T) {
	t.Helper()
	i.useTokens(t)
	i.listClients(t)
	i.checkOwner(t, "/oauth2/revoke")
	i.endSessions(t)
	i.checkOwner(t, "ending sessions")
	i.changeKeys(t)
	i.checkOwner(t, "keys rotate, retire and trim")
	i.revokeAllKeys(t)
	i.checkOwner(t, "keys revoke")
	i.initAgain(t)
	i.checkOwner(t, "vault init and init")
	i.replaceSecretIDs(t)
	i.checkOwner(t, "vault secret-id")
	i.readLogs(t)
}

func (i *isolationTest) checkOwner(t *testing.T, after string) {
	t.Helper()
	for _, token := range []string{i.access, i.accessWithoutSession} {
		if !i.ownersSignet.Active(t, i.owner.Demo, token) {
			t.Fatalf("after %s a token of the other deployment is not active", after)
		}
	}
	i.refresh = i.ownersSignet.Refresh(t, i.owner.Demo, i.refresh).Want(t, http.StatusOK).String(t, "refresh_token")
}

func (i *isolationTest) useTokens(t *testing.T) {
	t.Helper()
	client := i.neighbour.Demo
	if i.neighboursSignet.Active(t, client, i.access) || i.neighboursSignet.Active(t, client, i.accessWithoutSession) {
		t.Error("introspection knows a token of the other deployment")
	}
	if slices.Contains(i.neighboursSignet.KIDs(t), i.kid) {
		t.Error("the JWK set has a key of the other deployment")
	}
	i.neighboursSignet.Refresh(t, client, i.refresh).WantError(t, http.StatusBadRequest, "invalid_grant")
	for _, token := range []string{i.access, i.accessWithoutSession, i.refresh} {
		// 200 is the answer for unknown tokens too (RFC 7009 section 2.2).
		i.neighboursSignet.Post(t, "/oauth2/revoke", client, url.Values{"token": {token}}).Want(t, http.StatusOK)
	}
	request := map[string]any{"subject": i.subject, "ring": i.owner.ring()}
	i.neighboursSignet.PostJSON(t, "/v1/tokens", client, request).Want(t, http.StatusForbidden)
}

func (i *isolationTest) listClients(t *testing.T) {
	t.Helper()
	out := i.neighbour.run(t, "client", "list").Want(t, 0, i.neighbour.Demo.ID).Output()
	if ownersSecret := clients.SecretName(clients.Hash(i.owner.Demo.Secret)); strings.Contains(out, ownersSecret) {
		t.Errorf("client list shows a secret of the other deployment:\n%s", out)
	}
}

func (i *isolationTest) endSessions(t *testing.T) {
	t.Helper()
	client := i.neighbour.Demo
	listed := i.neighboursSignet.Ask(t, http.MethodGet, "/v1/sessions?subject="+i.subject, client).Want(t, http.StatusOK).Body
	if strings.Contains(string(listed), i.subject) {
		t.Errorf("sessions of the other deployment are listed: %s", listed)
	}
	for _, query := range []string{"subject=" + i.subject, "client=" + i.owner.Demo.ID} {
		i.neighboursSignet.Ask(t, http.MethodDelete, "/v1/sessions?"+query, client).Want(t, http.StatusOK)
	}
	i.checkOwner(t, "DELETE /v1/sessions")
	out := i.neighbour.run(t, "sessions", "list", "--subject", i.subject, "-o", "json").Want(t, 0).Output()
	if strings.Contains(out, i.owner.Demo.ID) {
		t.Errorf("sessions list shows those of the other deployment: %s", out)
	}
	i.neighbour.run(t, "sessions", "revoke", "--subject", i.subject, "--yes").Want(t, 0)
}

func (i *isolationTest) changeKeys(t *testing.T) {
	t.Helper()
	i.neighbour.run(t, "keys", "revoke", "--kid", i.kid, "--yes").Want(t, 0)
	if out := i.neighbour.run(t, "keys", "list").Want(t, 0).Output(); strings.Contains(out, i.owner.ring()) {
		t.Errorf("keys list shows a ring of the other deployment:\n%s", out)
	}
	for _, verb := range []string{"rotate", "retire", "trim"} {
		i.neighbour.run(t, "keys", verb, "--ring", i.owner.ring(), "--force", "--yes").Want(t, 2, "the configuration has no ring")
	}
	i.neighbour.run(t, "keys", "rotate", "--yes").Want(t, 0)
	integration.Eventually(t, time.Minute, "the new version signs, and those before it are retired", func() bool {
		// The command fails if the neighbour's keeper changes the ring at the same time.
		retired := i.neighbour.run(t, "keys", "retire", "--force", "--yes")
		return retired.Code == 0 && strings.Contains(retired.Output(), "min_decryption_version=")
	})
	i.neighbour.run(t, "keys", "trim", "--force", "--yes").Want(t, 0, "min_available_version=")
}

func (i *isolationTest) revokeAllKeys(t *testing.T) {
	t.Helper()
	i.neighbour.run(t, "keys", "revoke", "--all", "--yes").Want(t, 0)
	integration.Eventually(t, time.Minute, "the neighbour signs with new keys", func() bool {
		reply, err := i.neighboursSignet.TryPost("/oauth2/token", i.neighbour.Demo, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && reply.Status == http.StatusOK
	})
}

// `signet init` writes a second configuration with the neighbour's name. It must warn that the deployments of both
// configurations share their keys and sessions.
func (i *isolationTest) initAgain(t *testing.T) {
	t.Helper()
	i.neighbour.run(t, "vault", "init").Want(t, 0)
	i.neighbour.run(t, "init", "--name", i.neighbour.name, "--dir", t.TempDir(), "--issuer", i.neighboursSignet.URL,
		"--vault", "http://"+i.neighbour.VaultLink.Addr, "--redis", i.neighbour.Redis.Addr).
		Want(t, 0, "shares its keys, refresh tokens and sessions")
}

// accessor matches the name that Vault gives to a secret id.
var accessor = regexp.MustCompile(`"accessor": *"([^"]+)"`)

func (i *isolationTest) replaceSecretIDs(t *testing.T) {
	t.Helper()
	owners := accessor.FindStringSubmatch(i.owner.run(t, "vault", "secret-id", "list", "-o", "json").Want(t, 0).Stdout)
	if owners == nil {
		t.Fatal("the owner has no secret id")
	}
	out := i.neighbour.run(t, "vault", "secret-id", "list", "-o", "json").Want(t, 0).Stdout
	if !accessor.MatchString(out) || strings.Contains(out, owners[1]) {
		t.Errorf("secret-id list does not show the secret ids of this deployment alone: %s", out)
	}
	i.neighbour.run(t, "vault", "secret-id", "revoke", "--accessor", owners[1], "--yes").Want(t, 1, "or is another role's")
	wrappingToken := i.neighbour.run(t, "vault", "secret-id", "new", "--for", "app2").Want(t, 0).Stdout
	i.neighbour.runWithInput(t, wrappingToken, "vault", "secret-id", "unwrap").Want(t, 0)
}

// The neighbour's commands may find out which key signed a given token of the owner. They must not show anything
// else of the owner.
func (i *isolationTest) readLogs(t *testing.T) {
	t.Helper()
	log := i.owner.Vault.AuditLog(t)
	records := i.neighbour.Records(0)
	// Exit code 3 means a finding: Vault has signed the token, but the neighbour's records, which
	// cover that time, do not contain it.
	out := i.neighbour.run(t, "audit", "trace", i.accessWithoutSession, "--vault-log", log, "--records", records, "-o", "json").Want(t, 3).Stdout
	var traced trace.Report
	if err := json.Unmarshal([]byte(out), &traced); err != nil {
		t.Fatalf("audit trace: %v\n%s", err, out)
	}
	if len(traced.Signatures) != 1 || traced.Signatures[0].Key != i.owner.ring() {
		t.Errorf("audit trace does not show the signature of the other deployment's key: %s", out)
	}
	if len(traced.Records)+len(traced.Lineage)+len(traced.Events) > 0 {
		t.Errorf("audit trace shows more of the other deployment: %s", out)
	}
	for _, shown := range []integration.Result{
		i.neighbour.run(t, "audit", "report", "--vault-log", log, "--records", records, "--reconcile", "--format", "json"),
		i.neighbour.run(t, "audit", "tokens", "--records", records),
	} {
		if strings.Contains(shown.Want(t, 0, i.neighbour.ring()).Output(), i.owner.ring()) {
			t.Errorf("an audit command shows the other deployment: %s", shown.Output())
		}
	}
}

// The names come from signet's shell completion. A command that only groups subcommands, such as "keys", is left
// out.
func subcommands(t *testing.T, below ...string) (all []string) {
	t.Helper()
	args := slices.Concat([]string{"__completeNoDesc"}, below, []string{""})
	out, err := exec.CommandContext(t.Context(), integration.SignetBinary(t), args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		name := strings.TrimSpace(line)
		isDirective := strings.HasPrefix(name, ":") // for the shell
		if isDirective || strings.HasPrefix(name, "-") || name == "help" || name == "completion" {
			continue
		}
		all = append(all, subcommands(t, append(slices.Clone(below), name)...)...)
	}
	if len(all) == 0 {
		return []string{strings.Join(below, " ")}
	}
	return all
}

func (d *deployment) run(t *testing.T, args ...string) integration.Result {
	t.Helper()
	return d.runWithInput(t, "", args...)
}

func (d *deployment) runWithInput(t *testing.T, stdin string, args ...string) integration.Result {
	t.Helper()
	d.commands = append(d.commands, strings.Join(args, " "))
	if args[0] != "init" && !slices.Contains(args, "--config") {
		args = append(args, "--config", d.Config(0))
	}
	return integration.Command{VaultToken: d.Vault.RootToken, Stdin: stdin}.Run(t, args...)
}
