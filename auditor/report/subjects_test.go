package report_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/audit"
	"signet/testutil"
)

func TestRefreshEventsNameTheUser(t *testing.T) {
	const alice = `user:"alice"`
	token := func(sid, subject string) audit.Record {
		return audit.Record{Event: audit.EventToken, Batch: 1, SID: sid, Subject: subject}
	}
	reuse := audit.Record{Event: audit.EventRefresh, Kind: "reuse", SID: "s"}

	for name, c := range map[string]struct {
		records  []audit.Record
		reread   string // replaces the file in the second reading
		want     string
		wantNote bool
	}{
		"replayed twice":          {records: []audit.Record{token("other", "bob"), token("s", alice), reuse, reuse}, want: alice},
		"token recorded later":    {records: []audit.Record{reuse, token("s", alice)}, want: alice},
		"no token of the session": {records: []audit.Record{token("other", "bob"), reuse}, wantNote: true},
		"standard input":          {records: []audit.Record{token("s", alice), reuse}, reread: "-", wantNote: true},
		"not a regular file":      {records: []audit.Record{token("s", alice), reuse}, reread: t.TempDir(), wantNote: true},
		"event without a session": {records: []audit.Record{token("", "app"), {Event: audit.EventRefresh, Kind: "reuse"}}},
		"logout":                  {records: []audit.Record{token("s", alice), {Event: audit.EventRevoked, SID: "s"}}},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "records", encodeChain(c.records...))
			r := reportFromRecords(t, path)
			if c.reread != "" {
				path = c.reread
			}

			r.AddSubjects(t.Context(), []string{path})
			if len(r.Events.Listed) == 0 {
				t.Fatal("no events")
			}
			for _, e := range r.Events.Listed {
				if e.Subject != c.want {
					t.Errorf("got subject %q, want %q", e.Subject, c.want)
				}
			}
			if got := strings.Contains(fmt.Sprint(r.Notes), "no token of the session"); got != c.wantNote {
				t.Errorf("got notes %q, want a note about the session: %t", r.Notes, c.wantNote)
			}
		})
	}
}
