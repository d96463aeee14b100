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

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

var labelName = regexp.MustCompile(`[{,](\w+)="`)

// metricRow matches a row of docs/reference/metrics.md and captures the name, type and labels.
var metricRow = regexp.MustCompile("(?m)^\\| `(signet_\\w+)` \\| (\\w+) \\|([^|]*)\\|")

// compareMetrics compares the names, types and labels of Signet's own metrics with the golden
// file. A scrape omits the metrics that have no series yet, so it also reads docs/reference/metrics.md,
// which package server checks against the registered metrics.
func compareMetrics(t *testing.T, text string) {
	f := facts{}

	metric := "" // from the most recent "# TYPE" line
	for line := range strings.Lines(text) {
		if header, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, metricType, _ := strings.Cut(strings.TrimSpace(header), " ")
			metric = name
			f.add(metric, metricType, "scraped")
			continue
		}

		if strings.HasPrefix(line, "#") {
			continue
		}
		for _, match := range labelName.FindAllStringSubmatch(line, -1) {
			f.add(metric, "{"+match[1]+"}")
		}
	}

	maps.DeleteFunc(f, func(name string, _ []string) bool { return !strings.HasPrefix(name, "signet_") })
	for _, row := range metricRow.FindAllStringSubmatch(doctest.Read(t, "docs/reference/metrics.md").Text, -1) {
		f.add(row[1], row[2])
		for _, label := range regexp.MustCompile(`\w+`).FindAllString(row[3], -1) {
			f.add(row[1], "{"+label+"}")
		}
	}

	f.compare(t, "metrics.txt")
}

// compareRecords compares the JSON members of each type of issuance record with the golden
// file. It ignores member order. A release is free to change the order, because the hash
// chain covers each line as it was written.
func compareRecords(t *testing.T, path string) {
	text := testutil.ReadFile(t, path)
	f := facts{}
	for line := range strings.Lines(string(text)) {
		var record struct{ Event string }
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			t.Fatalf("%v in %q", err, line)
		}
		if record.Event == "stop" { // the last record
			t.Cleanup(countFromNow())
		}
		f.addJSON(t, record.Event, line)
	}
	f.compare(t, "records.txt")
}

// transientKey matches the keys that last only seconds, which not every run sees.
var transientKey = regexp.MustCompile(`:(canary|successor|replicas:clients):`)

// compareRedis compares the type, expiry and value of the Redis keys with the golden file.
func compareRedis(t *testing.T, client *redis.Client) {
	f := facts{}
	// The keeper's lease key is briefly absent after it expires, so retry until the key
	// exists.
	harness.Eventually(t, 20*time.Second, "a keeper holds the lease", func() bool {
		for _, key := range client.Keys(t.Context(), "*").Val() {
			if !transientKey.MatchString(key) {
				f.addKey(t, client, key)
			}
		}
		return len(f["signet:keeper"]) > 0
	})
	f.compare(t, "redis.txt")
}

func (f facts) addKey(t *testing.T, client *redis.Client, key string) {
	t.Helper()
	ctx := t.Context()
	if strings.HasPrefix(key, "signet:maxttl:") || key == "signet:seen:replicas" { // replicas keep rewriting these
		restore := countFromNow()
		defer restore()
	}
	name := insertPlaceholders(key)
	keyType := client.Type(ctx, key).Val()

	switch keyType {
	case "string":
		value := client.Get(ctx, key).Val()
		var members map[string]any
		if json.Unmarshal([]byte(value), &members) != nil {
			f.add(name+" holds", textPlaceholder(summarizeSession(value)))
		}
		for member := range members { // their values are random, or depend on the server
			f.add(name+" holds", "member "+member)
		}
	case "hash":
		for field, value := range client.HGetAll(ctx, key).Val() {
			f.addValue(name+" holds", map[string]any{field: value})
		}
	case "zset":
		for _, z := range client.ZRangeWithScores(ctx, key, 0, -1).Val() {
			member := fmt.Sprint(z.Member)
			if z.Score < 0 { // why a session ended: its ID, six bytes and its client
				f.add(name+" notes", insertPlaceholders(member[:22])+"<6-bytes>"+member[28:])
				continue
			}
			f.add(name+" holds", strconv.Quote(insertPlaceholders(member)))
			f.add(name+" scores", numberPlaceholder("", z.Score))
		}
	case "none":
		return // expired since it was listed
	}

	if client.PTTL(ctx, key).Val() < 0 {
		f.add(name, keyType, "stays") // "stays" means no TTL; "ends" means that the key expires
	} else {
		f.add(name, keyType, "ends")
	}
}

// summarizeSession replaces the binary part of a session record with a placeholder. A record
// consists of a version byte, a status byte, the binary part and a JSON array of strings.
// Other values are returned unchanged.
func summarizeSession(value string) string {
	if !strings.Contains(value, "\x00") { // not a session record
		return value
	}
	arrayStart := strings.LastIndex(value, `["`)
	if arrayStart < 0 {
		arrayStart = len(value) // a revoked session's record has no array
	}
	return fmt.Sprintf("%s<%d-bytes>%s", value[:2], arrayStart-2, value[arrayStart:])
}

// compareVault checks the policies, AppRoles, keys and KV engine created by `signet vault init`
// against the golden file. The rule for each path must match exactly, because even an
// addition, such as a required parameter, can deny requests that used to be allowed. The
// policies in deploy/vault cannot serve as golden files because they change with the code.
func (s *shell) compareVault(t *testing.T) {
	s.mustRun(t, "vault init --config many.yaml")
	read := func(path string) map[string]any { return s.stack.Vault.Must(t, http.MethodGet, path, nil) }
	f := facts{}

	// addExact adds v as a single fact so that it must match exactly.
	addExact := func(name string, v any) {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		f.add(name, string(text))
	}

	for _, policy := range []string{"signet-issuer", "signet-keeper", "signet-auditor", "signet-key-operator"} {
		var rules struct {
			Path map[string]map[string]any `hcl:"path"`
		}
		if err := hcl.Decode(&rules, fmt.Sprint(read("sys/policies/acl/" + policy)["policy"])); err != nil {
			t.Fatal(err)
		}
		for path, rule := range rules.Path {
			addExact(policy+" "+path, rule)
		}
	}

	for _, role := range []string{"signet-issuer", "signet-keeper"} {
		for setting, value := range read("auth/approle/role/" + role) {
			addExact("AppRole "+role+" "+setting, value)
		}
	}
	for _, algorithm := range algorithms {
		addExact("type of the key of "+algorithm, read("transit/keys/signet-" + strings.ToLower(algorithm))["type"])
	}
	for _, setting := range []string{"max_versions", "delete_version_after"} {
		addExact("KV engine "+setting, read("signet-revocations/config")[setting])
	}
	f.compare(t, "vault.txt")
}
