package sessionscmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// Replica a has records of the period. A missing replica may not have run, so it changes neither
// the exit code nor what is repeated.
func TestFromRecordsNamesMissingReplicas(t *testing.T) {
	warning := regexp.MustCompile(`(?m)^warning: replica (\S+) has no records`)
	for name, c := range map[string]struct {
		listed string        // auditor.replicas
		other  string        // the writer of a second file
		age    time.Duration // of that file's record
		want   []string
	}{
		"no list":                {other: "c"},
		"complete":               {listed: "a, b", other: "b"},
		"missing":                {listed: "a, b, d", other: "c", want: []string{"b", "d"}},
		"only an older file":     {listed: "a, b", other: "b", age: 2 * time.Hour, want: []string{"b"}},
		"only a host's commands": {listed: "a, b", other: "b" + audit.CommandsSuffix, want: []string{"b"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			if c.listed != "" {
				testutil.WriteFile(t, f.config, string(testutil.ReadFile(t, f.config))+"auditor: {replicas: ["+c.listed+"]}\n")
			}
			token, sid := f.login("user:alice", "login", "")
			a, other := newChain(), &recordstest.Chain{Replica: c.other}
			a.Add(time.Now(), audit.Record{Event: audit.EventRevoked, SID: sid})
			other.Add(time.Now().Add(-c.age), audit.Record{Event: audit.EventStart})

			stdout, stderr := f.fromRecords(clitest.ExitOK, a, testutil.TempFile(t, "other", other.Text()))

			var missing []string
			for _, match := range warning.FindAllStringSubmatch(stderr, -1) {
				missing = append(missing, match[1])
			}
			expect.Equal(t, "missing replicas", missing, c.want)
			for _, covered := range []string{"a", c.other} {
				expect.Equal(t, "rows for "+covered, strings.Count(stdout, "\n"+covered+" "), 1)
			}
			expect.Equal(t, "session is active", f.isActive(token), false)
		})
	}
}
