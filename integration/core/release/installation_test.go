package release_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

// The commits of the releases that run beside the current code.
var (
	firstRelease    = harness.FirstRelease.Commit
	previousRelease = harness.PreviousRelease.Commit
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

	commit        string // of the release
	release, head replica
	redis         *redis.Client // authenticated as admin
}

func install(t *testing.T, commit string) *installation {
	t.Helper()
	i := &installation{
		commit:  commit,
		release: replica{binary: harness.SignetAt(t, commit), ring: "signet-es256"},
		head:    replica{binary: harness.SignetBinary(t), ring: "signet-rs256"},
	}
	i.redis = startReleaseRedis(t, commit)

	i.Stack = harness.New(t, &harness.Options{
		Binary: i.release.binary, EditConfig: addEverySetting(t),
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
	i.head.WaitReady(t)
	return i
}

// startReleaseRedis starts Redis with the release's users.acl and returns an admin client.
// All users share one password.
func startReleaseRedis(t *testing.T, commit string) *redis.Client {
	t.Helper()
	const password = "test password"
	t.Setenv("REDIS_PASSWORD", password) // referenced by addEverySetting's configuration
	sum := sha256.Sum256([]byte(password))
	users := regexp.MustCompile(`#HASH_OF_\w+`).ReplaceAllString(harness.FileAt(t, commit, "deploy/redis/users.acl"), "#"+hex.EncodeToString(sum[:]))
	path := testutil.TempFile(t, "users.acl", users)
	addr := redistest.Start(t, "--aclfile", path)
	admin := redis.NewClient(&redis.Options{Addr: addr, Username: "admin", Password: password})
	t.Cleanup(func() { _ = admin.Close() })
	return admin
}

// addEverySetting returns a function that adds any missing settings to a configuration,
// taking them from the complete example in the first release's docs/configuration.md. Running
// with that configuration verifies that all of that release's settings are still accepted.
func addEverySetting(t *testing.T) func(config string) string {
	t.Helper()
	page := doctest.Page{Text: harness.FileAt(t, firstRelease, "docs/configuration.md")}
	examples := slices.DeleteFunc(page.Blocks("yaml"), func(block string) bool { return !strings.HasPrefix(block, "# signet.yaml\n") })
	fullExample := examples[len(examples)-1]
	// The installation does not use TLS, Vault Enterprise or Sentinel.
	unusedSettings := map[string][]string{"listen": {"tls"}, "vault": {"namespace", "ca_cert"}, "redis": {"tls", "sentinel_username", "sentinel_password"}}
	return func(config string) string {
		merged := parseYAML(t, fullExample)
		mergeInto(merged, parseYAML(t, config))
		for section, keys := range unusedSettings {
			settings, _ := merged[section].(map[string]any)
			for _, key := range keys {
				delete(settings, key)
			}
		}
		text, err := yaml.Marshal(merged)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

func parseYAML(t *testing.T, text string) (doc map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	return doc
}

// mergeInto recursively merges source into target.
func mergeInto(target, source map[string]any) {
	for key, value := range source {
		sourceSection, isSection := value.(map[string]any)
		targetSection, _ := target[key].(map[string]any)
		if isSection && targetSection != nil {
			mergeInto(targetSection, sourceSection)
			continue
		}
		target[key] = value
	}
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
