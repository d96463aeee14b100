package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil/expect"
)

// twoOperators has two operators, who share a name and an address, send the same request.
func twoOperators(t *testing.T, path string) (got *comparison, requestIDs []string) {
	t.Helper()
	got = policyWorld(hashedLog, func(w *world) {
		for _, accessor := range []string{"ada", "bob"} {
			w.advance(time.Second)
			e := w.requestWith("update", path, widePolicy)
			e.sender = vaultlogtest.Identity{Accessor: accessor, DisplayName: "token", Address: insiderAddress, Policies: []string{"admins"}}
			requestIDs = append(requestIDs, e.requestID)
		}
	}).compare(t)
	return got, requestIDs
}

func TestActionsAreListedIndividually(t *testing.T) {
	got, ids := twoOperators(t, "sys/policies/acl/signet-key-operator")
	actions := got.summary.Actions
	a := actions.Listed
	if len(a) != 2 {
		t.Fatalf("got %d actions, want 2: %+v", len(a), a)
	}
	expect.Equal(t, "actions[0].RequestID", a[0].RequestID, ids[0])
	expect.Equal(t, "actions[1].RequestID", a[1].RequestID, ids[1])
	if a[0].Principal.Describe() == a[1].Principal.Describe() {
		t.Errorf("both actions have the actor %s", a[0].Principal.Describe())
	}
	const want = "a manually created Vault token changed the policy signet-key-operator 2 times, first at "
	n := actions.Notes
	if len(n) != 1 {
		t.Fatalf("got %d notes, want 1: %+v", len(n), n)
	}
	if !strings.HasPrefix(n[0], want) {
		t.Errorf("notes[0] = %q, want it to start with %q", n[0], want)
	}
	if !slices.Contains(got.summary.Notes, n[0]) {
		t.Errorf("the summary's notes %q lack %q", got.summary.Notes, n[0])
	}
}

func TestEachChangeIsCountedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		event            func(*world)
		listed, changes  int
		unexpectedWrites int
	}{
		"the policies of vault init": {event: func(w *world) { w.initVault(rings...) }, listed: 3, changes: 3},
		"a wider policy":             {event: oneRequest("update", "sys/policies/acl/signet-issuer", widePolicy), unexpectedWrites: 1},
		"a snapshot":                 {event: oneRequest("read", "sys/storage/raft/snapshot", nil), listed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			before := policyWorld(hashedLog, noEvent).compare(t).summary.Actions

			got := policyWorld(hashedLog, c.event).compare(t)

			expect.Equal(t, "listed actions", len(got.summary.Actions.Listed)-len(before.Listed), c.listed)
			expect.Equal(t, "changes", got.summary.Actions.Changes-before.Changes, c.changes)
			expect.Equal(t, "findings", len(got.findings), c.unexpectedWrites)
			expect.Equal(t, "has a new note", strings.Contains(got.notes, "vault init` does"), c.changes > 0)
		})
	}
}

func TestTimelineByActor(t *testing.T) {
	got, ids := twoOperators(t, "sys/policies/acl/signet-issuer")
	if rows := reconcile.Timeline(got.findings); len(rows) != 1 || rows[0].Count != 2 {
		t.Errorf("Timeline: got %+v, want one row for both requests", rows)
	}
	rows := reconcile.TimelineByActor(got.findings)
	if len(rows) != 2 {
		t.Fatalf("got %d rows, want 2: %+v", len(rows), rows)
	}
	expect.Equal(t, "rows[0].RequestID", rows[0].RequestID, ids[0])
	expect.Equal(t, "rows[1].RequestID", rows[1].RequestID, ids[1])
}

// An aggregate finding covers every token with the same name and address.
func TestTimelineByActorSplitsAggregates(t *testing.T) {
	got := policyWorld(hashedLog, func(w *world) {
		for _, accessor := range []string{"ada", "bob", "ada"} {
			w.advance(time.Second)
			token := manualToken
			token.Accessor = accessor
			w.sendAs("auth/token/lookup-self", token)
		}
	}).compare(t)
	if len(got.findings) != 1 || got.findings[0].Count != 3 {
		t.Fatalf("got %+v, want one finding for three requests", got.findings)
	}
	rows, ids := reconcile.TimelineByActor(got.findings), got.findings[0].Requests
	if len(rows) != 2 {
		t.Fatalf("got %d rows, want 2: %+v", len(rows), rows)
	}
	expect.Equal(t, "rows[0].Count", rows[0].Count, 2)
	expect.Equal(t, "rows[0].RequestID", rows[0].RequestID, ids[0])
	expect.Equal(t, "rows[1].Count", rows[1].Count, 1)
	expect.Equal(t, "rows[1].RequestID", rows[1].RequestID, ids[1])
}
