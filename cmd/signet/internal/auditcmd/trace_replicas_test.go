package auditcmd

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestTraceNamesCoveredAndMissingReplicas(t *testing.T) {
	warning := regexp.MustCompile(`(?m)^warning: .* auditor.replicas lists (.*), whose records`)
	for name, c := range map[string]struct {
		lastRecords      map[string]time.Duration // of the other replicas, after the token was issued
		byJTI            bool
		covered, missing string
	}{
		"complete":         {map[string]time.Duration{"b": time.Hour, "c": time.Hour}, false, "b, c, signet-1", ""},
		"absent":           {nil, false, "signet-1", "b, c"},
		"ends early":       {map[string]time.Duration{"b": -time.Hour, "c": 0}, false, "b, c, signet-1", "b"},
		"ends early a jti": {map[string]time.Duration{"b": -time.Hour, "c": 0}, true, "b, c, signet-1", "b"},
		"idle":             {map[string]time.Duration{"b": -9 * time.Second, "c": 0}, false, "b, c, signet-1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			testutil.WriteFile(t, "signet.yaml", clitest.ValidConfig+"auditor: {replicas: [signet-1, b, c]}\n")
			args := []string{"-", "--vault-log", f.logPath, "--records", f.recordPath}
			for replica, after := range c.lastRecords {
				chain := recordstest.Chain{Replica: replica}
				chain.Add(march(1, 12).Add(after), audit.Record{Event: audit.EventStart})
				args = append(args, "--records", testutil.TempFile(t, replica, chain.Text()))
			}
			subject := f.token
			if c.byJTI {
				subject = "-jti"
			}

			stdout, _ := f.trace(clitest.ExitOK, subject, args...)

			clitest.WantContains(t, stdout, "\nreplicas: "+c.covered+"\n")
			missing := ""
			for _, match := range warning.FindAllStringSubmatch(stdout, -1) {
				missing += match[1]
			}
			expect.Equal(t, "missing replicas", missing, c.missing)
		})
	}
}

func TestTraceListsReplicasInJSON(t *testing.T) {
	f := newTraceFixture(t, unhashedLog)

	stdout, _ := f.trace(clitest.ExitOK, f.token, "-", "--vault-log", f.logPath, "--records", f.recordPath, "-o", "json")

	type replica struct{ Name string }
	var report struct{ Replicas []replica }
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "replicas", report.Replicas, []replica{{"signet-1"}})
}
