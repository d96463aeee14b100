package auditcmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/trace"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
)

// TestTraceSignedForAnother prints the report about a token that root had signed, and whose jti is that of an honest
// token. The verdict must name root alone.
func TestTraceSignedForAnother(t *testing.T) {
	report := trace.Report{
		Subject: trace.Subject{Token: true, JTI: "j"},
		Verdict: trace.Undeclared,
		Signatures: []trace.Signature{
			{Result: trace.ResultSigned, By: trace.ByReference, Role: "the issuer", RemoteAddr: "10.0.0.1"},
			{Result: trace.ResultSigned, By: trace.ByInput, Role: "root", RemoteAddr: "10.0.0.9", Outside: "its login has none of Signet's policies"},
		},
	}
	var out strings.Builder
	printed := cli.NewTable(&out)
	writeTrace(printed, &report)
	_ = printed.Flush()
	clitest.WantTexts(t, out.String(),
		"SIGNED, PERHAPS OUTSIDE SIGNET: no record explains the signature of the token\n",
		"Vault signed it for root from 10.0.0.9, and not for Signet: its login has none of Signet's policies\n",
	)
	if err := traceError(&report); !errors.Is(err, cli.ErrFound) {
		t.Errorf("%v, want %v", err, cli.ErrFound)
	}
}

// TestTraceVerdictNamesTheFirstEnd has a signed token with the jti "j", and records of events in its session, a minute
// apart. The verdict must name the first event that ended the token.
func TestTraceVerdictNamesTheFirstEnd(t *testing.T) {
	at := func(minute, second int) time.Time { return time.Date(2026, 3, 1, 12, minute, second, 0, time.UTC) }
	reuse := audit.Record{Event: audit.EventRefresh, Kind: "reuse", SID: "s"}
	deleted := audit.Record{Event: audit.EventRevoked, Kind: "session", SID: "s"}
	const atFirst, atSecond = " at 2026-03-01T12:00:00.000000Z", " at 2026-03-01T12:01:00.000000Z"
	for name, c := range map[string]struct {
		issued time.Time // zero = before all events
		events []audit.Record
		want   string // the end of the verdict
	}{
		"no event": {},
		"reuse of a refresh token": {
			events: []audit.Record{reuse},
			want:   ", and its session ended by reuse of a refresh token" + atFirst,
		},
		"reuse, then a deletion of the session": {
			events: []audit.Record{reuse, deleted},
			want:   ", and its session ended by reuse of a refresh token" + atFirst,
		},
		"a rollback of Redis": {
			events: []audit.Record{{Event: audit.EventRefresh, Kind: "rolled_back"}},
			want:   ", and its session ended because Redis was rolled back" + atFirst,
		},
		"a repeated refresh, which ends nothing, then a deletion": {
			events: []audit.Record{{Event: audit.EventRefresh, Kind: "grace"}, deleted},
			want:   ", and it was revoked" + atSecond,
		},
		"another token of the session is revoked, then a deletion": {
			events: []audit.Record{{Event: audit.EventRevoked, JTI: "other"}, deleted},
			want:   ", and it was revoked" + atSecond,
		},
		"its key is revoked": {
			events: []audit.Record{{Event: audit.EventCommand, Kind: "keys revoke"}, deleted},
			want:   ", and its key was revoked" + atFirst,
		},
		"a command that failed": {
			events: []audit.Record{{Event: audit.EventCommand, Kind: "sessions revoke", Reason: "no Redis"}},
		},
		"issued after the end of its session": {
			issued: at(0, 3),
			events: []audit.Record{deleted},
			want:   ", issued 3 s after its session was ended",
		},
		"issued after the end of its session, which is deleted again": {
			issued: at(0, 3),
			events: []audit.Record{deleted, deleted},
			want:   ", issued 3 s after its session was ended, and it was revoked" + atSecond,
		},
		"signed, but never sent to the client": {
			events: []audit.Record{{Event: audit.EventWithheld, JTI: "j"}},
			want:   ", and it was handed to nobody",
		},
	} {
		r := &trace.Report{
			Subject: trace.Subject{Token: true, JTI: "j"},
			Verdict: trace.Signed,
			Covered: logmerge.Coverage{Records: logscan.Span{From: time.Unix(1, 0)}}, // records were given
		}
		for minute, e := range c.events {
			e.Time = at(minute, 0)
			r.Events = append(r.Events, &trace.Record{Record: e})
		}
		if !c.issued.IsZero() {
			r.Records = []*trace.Record{{Record: audit.Record{Time: c.issued}}}
		}
		if got, _ := traceVerdict(r); got != "SIGNED: Vault signed the token"+c.want {
			t.Errorf("%s: %s, want the end %q", name, got, c.want)
		}
	}
}
