package reconcile

import (
	"testing"

	"signet/admin/auditor/records"
	"signet/audit"
)

func TestSkippedRevocationsAreInconclusive(t *testing.T) {
	t.Parallel()
	r := newRun(Config{}, secondPass{})
	for chain := range maxRevocations - 1 {
		r.sessions.undelivered[undeliveredToken{chain: chain}] = true
	}
	for _, step := range []struct {
		sid  string
		want Verdict
	}{
		{sid: "at the limit", want: Clean},
		{sid: "over the limit", want: Inconclusive},
	} {
		var revocation records.Record
		revocation.Event = audit.EventRevoked
		revocation.SID = []byte(step.sid)
		r.sessions.addEvent(&revocation)
		r.sessions.finish()
		if got := (&Summary{Findings: r.findings.counts}).verdict(); got != step.want {
			t.Errorf("%s: got verdict %s, want %s", step.sid, got, step.want)
		}
	}
}

func TestRevokingOneTokenKeepsItsSession(t *testing.T) {
	t.Parallel()
	var r records.Record
	r.Event, r.SID = audit.EventRevoked, []byte("sid")
	if revocationCause(&r) == "" {
		t.Error("a session's revocation was ignored")
	}
	r.JTI = []byte("jti")
	if got := revocationCause(&r); got != "" {
		t.Errorf("a token's revocation counts for its session: %s", got)
	}
}
