package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
)

// accepting returns cfg with the given IDs as its only acceptances.
func accepting(cfg reconcile.Config, ids ...string) reconcile.Config {
	cfg.Accepted = reconcile.Acceptances{}
	for _, id := range ids {
		cfg.Accepted[reconcile.Scope{ID: id}] = reconcile.Acceptance{}
	}
	return cfg
}

// openIDs returns the distinct IDs that would accept the findings, in order.
func (c *comparison) openIDs() (ids []string) {
	for i := range c.findings {
		if f := &c.findings[i]; len(f.Requests) > 0 {
			ids = append(ids, f.Requests...)
		} else if f.CanBeAccepted() {
			ids = append(ids, f.RequestID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Each event happens twice, with the same sender, so that nothing but the ID tells the two apart.
func TestRequestIDCoversNoSecondRequest(t *testing.T) {
	issueWith := func(key string, edit func(*world, *entry)) func(*world) {
		return func(w *world) {
			b := w.recordIntents("r1", w.newToken(key))
			edit(w, w.sign(b))
			w.recordOutcome(b, audit.OutcomeIssued)
		}
	}

	for name, c := range map[string]struct {
		event func(*world)
		kind  reconcile.Kind
	}{
		"signature":         {func(w *world) { w.signUndeclared(ring).sender = billingHost }, reconcile.UndeclaredSignature},
		"extra item":        {issueWith(ring, func(w *world, e *entry) { e.items = append(e.items, w.undeclaredItem()) }), reconcile.ExtraItem},
		"signature version": {issueWith(ring, func(_ *world, e *entry) { e.items[0].version = 3 }), reconcile.WrongVersion},
		"HMAC version":      {issueWith(hmacRing, func(_ *world, e *entry) { e.version = 3 }), reconcile.WrongVersion},
		"head":              {issueWith(ring, func(_ *world, e *entry) { e.head = audit.FormatHead(audit.Hash{1}) }), reconcile.BrokenAnchor},
		"recorded stranger": {issueWith(ring, func(_ *world, e *entry) { e.sender = billingHost }), reconcile.OtherLogin},
		"login":             {func(w *world) { w.logIn("auth/token/create", billingHost) }, reconcile.OtherLogin},
		"unconfigured key":  {func(w *world) { w.signUndeclared("removed") }, reconcile.NotEvaluated},
		"other path":        {oneRequest("update", "transit/encrypt/"+ring, nil), reconcile.OtherPath},
		"export":            {oneRequest("read", "transit/export/signing-key/"+ring, nil), reconcile.Export},
		"backup":            {oneRequest("read", "transit/backup/"+ring, nil), reconcile.Backup},
		"restore":           {oneRequest("update", "transit/restore/"+ring, nil), reconcile.Restore},
		"restored copy":     {oneRequest("update", "transit/restore/copy", nil), reconcile.Restore},
		"import":            {oneRequest("update", "transit/keys/"+ring+"/import_version", nil), reconcile.Import},
		"key settings":      {oneRequest("update", "transit/keys/"+ring+"/config", map[string]any{"exportable": true}), reconcile.KeyConfig},
		"deleted key":       {oneRequest("delete", "transit/keys/"+ring, nil), reconcile.KeyDeleted},
		"re-created key":    {oneRequest("update", "transit/keys/"+ring, nil), reconcile.KeyCreated},
		"policy":            {oneRequest("delete", "sys/policies/acl/signet-issuer", nil), reconcile.PolicyChanged},
		"role":              {oneRequest("delete", "auth/approle/role/signet-issuer", nil), reconcile.RoleChanged},
		"audit device":      {oneRequest("delete", "sys/audit/other", nil), reconcile.AuditDeviceChanged},
		"mount":             {oneRequest("update", "sys/remount", nil), reconcile.MountChanged},
		"root token":        {func(w *world) { w.request("update", "auth/token/create").grantedPolicies = []string{"root"} }, reconcile.RootTokenCreated},
	} {
		t.Run(name, func(t *testing.T) {
			forEachForm(t, func(t *testing.T, form logForm) {
				var ids []string
				w := worldWith(form, func(w *world) {
					for range 2 {
						c.event(w)
						ids = append(ids, w.lastEntry().requestID)
					}
				})

				for i, id := range ids {
					got := compare(t, accepting(w.config(), id), t.TempDir())

					got.wantKinds(t, "after accepting "+id, c.kind)
					expect.Equal(t, "open IDs", got.openIDs(), []string{ids[1-i]})
				}
			})
		})
	}
}

func TestTokenIDCoversNoSecondToken(t *testing.T) {
	withJTI, withoutJTI := compactToken("kid", `{"jti":"x","sub":"a"}`), compactToken("kid", `{"sub":"a"}`)
	w := worldWith(unhashedLog, noEvent)

	for name, c := range map[string]struct{ seen, second string }{
		"another jti":                     {"jti=x", "jti=y"},
		"other claims":                    {withJTI + ".c2ln", compactToken("kid", `{"jti":"x","sub":"root"}`) + ".c2ln"},
		"another signature":               {withJTI + ".c2ln", withJTI + ".dmFsaWQ"},
		"another signature without a jti": {withoutJTI + ".c2ln", withoutJTI + ".dmFsaWQ"},
		"a signature, after none":         {withJTI, withJTI + ".dmFsaWQ"},
		"the same line of the next file":  {"jti=- kid=kid client=10.0.0.7", "jti=- kid=kid client=10.0.0.66"},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "api.log", "")
			run := func(line string, accepted ...string) *comparison {
				testutil.WriteFile(t, path, "2026-11-27T12:00:50Z "+line+"\n")
				cfg := accepting(w.config(), accepted...)
				cfg.Seen.Paths, cfg.MaxTTL = []string{path}, 10*time.Second
				return compare(t, cfg, t.TempDir())
			}
			ids := run(c.seen).openIDs()

			run(c.seen, ids...).wantKinds(t, "the token that was seen")
			run(c.second, ids...).wantKinds(t, "the second token", reconcile.UnknownToken)
		})
	}
}

func TestTokenIDCoversTokenOnAnyLine(t *testing.T) {
	token := compactToken("kid", `{"jti":"x","sub":"a"}`) + ".c2ln"
	w := worldWith(unhashedLog, noEvent)
	idsIn := func(log string) []string {
		cfg := w.config()
		cfg.Seen.Paths, cfg.MaxTTL = []string{testutil.TempFile(t, "api.log", log)}, 10*time.Second
		return compare(t, cfg, t.TempDir()).openIDs()
	}

	first, later := idsIn("2026-11-27T12:00:50Z "+token+"\n"), idsIn("\n2026-11-27T12:00:51Z GET "+token+"\n")

	expect.Equal(t, "number of IDs", len(first), 1)
	expect.Equal(t, "IDs", later, first)
}

func TestSaltIDCoversNoSecondChange(t *testing.T) {
	w := saltWorld(hashedLog, noEvent, ring)
	first, second := w.eventStart, w.eventStart+2
	log := slices.Concat(w.logPart(otherSalt, 0, first), w.logPart("third salt", first, second), w.logPart(ourSalt, second, len(w.entries)))

	got := compare(t, accepting(w.configWithLogs(t, log), "salt:"+w.entries[first].requestID), t.TempDir())

	expect.Equal(t, "open IDs", got.openIDs(), []string{"salt:" + w.entries[second].requestID})
}

func TestLastingConditionCoversNoRequest(t *testing.T) {
	for id, event := range map[string]func(*world){
		"backup:" + ring:     oneRequest("read", "transit/backup/"+ring, nil),
		"restore:" + ring:    oneRequest("update", "transit/restore/"+ring, nil),
		"import:" + ring:     oneRequest("update", "transit/keys/"+ring+"/import_version", nil),
		"key_config:" + ring: oneRequest("read", "transit/export/signing-key/"+ring, nil),
		"log_raw":            oneRequest("delete", "sys/audit/other", nil),
	} {
		t.Run(id, func(t *testing.T) {
			w := worldWith(unhashedLog, event)

			got := compare(t, accepting(w.config(), id), t.TempDir())

			expect.Equal(t, "open IDs", got.openIDs(), []string{w.entries[w.eventStart].requestID})
		})
	}
}

func TestWhichFindingsCanBeAcceptedEarly(t *testing.T) {
	person := vaultlogtest.Identity{User: "ada", Policies: []string{"admins"}}
	sign := func(sender vaultlogtest.Identity, reference, head string) func(*world) {
		return func(w *world) {
			w.signOne(ring, item{input: w.newInput(), reference: reference, version: 1})
			w.lastEntry().sender, w.lastEntry().head = sender, head
		}
	}

	for name, c := range map[string]struct {
		event func(*world)
		want  bool
	}{
		"a person's signature":    {sign(person, "", ""), true},
		"with a reference":        {sign(person, "jti-1", ""), false},
		"with a head":             {sign(person, "", audit.FormatHead(audit.Hash{1})), false},
		"a role's signature":      {sign(billingHost, "", ""), false},
		"a changed role":          {oneRequest("delete", "auth/approle/role/signet-issuer", nil), true},
		"a restored Vault":        {oneRequest("update", "sys/storage/raft/snapshot", nil), true},
		"a restored key":          {oneRequest("update", "transit/restore/"+ring, nil), false},
		"a restore without a key": {oneRequest("update", "transit/restore", nil), false},
		"a restored copy":         {oneRequest("update", "transit/restore/copy", nil), false},
		"an imported copy":        {oneRequest("update", "transit/keys/copy/import", nil), false},
		"a lasting condition":     {func(w *world) { w.readState(hmacRing, `"exportable":true`) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			got := worldWith(unhashedLog, c.event).compare(t)
			if len(got.findings) != 1 {
				t.Fatalf("got %+v, want one finding", got.findings)
			}

			expect.Equal(t, "CanBeAcceptedEarly", got.findings[0].CanBeAcceptedEarly(), c.want)
		})
	}
}

// A terminal offers the ID as the way to accept the whole row.
func TestRowOfSeveralRequestsHasNoEarlyID(t *testing.T) {
	person := vaultlogtest.Identity{User: "ada", Policies: []string{"admins"}}
	for name, c := range map[string]struct {
		key      string
		requests int
		want     bool
	}{
		"one signature":              {ring, 1, true},
		"two signatures":             {ring, 2, false},
		"one signature with a copy":  {"copy", 1, true},
		"two signatures with a copy": {"copy", 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			got := worldWith(unhashedLog, func(w *world) {
				w.request("update", "transit/restore/copy")
				for range c.requests {
					w.signOne(c.key, item{input: w.newInput(), version: 1})
					w.lastEntry().sender = person
				}
			}).compare(t)

			rows := slices.DeleteFunc(reconcile.Timeline(got.findings), func(r reconcile.Row) bool { return r.Kind != reconcile.UndeclaredSignature })

			if len(rows) != 1 {
				t.Fatalf("got %+v, want one row", rows)
			}
			expect.Equal(t, "the row has an ID", rows[0].EarlyID != "", c.want)
		})
	}
}

func TestReach(t *testing.T) {
	request := vaultlogtest.ID(1)
	for _, c := range []struct {
		kind     reconcile.Kind
		id, want string // want is empty if the ID accepts only its finding
	}{
		{reconcile.RoleChanged, request, ""},
		{reconcile.Backup, request, ""},
		{reconcile.UnknownToken, "token:00", ""},
		{reconcile.NotEvaluated, "token:00", ""},
		{reconcile.BrokenChain, "", ""},
		{reconcile.NotEvaluated, "", ""},
		{reconcile.UndeclaredSignature, request, ""},
		{reconcile.BrokenAnchor, request, ""},
		{reconcile.OtherLogin, request, ""},
		{reconcile.NotEvaluated, request, ""},
		{reconcile.Import, request, "every signature"},
		{reconcile.Restore, request, "every signature"},
		{reconcile.AuditDeviceChanged, request, "did not log"},
		{reconcile.NotEvaluated, "salt:" + request, "did not log"},
		{reconcile.NotEvaluated, "anchors:" + request, ""},
		{reconcile.UnknownToken, "jti:x", ""},
		{reconcile.NotEvaluated, "jti:x", ""},
		{reconcile.Import, "import:" + ring, "every later run"},
		{reconcile.KeyConfig, "key_config:" + ring, "every later run"},
		{reconcile.AuditDeviceChanged, "log_raw", ""},
	} {
		t.Run(fmt.Sprint(c.kind, " ", c.id), func(t *testing.T) {
			got := reconcile.Reach(c.kind, c.id)

			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want a statement with %q", got, c.want)
			}
		})
	}
}
