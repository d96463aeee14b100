package trace_test

import (
	"strings"
	"testing"

	"signet/admin/auditor/trace"
	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/audit"
)

func TestUnhashedParameterShowsNoOtherSalt(t *testing.T) {
	f := newFixture(t, false)
	f.log = vaultlogtest.New(&f.logText, vaultlogtest.Config{Unhashed: []string{"marshaling_algorithm"}})
	f.sign(noon, otherBatch())
	if r := f.mustRun("jti-1"); r.Verdict != trace.NotFound {
		t.Errorf("got %s, want %s", r.Verdict, trace.NotFound)
	}
}

func TestRequestForUnrecordedKeyIsNoted(t *testing.T) {
	for key, version := range map[string]int{"signet-es256": 4, "signet-other": 3} {
		t.Run(key, func(t *testing.T) {
			f := newFixture(t, true)
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "eA=="})
			b := batchWith("eA==", "jti-1")
			b.Key, b.Version = key, version
			f.sign(noon, b)
			if notes := strings.Join(f.mustRun("jti-1").Notes, "\n"); !strings.Contains(notes, "does not appear in any record") {
				t.Errorf("got the notes %q, want one about the key", notes)
			}
		})
	}
}
