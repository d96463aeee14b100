package release_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/hcl"
	"github.com/redis/go-redis/v9"

	"signet/integration"
	"signet/testutil/filetest"
)

var labelName = regexp.MustCompile(`[{,](\w+)="`)

// compareMetrics compares the names, types and labels of the metrics. The metrics of Go itself are
// left out, because they depend on the version of Go.
func compareMetrics(t *testing.T, text string) {
	f := facts{}
	metric := "" // the metric of the last "# TYPE" line, to which the lines after it belong
	for line := range strings.Lines(text) {
		if header, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, metricType, _ := strings.Cut(strings.TrimSpace(header), " ")
			metric = name
			f.add(metric, metricType)
			continue
		}
		if strings.HasPrefix(line, "#") {
			continue
		}
		for _, found := range labelName.FindAllStringSubmatch(line, -1) {
			f.add(metric, "{"+found[1]+"}")
		}
	}
	maps.DeleteFunc(f, func(name string, _ []string) bool { return strings.HasPrefix(name, "go_") })
	f.compare(t, "metrics.txt")
}

// compareRecords compares the members of the issuance records, for each event. A release may write the
// members in another order: each record has the hash of the line before it, as that line was written,
// so readers never need to know the order.
func compareRecords(t *testing.T, path string) {
	text := filetest.Read(t, path)
	f := facts{}
	for line := range strings.Lines(string(text)) {
		var record struct{ Event, Build string }
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			t.Fatalf("%v in %q", err, line)
		}
		if record.Build != "" { // differs between programs
			line = strings.Replace(line, strconv.Quote(record.Build), `"a version"`, 1)
		}
		f.addJSON(t, record.Event, line)
	}
	f.compare(t, "records.txt")
}

// compareRedis compares all keys in Redis: their types, whether they expire, and their values.
func compareRedis(t *testing.T, client *redis.Client) {
	f := facts{}
	// The keeper's lease may have just expired, and then its key is missing for a moment. So the
	// keys are read again until the lease was among them.
	integration.Eventually(t, 20*time.Second, "a keeper has the lease", func() bool {
		for _, key := range client.Keys(t.Context(), "*").Val() {
			f.addKey(t, client, key)
		}
		return len(f["signet:keeper"]) > 0
	})
	f.compare(t, "redis.txt")
}

// addKey adds a key of Redis to the facts.
func (f facts) addKey(t *testing.T, client *redis.Client, key string) {
	t.Helper()
	ctx := t.Context()
	name := insertPlaceholders(key)
	keyType := client.Type(ctx, key).Val()
	switch keyType {
	case "string":
		f.add(name+" holds", textPlaceholder(summarizeSession(client.Get(ctx, key).Val())))
	case "hash":
		for field, value := range client.HGetAll(ctx, key).Val() {
			f.addValue(name+" holds", map[string]any{field: value})
		}
	case "zset":
		for _, z := range client.ZRangeWithScores(ctx, key, 0, -1).Val() {
			f.add(name+" holds", strconv.Quote(insertPlaceholders(fmt.Sprint(z.Member))))
			f.add(name+" scores", numberPlaceholder("", z.Score))
		}
	case "none":
		return // the key has expired meanwhile
	}
	if client.PTTL(ctx, key).Val() < 0 {
		f.add(name, keyType, "stays") // the key has no TTL
	} else {
		f.add(name, keyType, "ends")
	}
}

// summarizeSession returns the record of a session with a placeholder in place of its binary part.
// A record begins with two bytes, the version and the status. The binary part follows, and then the
// texts, as a JSON list. Values of other keys are returned unchanged.
func summarizeSession(value string) string {
	if !strings.Contains(value, "\x00") { // no record of a session
		return value
	}
	texts := strings.LastIndex(value, `["`)
	if texts < 0 {
		texts = len(value) // a revoked session has no texts
	}
	return fmt.Sprintf("%s<%d-bytes>%s", value[:2], texts-2, value[texts:])
}

// compareVault compares the policies, AppRoles and keys that `signet vault init` creates. The rule
// of a path in a policy must be exactly the same as in the release: an addition to a rule, such as
// a required parameter, may refuse requests that were allowed. The policies in deploy/vault cannot
// serve as golden files, because they change with the code.
func (s *shell) compareVault(t *testing.T) {
	s.must(t, "vault init --config many.yaml")
	read := func(path string) map[string]any { return s.stack.Vault.Must(t, http.MethodGet, path, nil) }
	f := facts{}
	// addWhole adds a value as one fact, so that all of it is compared.
	addWhole := func(name string, v any) {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		f.add(name, string(text))
	}
	for _, policy := range []string{"signet-issuer", "signet-keeper", "signet-auditor"} {
		var rules struct {
			Path map[string]map[string]any `hcl:"path"`
		}
		if err := hcl.Decode(&rules, fmt.Sprint(read("sys/policies/acl/" + policy)["policy"])); err != nil {
			t.Fatal(err)
		}
		for path, rule := range rules.Path {
			addWhole(policy+" "+path, rule)
		}
	}
	for _, role := range []string{"signet-issuer", "signet-keeper"} {
		for setting, value := range read("auth/approle/role/" + role) {
			addWhole("AppRole "+role+" "+setting, value)
		}
	}
	for _, algorithm := range algorithms {
		addWhole("type of the key of "+algorithm, read("transit/keys/signet-" + strings.ToLower(algorithm))["type"])
	}
	f.compare(t, "vault.txt")
}
