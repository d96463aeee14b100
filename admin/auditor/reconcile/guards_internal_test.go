package reconcile

import (
	"strings"
	"testing"

	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
)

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

func TestMisuseWithoutResponseIsUnconfirmed(t *testing.T) {
	t.Parallel()
	for _, responded := range []bool{false, true} {
		f := newFinding(UndeclaredSignature, &vaultlog.Entry{HasResponse: responded}, "signed")
		if strings.Contains(f.Description, "unconfirmed") == responded {
			t.Errorf("with a response: %t: got description %q", responded, f.Description)
		}
	}
}

func TestNoRecordsIsNotClean(t *testing.T) {
	t.Parallel()
	r := run{cfg: &Config{}, findings: &findings{}, recordStats: &records.Summary{}}
	if err := r.checkNotEmpty(); err == nil || !strings.Contains(err.Error(), "no issuance record") {
		t.Errorf("got %v, want an error about the missing records", err)
	}
}
