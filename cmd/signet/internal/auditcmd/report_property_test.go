package auditcmd

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/seeded"
)

// A signing request that no record names never turns the report's exit code 3 into another.
// Package reconcile checks this for many more histories; here, the command itself runs.
//
// The exception, that a report without --reconcile skips a hashed log, cannot apply: that log
// gives no exit code 3 in the first place.
func TestFurtherRequestNeverChangesReportExitCode(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	start := f.now.Add(-45 * time.Second)
	f.writeFile("signet.yaml", strings.Replace(string(testutil.ReadFile(t, "signet.yaml")), "  - {name: es}\n", "  - {name: es}\n  - {name: hs, algorithm: HS256}\n", 1))
	f.signUnrecorded("forged")
	f.issue(5)
	f.writeLogs()
	report := func(flags ...string) int {
		args := append([]string{"audit", "report", "--records", "records*", "--vault-log", "audit.log", "--format", "json"}, flags...)
		return signet.Exec(t.Context(), args, io.Discard, io.Discard)
	}
	if code := report(); code != clitest.ExitFound {
		t.Fatalf("got exit code %d without a further request, want %d", code, clitest.ExitFound)
	}

	lookalike := "hmac-sha256:" + strings.Repeat("0", 64)
	items := rapid.SampledFrom([]vaultlogtest.Item{
		{Input: lookalike, Error: "not base64"}, {Input: "?", Error: "not base64"}, {Input: "Zm9yZ2Vk", Reference: lookalike},
	})
	seeded.Check(t, 100, func(t *rapid.T) {
		b := vaultlogtest.Batch{
			ID: "further", Key: "es", Version: 1, Items: rapid.SliceOfN(items, 1, 3).Draw(t, "items"),
			Time:         start.Add(time.Duration(rapid.IntRange(-120, 180).Draw(t, "second")) * time.Second),
			ResponseLost: rapid.Bool().Draw(t, "no response"),
			Requester:    rapid.SampledFrom([]vaultlogtest.Identity{{}, {Accessor: "second login"}, {Role: "other"}}).Draw(t, "sender"),
		}
		if rapid.Bool().Draw(t, "HS256") {
			b.Verb, b.Key = "hmac", "hs"
		}
		unhashed := rapid.SampledFrom([][]string{unhashedLog, {"input", "reference"}}).Draw(t, "unhashed parameters")
		var further bytes.Buffer
		if err := vaultlogtest.New(&further, vaultlogtest.Config{Unhashed: unhashed}).Write(b); err != nil {
			t.Fatal(err)
		}
		f.writeFile("audit.log", f.vaultLog.String()+further.String())
		flags := rapid.SampledFrom([][]string{nil, {"--reconcile"}}).Draw(t, "flags")
		if code := report(flags...); code != clitest.ExitFound {
			t.Fatalf("got exit code %d, want %d, after adding\n%s", code, clitest.ExitFound, &further)
		}
	})
}
