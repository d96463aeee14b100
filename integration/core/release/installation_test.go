package release_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/redistest"
)

// hs256Ring is the name of a symmetric key ring. Its keys are not in the JWKS, so its
// tokens are verified by introspection.
const hs256Ring = "signet-hs256"

// maxWait bounds how long a key change may take to reach the replicas. Replicas reload
// their keys five times per second, so only a busy machine comes close to this limit.
const maxWait = 30 * time.Second

// A replica runs either the released or the current binary.
type replica struct {
	*harness.Signet

	binary string         // path to the binary
	ring   string         // the key ring whose keys the tests rotate and revoke with this binary
	client harness.Client // the client whose tokens are revoked at this replica
}

// An installation is a deployment that was set up by the released binary. It has two
// replicas: "release" runs that binary, and "head" runs the current one.
type installation struct {
	*harness.Stack

	release, head replica
	redis         *redis.Client // authenticated as admin
}

func install(t *testing.T) *installation {
	t.Helper()
	i := &installation{
		release: replica{binary: harness.PreviousBinary(t), ring: "signet-es256"},
		head:    replica{binary: harness.SignetBinary(t), ring: "signet-rs256"},
	}
	i.redis = startReleaseRedis(t)

	i.Stack = harness.New(t, &harness.Options{
		Binary: i.release.binary, EditConfig: logInToRedis,
		Audit:        true,
		Keeper:       true,
		RetryOn503:   true,
		RedisServers: &harness.RedisServers{Addresses: []string{i.redis.Options().Addr}},
		Rings: []harness.Ring{
			{Name: i.release.ring, Algorithm: "ES256"}, {Name: i.head.ring, Algorithm: "RS256", RSABits: 2048}, {Name: hs256Ring, Algorithm: "HS256"},
		},
	})

	i.release.Signet = i.Signet(0)
	i.release.client = i.Other
	i.Binary = i.head.binary // for StartSignet
	i.head.Signet = i.StartSignet(t)
	i.head.client = i.Demo
	return i
}

// startReleaseRedis starts Redis with the release's users.acl and returns an admin client.
// All users share one password.
func startReleaseRedis(t *testing.T) *redis.Client {
	t.Helper()
	const password = "test password"
	t.Setenv("REDIS_PASSWORD", password) // see logInToRedis
	sum := sha256.Sum256([]byte(password))
	users := regexp.MustCompile(`#HASH_OF_\w+`).ReplaceAllString(harness.PreviousFile(t, "deploy/redis/users.acl"), "#"+hex.EncodeToString(sum[:]))
	path := testutil.TempFile(t, "users.acl", users)
	addr := redistest.Start(t, "--aclfile", path)
	admin := redis.NewClient(&redis.Options{Addr: addr, Username: "admin", Password: password})
	t.Cleanup(func() { _ = admin.Close() })
	return admin
}

func logInToRedis(config string) string {
	return strings.Replace(config, "redis: {", "redis: {username: signet, password: {env: REDIS_PASSWORD}, ", 1)
}

// run runs an operator command that must succeed and returns its standard output.
func (i *installation) run(t *testing.T, binary string, args ...string) (out string) {
	t.Helper()
	command := harness.Command{Program: binary, VaultToken: i.Vault.RootToken}
	return command.Run(t, append(args, "--config", i.Config(0))...).Want(t, 0).Stdout
}

// runJSON runs a command with -o json and decodes its output into out.
func (i *installation) runJSON(t *testing.T, out any, binary string, args ...string) {
	t.Helper()
	text := i.run(t, binary, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(text), out); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}
