package redis_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/testutil"
)

// password is shared by all test users. It must not contain spaces, because Sentinel would
// write it to its configuration file unquoted and then fail to parse the file.
const password = "shared-test-password"

var (
	hashPlaceholder     = regexp.MustCompile(`#HASH_OF_\w+`)
	passwordPlaceholder = regexp.MustCompile(`\b[A-Z]+_PASSWORD\b`)
)

// readWithPasswords returns the contents of the named file with its password placeholders
// filled in.
func readWithPasswords(t *testing.T, name string) string {
	t.Helper()
	sum := sha256.Sum256([]byte(password))
	text := string(testutil.ReadFile(t, name))
	text = hashPlaceholder.ReplaceAllString(text, "#"+hex.EncodeToString(sum[:]))
	return passwordPlaceholder.ReplaceAllString(text, `"`+password+`"`)
}

// These are the directories that hold a users.acl and a sentinel.conf.
const (
	currentFiles = "../../../deploy/redis"
	// releasedFiles has unchanged copies of the previous release's files. Installations keep
	// theirs when they upgrade, so Signet must not need any other permission.
	releasedFiles = "testdata/released"
)

// writeACL writes a copy of users.acl with the passwords filled in and returns its path.
func writeACL(t *testing.T) string {
	t.Helper()
	return testutil.TempFile(t, "users.acl", readWithPasswords(t, currentFiles+"/users.acl"))
}

// userRules returns a user's ACL rules from the contents of users.acl or sentinel.conf.
func userRules(t *testing.T, text, user string) []string {
	t.Helper()
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) > 2 && words[0] == "user" && words[1] == user {
			return words[2:]
		}
	}
	t.Fatalf("user %s not found", user)
	return nil
}

func withoutRule(rules []string, rule string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return r == rule })
}

// filterGrants returns the rules that grant commands (+), keys (~) or channels (&).
func filterGrants(rules []string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return !strings.ContainsAny(r[:1], "+~&") })
}

// setRules replaces the rules of a user on a running server.
func setRules(t *testing.T, admin redis.UniversalClient, user string, rules []string) {
	t.Helper()
	args := []any{"ACL", "SETUSER", user, "reset"} // without reset, the new rules are added to the old
	for _, rule := range rules {
		args = append(args, rule)
	}
	if err := admin.Do(t.Context(), args...).Err(); err != nil {
		t.Fatal(err)
	}
}

// readDenials returns the denials that ACL LOG has recorded for user since the log was last
// reset.
func readDenials(t *testing.T, admin redis.UniversalClient, user string) []string {
	t.Helper()
	entries, err := admin.Do(t.Context(), "ACL", "LOG").Slice()
	if err != nil {
		t.Fatal(err)
	}
	var denied []string
	for _, entry := range entries {
		fields := parseLogEntry(t, entry)
		// Ignore CONFIG GET, which Signet tries at startup. users.acl deliberately denies
		// the command because it would reveal masterauth.
		if fields["username"] == user && fields["object"] != "config|get" {
			denied = append(denied, fmt.Sprintf("%v %v", fields["reason"], fields["object"]))
		}
	}
	return denied
}

// parseLogEntry parses an ACL LOG entry, which is a map in RESP3 and a flat list of pairs in RESP2.
func parseLogEntry(t *testing.T, entry any) map[any]any {
	t.Helper()
	if fields, ok := entry.(map[any]any); ok {
		return fields
	}
	list, ok := entry.([]any)
	if !ok || len(list)%2 != 0 {
		t.Fatalf("unexpected ACL LOG entry %v", entry)
	}
	fields := map[any]any{}
	for pair := range slices.Chunk(list, 2) {
		fields[pair[0]] = pair[1]
	}
	return fields
}

// resetDenials clears the ACL log. It also flushes the script cache, so that clients must
// send their scripts again, which tests that they have permission to do so.
func resetDenials(t *testing.T, admin redis.UniversalClient) {
	t.Helper()
	resetACLLog(t, admin)
	if err := admin.Do(t.Context(), "SCRIPT", "FLUSH").Err(); err != nil {
		t.Fatal(err)
	}
}

func resetACLLog(t *testing.T, admin redis.UniversalClient) {
	t.Helper()
	if err := admin.Do(t.Context(), "ACL", "LOG", "RESET").Err(); err != nil {
		t.Fatal(err)
	}
}

// An attempt is a function that runs all of Signet's Redis operations and returns the
// resulting ACL denials and errors.
type attempt func() (denied []string, err error)

// requireNoDenials calls try and fails the test if it causes an ACL denial. After any other
// error, it retries for up to a minute, because a busy machine can cause timeouts.
func requireNoDenials(t *testing.T, try attempt) {
	t.Helper()
	var lastErr error
	deadline := time.Now().Add(time.Minute)
	for time.Now().Before(deadline) {
		denied, err := try()
		if len(denied) > 0 {
			t.Fatalf("unexpected ACL denials: %v (error: %v)", denied, err)
		}
		if err == nil {
			return
		}
		lastErr = err
	}
	t.Fatal(lastErr)
}

// requireDenial calls try and fails the test unless it causes a denial of what rule grants.
// If try fails for another reason, it may not have reached the command, so it is retried.
func requireDenial(t *testing.T, rule string, try attempt) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "removing "+rule+" causes a denial", func() bool {
		denied, err := try()
		if err == nil && !deniesRule(denied, rule) {
			t.Errorf("%s is not needed; denials without it: %v", rule, denied)
		}
		return err == nil || deniesRule(denied, rule)
	})
}

// deniesRule reports whether any of the denials concerns the command, keys or channel that
// rule grants.
func deniesRule(denied []string, rule string) bool {
	reason := map[byte]string{'+': "command", '~': "key", '&': "channel"}[rule[0]]
	want, wildcard := strings.CutSuffix(reason+" "+rule[1:], "*")
	return slices.ContainsFunc(denied, func(got string) bool { return got == want || wildcard && strings.HasPrefix(got, want) })
}

// waitForReplica waits until a replica has finished its initial sync.
func waitForReplica(t *testing.T, primary redis.UniversalClient) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "the replica is in sync", func() bool {
		return strings.Contains(primary.Info(t.Context(), "replication").Val(), "state=online")
	})
}
