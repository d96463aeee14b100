// Package deployredis_test tests the configuration files in this directory on real Redis servers.
// The users in them may run the commands that Signet, replicas and Sentinels need, and no others.
package deployredis_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/filetest"
	"signet/testutil/polltest"
)

// TestMain keeps the client library's messages about refused commands out of the output.
func TestMain(m *testing.M) {
	redisstate.LogTo(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

// password is the password of every user in these tests. It has no spaces, because a Sentinel
// writes the password into its file without quotes, and could not read the file again.
const password = "a-password-of-tests"

var (
	hashPlaceholder     = regexp.MustCompile(`#HASH_OF_\w+`)
	passwordPlaceholder = regexp.MustCompile(`\b[A-Z]+_PASSWORD\b`)
)

// filledIn returns the text of a file in this directory. The password replaces its placeholders.
func filledIn(t *testing.T, name string) string {
	t.Helper()
	sum := sha256.Sum256([]byte(password))
	text := string(filetest.Read(t, name))
	text = hashPlaceholder.ReplaceAllString(text, "#"+hex.EncodeToString(sum[:]))
	return passwordPlaceholder.ReplaceAllString(text, `"`+password+`"`)
}

// writeACL writes a copy of users.acl with the password, and returns its path.
func writeACL(t *testing.T) string {
	t.Helper()
	return filetest.New(t, "users.acl", filledIn(t, "users.acl"))
}

// rulesOf returns the ACL rules of a user. text is the text of users.acl or sentinel.conf.
func rulesOf(t *testing.T, text, user string) []string {
	t.Helper()
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) > 2 && words[0] == "user" && words[1] == user {
			return words[2:]
		}
	}
	t.Fatalf("there is no user %s", user)
	return nil
}

// without returns all rules except one.
func without(rules []string, rule string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return r == rule })
}

// grantsIn returns the rules that allow something: a command (+), keys (~) or channels (&).
func grantsIn(rules []string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return !strings.ContainsAny(r[:1], "+~&") })
}

// setRules replaces the rules of a user on a running server.
func setRules(t *testing.T, admin redis.UniversalClient, user string, rules []string) {
	t.Helper()
	args := []any{"ACL", "SETUSER", user, "reset"} // without reset, Redis would add the rules to the present ones
	for _, rule := range rules {
		args = append(args, rule)
	}
	if err := admin.Do(t.Context(), args...).Err(); err != nil {
		t.Fatal(err)
	}
}

// refusals returns what a server has refused to a user since resetRefusals.
func refusals(t *testing.T, admin redis.UniversalClient, user string) []string {
	t.Helper()
	entries, err := admin.Do(t.Context(), "ACL", "LOG").Slice()
	if err != nil {
		t.Fatal(err)
	}
	var refused []string
	for _, entry := range entries {
		fields := logFields(t, entry)
		// Signet sends CONFIG GET when it starts, to check the server's settings. users.acl refuses
		// this command on purpose, because the answer may have the password masterauth.
		if fields["username"] == user && fields["object"] != "config|get" {
			refused = append(refused, fmt.Sprintf("%v %v", fields["reason"], fields["object"]))
		}
	}
	return refused
}

// logFields returns the fields of an entry in ACL LOG. In RESP3 the entry is a map, and in RESP2 a
// list in which each name comes before its value.
func logFields(t *testing.T, entry any) map[any]any {
	t.Helper()
	if fields, ok := entry.(map[any]any); ok {
		return fields
	}
	list, ok := entry.([]any)
	if !ok || len(list)%2 != 0 {
		t.Fatalf("ACL LOG answers %v", entry)
	}
	fields := map[any]any{}
	for pair := range slices.Chunk(list, 2) {
		fields[pair[0]] = pair[1]
	}
	return fields
}

// resetRefusals empties ACL LOG. It also deletes the cached scripts, so that clients must send them
// again, and need the right to do so.
func resetRefusals(t *testing.T, admin redis.UniversalClient) {
	t.Helper()
	resetACLLog(t, admin)
	if err := admin.Do(t.Context(), "SCRIPT", "FLUSH").Err(); err != nil {
		t.Fatal(err)
	}
}

// resetACLLog empties ACL LOG.
func resetACLLog(t *testing.T, admin redis.UniversalClient) {
	t.Helper()
	if err := admin.Do(t.Context(), "ACL", "LOG", "RESET").Err(); err != nil {
		t.Fatal(err)
	}
}

// attempt is a function that does everything that Signet does with Redis. It returns what the
// server refused, and all errors.
type attempt func() (refused []string, err error)

// wantAllAllowed fails the test if the server refuses anything in an attempt. After other errors it
// tries again for up to a minute, because a server on a busy machine may answer too late.
func wantAllAllowed(t *testing.T, try attempt) {
	t.Helper()
	var lastErr error
	deadline := time.Now().Add(time.Minute)
	for time.Now().Before(deadline) {
		refused, err := try()
		if len(refused) > 0 {
			t.Fatalf("refused: %v (%v)", refused, err)
		}
		if err == nil {
			return
		}
		lastErr = err
	}
	t.Fatal(lastErr)
}

// waitForReplica waits until a replica has received all data of the primary.
func waitForReplica(t *testing.T, primary redis.UniversalClient) {
	t.Helper()
	polltest.Until(t, time.Minute, "the replica is in step", func() bool {
		return strings.Contains(primary.Info(t.Context(), "replication").Val(), "state=online")
	})
}
