package reconcile_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/vaultkeys/vaultspec"
)

// The logs span three days, and the audit period is the second day. One attack occurs
// before the period, so it produces only a note. A second attack is logged with the wrong
// timestamp, and each case places it at a different position in the file. That attack is a
// finding if its position shows that it belongs to the audit period.
func TestMisdatedLine(t *testing.T) {
	const day = 24 * time.Hour
	keepOrder := func([]string) {}
	shuffle := func(rows []string) {
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	}
	oldestFileLast := func(rows []string) { // as produced by `cat audit.log*`
		oldestFileLen := len(rows) / 4
		copy(rows, slices.Concat(rows[oldestFileLen:], rows[:oldestFileLen]))
	}
	undeclared := kinds{reconcile.UndeclaredSignature}

	for name, c := range map[string]struct {
		// The second attack comes after this many of the 40 legitimate requests. The first
		// 20 requests are on the audited day, and the rest are on the next day.
		after   int
		shift   time.Duration
		reorder func(rows []string)
		want    kinds
	}{
		"dated a day early, placed in the period":         {after: 10, shift: -day, reorder: keepOrder, want: undeclared},
		"dated a week late, placed in the period":         {after: 10, shift: 7 * day, reorder: keepOrder, want: undeclared},
		"dated a day early, placed just after the period": {after: 20, shift: -day, reorder: keepOrder, want: undeclared},
		"dated two days early, placed in the next day":    {after: 30, shift: -2 * day, reorder: keepOrder},
		"log sorted newest first":                         {after: 10, shift: -day, reorder: slices.Reverse[[]string]},
		"rotated files, oldest last":                      {after: 30, shift: -2 * day, reorder: oldestFileLast},
		"shuffled log":                                    {after: 10, shift: -day, reorder: shuffle},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			w := worldWith(form, func(w *world) { w.signUndeclared(ring).sender = admin })
			w.advance(day)
			since := w.now

			var until time.Time
			for i := 1; i <= 40; i++ {
				w.issueTokens("r1", ring, 1)
				if i == c.after {
					e := w.signUndeclared(ring)
					e.sender = admin
					e.time = e.time.Add(c.shift)
					w.request("read", "sys/storage/raft/snapshot").time = e.time
				}

				if i == 20 {
					until = w.now
					w.advance(day)
				}
			}

			rows := strings.SplitAfter(string(w.log()), "\n")
			c.reorder(rows)
			cfg := w.config()
			cfg.Log.Stdin = strings.NewReader(strings.Join(rows, ""))
			cfg.Since, cfg.Until = since, until

			got := compare(t, cfg, t.TempDir())
			got.ignoringGaps().wantKinds(t, name, c.want...)
			if hasNote := strings.Contains(got.notes, "saved a snapshot"); hasNote != (c.want != nil) {
				t.Errorf("%s: the snapshot must be noted if and only if the attack is a finding:\n%s", name, got.notes)
			}
			got.wantNote(t, name, " undeclared_signature by root from "+insiderAddress)
		})
	}
}

// The input includes the audit log of a test Vault that has the same mount and key names as
// Signet's Vault. That log's entries must not be attributed to Signet's Vault.
func TestOtherVault(t *testing.T) {
	otherVault := newWorld(unhashedLog)
	otherVault.advance(40 * time.Second)
	otherVault.signUndeclaredBatch(ring, 2)
	otherVault.request("read", "transit/keys/"+ring).response = []byte(`{"latest_version":9,"min_decryption_version":1,"exportable":true}`)
	transitRequests := len(otherVault.entries)
	otherVault.sendAs("sys/policies/acl/signet-issuer", admin)
	otherLog := func(to int) string {
		return strings.NewReplacer("transit_0353c636", "transit_12345678", "-4000-", "-5000-").Replace(string(otherVault.logPart(otherSalt, 0, to)))
	}
	for name, c := range map[string]struct {
		event    func(w *world)
		sameFile bool
		want     kinds
	}{
		"in a separate file": {event: noEvent},
		"in the same file":   {event: noEvent, sameFile: true},
		"in the same file, after a remount": {
			event: oneRequest("update", "sys/remount", nil), sameFile: true,
			want: kinds{reconcile.MountChanged, reconcile.UndeclaredSignature, reconcile.UndeclaredSignature, reconcile.KeyConfig, reconcile.Restore},
		},
	} {
		w := worldWith(unhashedLog, c.event)
		cfg := w.config()
		cfg.Log.Paths = []string{testutil.TempFile(t, "ours.log", string(w.log())), testutil.TempFile(t, "test.log", otherLog(len(otherVault.entries)))}
		if c.sameFile {
			cfg.Log.Paths = []string{testutil.TempFile(t, "both.log", string(w.log())+otherLog(transitRequests))}
		}
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, name, c.want...)
		if c.want == nil {
			got.wantNote(t, name, "belong to another Vault")
		}
	}

	w := worldWith(unhashedLog, noEvent)
	pipeConfig := w.config()
	pipeConfig.Log.Stdin = strings.NewReader(string(w.log()) + otherLog(transitRequests))
	result, err := reconcile.Run(t.Context(), pipeConfig)
	if err != nil || !strings.Contains(strings.Join(result.Summary.Notes, "\n"), "a pipe cannot be read twice") {
		t.Errorf("from a pipe: got %+v, %v; want a note about the pipe", result, err)
	}
}

// The audit log contains none of Signet's signatures for two minutes, although a replica
// keeps writing intent records.
func TestSilence(t *testing.T) {
	for name, c := range map[string]struct {
		tokensIssued, otherTraffic bool
		want                       kinds
	}{
		"another Vault node was active": {tokensIssued: true, want: kinds{reconcile.NotEvaluated}},
		"Vault was down":                {},
		"other requests were logged":    {tokensIssued: true, otherTraffic: true, want: slices.Repeat(kinds{reconcile.UnsignedRecord}, 12)},
	} {
		w := worldWith(unhashedLog, func(w *world) {
			for range 12 {
				w.advance(10 * time.Second)
				outcome := audit.OutcomeUnknown
				if c.tokensIssued {
					outcome = audit.OutcomeIssued
				}
				w.recordOutcome(w.recordIntents("r1", w.newToken(ring)), outcome)
				if c.otherTraffic {
					w.request("read", "sys/leader")
				}
			}
		})

		got := w.compare(t)
		got.wantKinds(t, name, c.want...)
		if want := "from 2026-11-27 12:00:30 to 2026-11-27 12:03:00"; len(c.want) == 1 && !strings.Contains(got.findings[0].Message, want) {
			t.Errorf("%s: want a message containing %q, got %s", name, want, got.findings[0].Message)
		}
	}
}

// A log shipper has dropped all responses, so the audit log no longer shows that Vault
// rejected two suspicious requests. Neither request can be evaluated, and the lost responses
// to Signet's own requests are reported too.
func TestLogWithoutResponses(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.signUndeclared(ring).err = "permission denied"
		w.request("read", "transit/export/signing-key/"+ring).err = "permission denied"
	})
	isResponse := func(line string) bool { return strings.Contains(line, `"type":"response"`) }
	cfg := w.config()
	cfg.Log.Stdin = strings.NewReader(strings.Join(slices.DeleteFunc(strings.SplitAfter(string(w.log()), "\n"), isResponse), ""))
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "only requests", reconcile.NotEvaluated, reconcile.NotEvaluated, reconcile.NotEvaluated)
	got.wantNote(t, "only requests", "contains only requests")
}

// Signet migrates from AppRole to Kubernetes auth. A write to the new role is legitimate
// until the role is first used to sign. Any later write is a finding.
func TestAuthMethodMigration(t *testing.T) {
	setup := vaultspec.Spec{Issuer: vaultspec.Login{Method: vaultspec.Kubernetes}}
	role := vaultspec.Roles(vaultspec.Spec{Issuer: vaultspec.Login{Method: vaultspec.Kubernetes, Bound: "signet/signet", Audience: "vault"}})[0]
	w := worldWith(hashedLog, func(w *world) { w.requestWith("update", role.Path, role.Body).sender = admin })
	issueAsWorkload := func() {
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b).sender.DisplayName = "kubernetes-signet-signet"
		w.recordOutcome(b, audit.OutcomeIssued)
	}
	compareNow := func() *comparison {
		cfg := w.config()
		cfg.Roles, cfg.OtherRoles = vaultspec.Roles(setup), vaultspec.OtherRoles(setup)
		cfg.OwnRoles = []reconcile.OwnRole{{Name: "signet-issuer", Method: "kubernetes"}}
		return compare(t, cfg, t.TempDir())
	}
	issueAsWorkload()
	w.request("delete", "auth/approle/role/signet-issuer").sender = admin
	got := compareNow()
	got.wantKinds(t, "migration")
	got.wantNote(t, "migration", "root set up Signet's new role (auth/kubernetes/role/signet-issuer)")
	got.wantNote(t, "migration", "Signet authenticated only with auth/approle")

	w.requestWith("update", role.Path, role.Body).sender = admin
	w.logIn("auth/jwt/login", vaultlogtest.Identity{DisplayName: "jwt-me", Address: insiderAddress})
	compareNow().wantKinds(t, "role changed after first use, and a login with a third auth method", reconcile.RoleChanged, reconcile.OtherLogin)
}

// issueWithOwnSecretID simulates a replica that authenticates with a per-host SecretID and
// issues one token.
func (w *world) issueWithOwnSecretID(replica string) {
	b := w.recordIntents(replica, w.newToken(ring))
	w.sign(b).sender = vaultlogtest.Identity{Accessor: replica, SecretID: replica, Host: replica}
	w.recordOutcome(b, audit.OutcomeIssued)
}

// An attacker signs with the SecretID of a decommissioned replica. The result is
// inconclusive at first, because the replica may have restarted and its new records may not
// have arrived yet. After an hour, the signature is reported.
func TestRetiredReplica(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	w.start("r2")
	w.issueWithOwnSecretID("r1")
	w.issueWithOwnSecretID("r2")
	w.write("r2", audit.Record{Event: audit.EventStop})
	w.advance(time.Minute)
	w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: "stolen", SecretID: "r2", Host: "r2", Address: insiderAddress}
	w.issueWithOwnSecretID("r1")
	w.compare(t).wantKinds(t, "immediately", reconcile.NotEvaluated)
	w.advance(61 * time.Minute)
	w.issueWithOwnSecretID("r1")
	w.compare(t).wantKinds(t, "later", reconcile.UndeclaredSignature)
}

// A finding names a host only if the signature was requested with that host's SecretID. It
// does not name the host if an insider merely labeled their own SecretID with the host's
// name.
func TestSpoofedHost(t *testing.T) {
	for secretID, want := range map[string]string{"r1": "r1", "insider": ""} {
		w := newWorld(unhashedLog)
		w.start("r1")
		w.issueWithOwnSecretID("r1")
		w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: "stolen", SecretID: secretID, Host: "r1", Address: insiderAddress}
		w.issueWithOwnSecretID("r1")
		got := w.compare(t)
		got.wantKinds(t, secretID, reconcile.UndeclaredSignature)
		if f := got.findings[0]; f.Principal.Host != want || (f.Command == "") != (want == "") {
			t.Errorf("SecretID %q: finding has the wrong host or command: %+v", secretID, f)
		}

		laterConfig := w.config()
		laterConfig.Since = got.findings[0].Time.Add(time.Second)
		identity := got.findings[0].Principal.Name()
		compare(t, laterConfig, t.TempDir()).wantNote(t, secretID, "undeclared_signature by "+identity+" from")
	}
}

// Re-enabling the audit device changes its salt, so Vault can no longer reproduce the older
// hashes. A single unexplained signature is then inconclusive, because it could be the
// probe from `signet vault check`. Two signatures that one identity requested for different
// inputs cannot both be probes, so they are still reported.
func TestOlderSalt(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: "check"}
		w.signUndeclared(ring).sender = attacker
		w.signUndeclared(ring).sender = attacker
	})
	cfg := w.config()
	cfg.Log.Stdin = strings.NewReader(string(w.logPart(otherSalt, 0, len(w.entries))))
	compare(t, cfg, t.TempDir()).wantKinds(t, "another salt", reconcile.NotEvaluated, reconcile.UndeclaredSignature, reconcile.UndeclaredSignature)
}

// With two audit devices, either one may log a request first. That must not hide that one
// identity signed two different inputs.
func TestOlderSaltInTwoLogs(t *testing.T) {
	var second int
	w := worldWith(hashedLog, func(w *world) {
		w.signUndeclared(ring).sender = attacker
		second = len(w.entries)
		w.signUndeclared(ring).sender = attacker
	})
	one := w.logPart(otherSalt, 0, len(w.entries))
	w.entries[second-1].time = w.entries[second-1].time.Add(100 * time.Microsecond)
	w.entries[second].time = w.entries[second].time.Add(-100 * time.Microsecond)
	other := w.logPart(otherSalt, 0, len(w.entries))
	compare(t, w.configWithLogs(t, one, other), t.TempDir()).wantKinds(t, "two logs", reconcile.UndeclaredSignature, reconcile.UndeclaredSignature)
}

var (
	implausibleTimes = []string{
		"9999-06-01T00:00:00Z", "9999-12-31T23:59:59-12:00", "2300-01-01T00:00:00Z", "2100-01-01T00:00:00Z", "1970-01-01T00:00:00Z",
		"0001-01-01T00:00:00Z", "0000-01-01T00:00:00+12:00", "10000-01-01T00:00:00Z", "",
	}
	timeMember = regexp.MustCompile(`"time":"[^"]*"`)
)

// redate replaces the timestamp in every log line that contains marker.
func redate(log, marker, timestamp string) string {
	lines := strings.SplitAfter(log, "\n")
	for i, line := range lines {
		if strings.Contains(line, marker) {
			lines[i] = timeMember.ReplaceAllString(line, fmt.Sprintf(`"time":%q`, timestamp))
		}
	}
	return strings.Join(lines, "")
}

func TestImplausibleTimestampDoesNotHideSignature(t *testing.T) {
	var undeclaredIDs []string
	w := worldWith(unhashedLog, func(w *world) {
		for range 3 {
			e := w.signUndeclared(ring)
			e.sender = admin
			undeclaredIDs = append(undeclaredIDs, e.requestID)
		}
	})

	// A log is sorted only if its first megabyte is out of order. The padding fills that
	// megabyte, so that the test also covers logs that are read without sorting.
	padding := strings.Repeat(strings.Repeat("#", 1023)+"\n", 1025)
	cfg, log, records := w.config(), string(w.log()), w.records()

	for _, at := range implausibleTimes {
		for name, logs := range map[string][2]string{
			"undeclared request": {redate(log, undeclaredIDs[0], at), records},
			"recorded request":   {redate(log, w.entries[0].requestID, at), records},
			"record":             {log, redate(records, `"jti-2"`, at)},
		} {
			for _, prefix := range []string{"", padding} {
				cfg.Log.Stdin, cfg.Records.Stdin = strings.NewReader(prefix+logs[0]), strings.NewReader(prefix+logs[1])
				got := compare(t, cfg, t.TempDir())
				for _, id := range undeclaredIDs {
					if !slices.ContainsFunc(got.findings, func(f reconcile.Finding) bool { return f.RequestID == id && f.Kind == reconcile.UndeclaredSignature }) {
						t.Errorf("%s dated %q: got %+v, want an undeclared signature in request %s", name, at, got.findings, id)
					}
				}
				if _, err := json.Marshal(reconcile.Result{Findings: got.findings, Summary: got.summary}); err != nil {
					t.Errorf("%s dated %q: %v", name, at, err)
				}
			}
		}
	}
}

// A request near the end of the log may lack a response because it is still in flight. A
// request that is dated in the far future must not be treated as in flight.
func TestImplausibleTimestampWithoutResponse(t *testing.T) {
	var id string
	w := worldWith(unhashedLog, func(w *world) {
		e := w.request("read", "transit/export/signing-key/"+ring)
		e.responded, e.sender, id = false, admin, e.requestID
	})
	cfg := w.config()
	cfg.Log.Stdin = strings.NewReader(redate(string(w.log()), id, implausibleTimes[0]))
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "export", reconcile.Export)
	if year := got.summary.LogTo.Year(); year != 2026 {
		t.Errorf("got a log that ends in the year %d, want 2026", year)
	}
}
