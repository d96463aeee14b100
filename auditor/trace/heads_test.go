package trace_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/trace"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
)

// batchRecords returns the lines of a start, a batch of a token, the traced token and a canary, and
// the batch's outcome. caller is the traced token's address, which is not one of its claims.
func batchRecords(caller string) []string {
	chain := recordstest.Chain{Replica: "signet-1"}
	chain.Add(noon, audit.Record{Event: audit.EventStart})
	chain.Add(noon, audit.Record{Event: audit.EventToken, Batch: 2, JTI: "other-1", Input: "YQ=="})
	chain.Add(noon, audit.Record{Event: audit.EventToken, Batch: 2, JTI: "jti-1", Input: "aW4=", Remote: caller})
	chain.Add(noon, audit.Record{Event: audit.EventCanary, Batch: 2, JTI: "other-2", Input: "Yg=="})
	chain.Add(noon.Add(time.Millisecond), audit.Record{Event: audit.EventBatch, Batch: 2, Items: 3, Outcome: audit.OutcomeIssued, RequestID: vaultlogtest.ID(1)})
	return chain.Lines
}

func TestRecordIsComparedWithHead(t *testing.T) {
	const (
		traced, last, outcome = 2, 3, 4 // indexes of lines
		altered, unconfirmed  = "does not match the head", "no head (record hash)"
	)
	genuine, rechained := batchRecords("10.0.0.1"), batchRecords("10.0.0.66")
	without := func(lines []string, i int) []string { return slices.Delete(slices.Clone(lines), i, i+1) }
	replace := func(lines []string, old, text string) []string {
		return strings.Split(strings.ReplaceAll(strings.Join(lines, "\n"), old, text), "\n")
	}
	reversed := slices.Clone(genuine)
	slices.Reverse(reversed)
	// Another replica with the same name has a larger batch with the same number.
	namesake := strings.Replace(rechained[last], fmt.Sprintf(`"seq":%d`, last+1), fmt.Sprintf(`"seq":%d`, last+2), 1)

	for name, c := range map[string]struct {
		lines   []string
		noHead  bool
		verdict trace.Verdict
		warning string
	}{
		"genuine":                  {lines: genuine, verdict: trace.Signed},
		"re-encoded":               {lines: replace(genuine, `"event":`, `"event": `), verdict: trace.Signed},
		"reversed":                 {lines: reversed, verdict: trace.Signed},
		"duplicated":               {lines: slices.Concat(genuine, genuine), verdict: trace.Signed},
		"begins in the batch":      {lines: genuine[traced:], verdict: trace.Signed},
		"ends before the outcome":  {lines: genuine[:outcome], verdict: trace.Signed},
		"ends in the batch":        {lines: genuine[:last], verdict: trace.Signed, warning: unconfirmed},
		"a namesake's record":      {lines: append(slices.Clone(genuine), namesake), verdict: trace.Signed},
		"last record lost":         {lines: without(genuine, last), verdict: trace.Signed, warning: unconfirmed},
		"edited":                   {lines: replace(genuine, "10.0.0.1", "10.0.0.66"), verdict: trace.ClaimsMismatch, warning: altered},
		"edited and rechained":     {lines: rechained, verdict: trace.ClaimsMismatch, warning: altered},
		"edited, outcome removed":  {lines: without(rechained, outcome), verdict: trace.Signed, warning: unconfirmed},
		"edited, log without head": {lines: rechained, noHead: true, verdict: trace.Signed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			b := batchWith("aW4=", "jti-1")
			b.ID = vaultlogtest.ID(1)
			if !c.noHead {
				b.CorrelationID = audit.FormatHead(sha256.Sum256([]byte(genuine[last])))
			}
			f.sign(noon, b)
			cfg := trace.Config{
				Log:     logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", f.logText.Bytes())}},
				Records: logscan.Source{Paths: []string{testutil.TempFile(t, "records", strings.Join(c.lines, "\n")+"\n")}},
			}

			r, err := trace.Run(t.Context(), cfg, &trace.Subject{JTI: "jti-1"})
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "verdict", r.Verdict, c.verdict)
			for _, warning := range []string{altered, unconfirmed} {
				expect.Equal(t, warning, strings.Contains(fmt.Sprint(r.Notes), warning), warning == c.warning)
			}
		})
	}
}
