package service_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/clients"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/redistest"
)

// A team holds the text of one team's clients file and the matching credentials. The file
// defines a client for each kind of credential.
type team struct {
	text       string
	cards, api harness.Client
	// Both keys belong to the client "keyed". They are registered as PEM, so they have no
	// key IDs.
	unusedKey, clientKey *ecdsa.PrivateKey
	clusterKey           *ecdsa.PrivateKey
}

func newTeam(t *testing.T) team {
	t.Helper()
	const policy = "    grants: [client_credentials]\n    audiences: [https://api.example.com]\n"
	tm := team{cards: harness.NewClient(t, "cards"), api: harness.NewClient(t, "api")}
	var clusterKeys, publicKeys string
	tm.clusterKey, clusterKeys = harness.NewClusterKey(t)
	tm.unusedKey, _ = harness.NewClusterKey(t)
	tm.clientKey, _ = harness.NewClusterKey(t)
	for _, key := range []*ecdsa.PrivateKey{tm.unusedKey, tm.clientKey} {
		der, err := x509.MarshalPKIXPublicKey(key.Public())
		if err != nil {
			t.Fatal(err)
		}
		publicKeys += string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	}
	tm.text = "issuers:\n  - {name: cluster, issuer: \"https://kubernetes.default.svc.cluster.local\", jwks: " + clusterKeys + "}\nclients:\n" +
		fmt.Sprintf("  - id: cards\n    secrets: [%q, %q]\n", tm.cards.Hash, clients.Hash("unused")) + policy +
		fmt.Sprintf("  - id: api\n    secrets: [%q]\n    introspect: true\n", tm.api.Hash) +
		"  - id: orders\n    assertions: [{issuer: cluster, subject: \"system:serviceaccount:shop:orders\"}]\n" + policy +
		fmt.Sprintf("  - id: keyed\n    keys: %q\n", publicKeys) + policy
	return tm
}

// start starts a stack that loads the team's file, and returns the stack and the file's path.
func (tm team) start(t *testing.T, options harness.Options, redisAuth string) (*harness.Stack, string) {
	t.Helper()
	dir := t.TempDir()
	testutil.WriteFile(t, filepath.Join(dir, "team.yaml"), tm.text)
	testutil.WriteFile(t, filepath.Join(dir, "other.yaml"), "clients: [{id: other}]\n")
	options.EditConfig = strings.NewReplacer("clients: {file: clients.yaml}", "clients: {file: "+dir+"}", "redis: {", "redis: {"+redisAuth).Replace
	return harness.New(t, &options), filepath.Join(dir, "team.yaml")
}

// requestTokens makes three token requests, authenticating with a client secret, a private
// key JWT and a workload token, and returns their status codes.
func (tm team) requestTokens(t *testing.T, s *harness.Signet, issuer string) []int {
	t.Helper()
	assertion := harness.SignJWT(t, tm.clientKey, map[string]any{"iss": "keyed", "sub": "keyed", "aud": issuer, "jti": rand.Text(), "exp": time.Now().Unix() + 60})
	return []int{
		s.Post(t, "/oauth2/token", tm.cards, url.Values{"grant_type": {"client_credentials"}}).Status,
		s.PostAssertion(t, assertion).Status,
		s.PostAssertion(t, harness.ServiceAccountToken(t, tm.clusterKey, issuer)).Status,
	}
}

// TestClientLastUse checks that `signet client list` reports which credentials have been
// used. It runs two replicas with the Redis permissions in deploy/redis/users.acl.
func TestClientLastUse(t *testing.T) {
	t.Parallel()
	const password = "test password"
	sum := sha256.Sum256([]byte(password))
	users := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy/redis/users.acl"))
	users = regexp.MustCompile(`#HASH_OF_\w+`).ReplaceAll(users, []byte("#"+hex.EncodeToString(sum[:])))
	addr := redistest.Start(t, "--aclfile", testutil.TempFile(t, "users.acl", users))
	tm := newTeam(t)
	stack, _ := tm.start(t, harness.Options{Replicas: 2, RetryOn503: true, RedisServers: &harness.RedisServers{Addresses: []string{addr}}},
		"username: signet, password: {file: "+testutil.TempFile(t, "password", password)+"}, ")

	stack.Signet(0).Post(t, "/oauth2/token", harness.Client{ID: "unknown", Secret: "x"}, nil).Want(t, http.StatusUnauthorized)
	if got := tm.requestTokens(t, stack.Signet(0), stack.Signet(0).URL); !slices.Equal(got, []int{200, 200, 200}) {
		t.Fatalf("got statuses %v, want all 200", got)
	}
	stack.Signet(1).Active(t, tm.api, "not a token")

	// Each value has one word per credential: "used" or "never".
	want := map[string]string{"cards": "used never", "api": "used", "orders": "used", "keyed": "never used"}
	harness.Eventually(t, 30*time.Second, fmt.Sprint("client list reports ", want), func() bool {
		var list struct {
			Clients []struct {
				ID          string
				Credentials []struct{ From string }
			}
		}
		printed := harness.Command{}.Run(t, "client", "list", "--config", stack.Config(0), "-o", "json").Want(t, 0).Stdout
		if err := json.Unmarshal([]byte(printed), &list); err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, client := range list.Clients {
			for _, credential := range client.Credentials {
				got[client.ID] = strings.TrimSpace(got[client.ID] + " " + map[string]string{"127.0.0.1": "used", "": "never"}[credential.From])
			}
		}
		return maps.Equal(got, want)
	})
	if logged := `"credential":"` + clients.SecretName(tm.cards.Hash) + `"`; !strings.Contains(stack.Signet(0).Log(), logged) {
		t.Errorf("the log does not contain %s", logged)
	}
	admin := redis.NewClient(&redis.Options{Addr: addr, Username: "admin", Password: password})
	t.Cleanup(func() { _ = admin.Close() })
	if keys := admin.Keys(t.Context(), "signet:seen:client:* ?*").Val(); len(keys) != len(want) {
		t.Errorf("got Redis keys %q, want one per credential used", keys)
	}
}

// TestBrokenClientsFile adds a broken entry to a clients file. A running replica must
// keep serving the other clients in that file. A replica that starts later cannot load them, and
// must return 503 instead of reporting their credentials as invalid.
func TestBrokenClientsFile(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	stack, file := tm.start(t, harness.Options{}, "")
	running := stack.Signet(0)
	if err := os.WriteFile(file, []byte(tm.text+"  - id: added\n\tbroken\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, 30*time.Second, "the log names the client", func() bool { return strings.Contains(running.Log(), "clients[added]: invalid YAML") })
	fresh := stack.StartSignet(t)
	fresh.WaitReady(t)

	for name, c := range map[string]struct {
		team    team
		replica *harness.Signet
		want    []int
	}{
		"valid credentials, running replica": {tm, running, []int{200, 200, 200}},
		"valid credentials, new replica":     {tm, fresh, []int{503, 503, 503}},
		// Keys in a rejected file are not loaded, so the replica cannot tell that the two
		// assertions are invalid.
		"invalid credentials, new replica": {newTeam(t), fresh, []int{401, 503, 503}},
	} {
		if got := c.team.requestTokens(t, c.replica, running.URL); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
