package auditcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestReportDoesNotOverwriteConfigurationOrRecords(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.writeLogs()
	if err := os.Mkdir("clients", 0o700); err != nil {
		t.Fatal(err)
	}
	config := strings.Replace(string(testutil.ReadFile(t, "signet.yaml")), "env: UNSET", "file: vault-token", 1)
	f.writeFile("signet.yaml", config+"clients: {file: clients}\naudit: {file: live.jsonl}\n")
	for _, name := range []string{"vault-token", "clients/shop.yaml", "live.jsonl"} {
		f.writeFile(name, "")
	}
	f.writeFile("other-replica", f.records.Text())
	if err := os.Symlink("live.jsonl", "link"); err != nil {
		t.Fatal(err)
	}
	report := func(wantCode int, args ...string) (stderr string) {
		_, stderr = signet.Run(t, wantCode, append([]string{"audit", "report", "--records", "records*", "--vault-log", "audit.log"}, args...)...)
		return stderr
	}

	for out, want := range map[string]string{
		"vault-token":                      "part of the configuration",
		"clients/shop.yaml":                "part of the configuration",
		"clients/new.yaml":                 "part of the configuration",
		"link":                             "issuance records",
		filepath.Join(f.dir, "live.jsonl"): "issuance records",
		"live.jsonl.commands":              "issuance records",
		"other-replica":                    "issuance records",
	} {
		clitest.WantContains(t, report(clitest.ExitUsage, "--out", out), want)
	}

	for _, format := range []string{formatHTML, formatJSON, formatCSV, formatHTML} { // each report overwrites the previous one
		report(clitest.ExitOK, "--format", format, "--out", "report")
	}
}

func TestOversizedFlagFiles(t *testing.T) {
	hugeFile := testutil.TempFile(t, "huge", "")
	if err := os.Truncate(hugeFile, 8<<30); err != nil { // creates a sparse file
		t.Fatal(err)
	}
	_, stderr := newAuditFixture(t, unhashedLog).reconcile(clitest.ExitFailed, "--accept", hugeFile)
	clitest.WantContains(t, stderr, "--accept "+hugeFile, "the limit is 16 MiB", "oldest closed days")

	f := newTraceFixture(t, unhashedLog)
	_, stderr = f.trace(clitest.ExitFailed, f.token, "-", "--vault-log", f.logPath, "--jwks", hugeFile)
	clitest.WantContains(t, stderr, "--jwks "+hugeFile, "the limit is 1 MiB")
}

func TestFindingWithFarFutureTimestamp(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	now := f.now
	f.now = time.Date(9999, 12, 31, 23, 0, 0, 0, time.UTC)
	f.signUnrecorded("first")
	f.now = now
	f.signUnrecorded("second")
	f.issue(5)
	stdout, _ := f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout, "undeclared_signature: 2")
	f.reconcile(clitest.ExitFound, "-o", "json")
	signet.Run(t, clitest.ExitFound, "audit", "report", "--records", "records*", "--vault-log", "audit.log", "--out", "report.html")
}
