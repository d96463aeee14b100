package sessionscmd

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
)

// newChain returns the records of a replica that started a day ago.
func newChain() *recordstest.Chain {
	c := &recordstest.Chain{Replica: "a"}
	c.Add(time.Now().Add(-24*time.Hour), audit.Record{Event: audit.EventStart})
	return c
}

// fromRecords repeats the last hour's revocations.
func (f *sessionsFixture) fromRecords(wantCode int, c *recordstest.Chain, args ...string) (stdout, stderr string) {
	f.t.Helper()
	file := testutil.TempFile(f.t, "records", c.Text())
	return f.sessions(wantCode, append([]string{"revoke", "--since", "1h", "--yes", "--from-records", file}, args...)...)
}

func TestFromRecordsRepeatsWhatWasRevoked(t *testing.T) {
	const (
		alice   = "user:alice"
		first   = "the first session" // replaced with its ID
		command = "sessions revoke"
	)
	for name, c := range map[string]struct {
		record audit.Record
		want   []int // indexes of the sessions that end
		denied bool  // whether the token j is revoked
		output string
	}{
		"logout":             {record: audit.Record{Event: audit.EventRevoked, SID: first, ClientID: "login"}, want: []int{0}, output: "session " + first},
		"identity provider":  {record: audit.Record{Event: audit.EventRevoked, SID: first, Subject: alice, FromIssuer: "okta"}, want: []int{0}},
		"reuse":              {record: audit.Record{Event: audit.EventRefresh, Kind: "reuse", SID: first}, want: []int{0}},
		"rollback":           {record: audit.Record{Event: audit.EventRefresh, Kind: "rolled_back", SID: first}, want: []int{0}},
		"user":               {record: audit.Record{Event: audit.EventRevoked, Subject: alice, ClientID: "login"}, want: []int{0, 1}},
		"user at one client": {record: audit.Record{Event: audit.EventRevoked, Subject: alice, Owner: "other"}, want: []int{1}},
		"command":            {record: audit.Record{Event: audit.EventCommand, Kind: command, Owner: "login"}, want: []int{0, 2}, output: "all sessions for client login"},
		"access token":       {record: audit.Record{Event: audit.EventRevoked, JTI: "j", SID: first, Subject: alice}, denied: true, output: "access token j"},
		"unconfirmed":        {record: audit.Record{Event: audit.EventRevoked, SID: first, Reason: "not confirmed\x1b"}, output: "records:2): not confirmed?"},
		"retry":              {record: audit.Record{Event: audit.EventRefresh, Kind: "grace", SID: first}},
		"issued token":       {record: audit.Record{Event: audit.EventToken, JTI: "j", SID: first}},
		"other command":      {record: audit.Record{Event: audit.EventCommand, Kind: "client secret", Owner: "login"}},
		"an earlier run":     {record: audit.Record{Event: audit.EventCommand, Kind: command}, output: "repeats 0 revocations"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			at := time.Now().Add(-time.Minute)
			f.redis.SetTime(at.Add(-time.Second))
			token, sid := f.login(alice, "login", "")
			atOther, _ := f.login(alice, "other", "")
			bob, _ := f.login("user:bob", "login", "")
			f.redis.SetTime(at.Add(time.Second))
			later, _ := f.login(alice, "login", "")
			f.redis.SetTime(time.Now())
			wantEnded := func(want []int, wantDenied bool) {
				t.Helper()
				for i, token := range []string{token, atOther, bob, later} {
					if active := f.isActive(token); active == slices.Contains(want, i) {
						t.Errorf("session %d: got active = %t", i, active)
					}
				}
				denied, err := f.store.Denied(t.Context(), refresh.AccessToken{ID: "j", Subject: "x", ClientID: "x"})
				if err != nil || denied != wantDenied {
					t.Errorf("got denied = %t, %v; want %t", denied, err, wantDenied)
				}
			}
			c.record.SID = strings.Replace(c.record.SID, first, sid, 1)
			chain := newChain()
			chain.Add(at, c.record)

			stdout, _ := f.fromRecords(clitest.ExitOK, chain, "--dry-run")
			clitest.WantContains(t, stdout, strings.Replace(c.output, first, sid, 1), "during the original revocation")
			f.fromRecords(clitest.ExitOK, chain, "--since", "30s")
			wantEnded(nil, false)
			for range 2 {
				f.fromRecords(clitest.ExitOK, chain)
				wantEnded(c.want, c.denied)
			}
		})
	}
}

func TestFromRecordsUsesLatestTimeAndWritesOneRecord(t *testing.T) {
	f := newSessionsFixture(t)
	auditFile := filepath.Join(t.TempDir(), "issuance.jsonl")
	testutil.WriteFile(t, f.config, string(testutil.ReadFile(t, f.config))+"audit: {stdout: false, replica: host-1, file: "+auditFile+"}\n")
	older, newer := newChain(), &recordstest.Chain{Replica: "b.commands"}
	newer.Add(time.Now(), audit.Record{Event: audit.EventStart})

	var tokens []string
	for i := range 20 {
		r := audit.Record{Event: audit.EventRevoked, Subject: fmt.Sprint("user:", i)}
		older.Add(time.Now().Add(-time.Minute), r)
		token, _ := f.login(r.Subject, "login", "")
		tokens = append(tokens, token)
		newer.Add(time.Now(), r)
	}

	dir := clitest.NewDir(t, map[string]string{"b": newer.Text(), "copy": newer.Text() + "text\n", "empty": ""})
	f.fromRecords(clitest.ExitOK, older, "--dry-run")
	stdout, stderr := f.fromRecords(clitest.ExitOK, older, filepath.Join(dir, "*"))
	clitest.WantContains(t, stdout, "b.commands", "Revocations repeated: 20.")
	if slices.ContainsFunc(tokens, f.isActive) || stderr != "" {
		t.Errorf("a session is still active, or stderr is not empty: %s", stderr)
	}

	got := clitest.ReadCommandRecords(t, auditFile+audit.CommandsSuffix, audit.EventCommand)
	if len(got) != 1 || got[0].SID+got[0].Subject+got[0].Owner+got[0].Reason != "" {
		t.Errorf("got %+v, want one record without sid, sub, owner or reason", got)
	}
}

// Redis dates a revocation by its own clock, which may be behind the replica's.
func TestFromRecordsKeepsTimeThatRedisHas(t *testing.T) {
	const skew = 5 * time.Second // the default
	revocation := audit.Record{Event: audit.EventRevoked, Subject: "user:alice"}

	for name, c := range map[string]struct {
		stored  time.Duration // how long before the record Redis stored a revocation
		other   audit.Record
		otherAt time.Duration // how long before the record other was written
		ended   bool          // whether a login that follows the stored time ends
	}{
		"nothing lost":             {stored: time.Second},
		"at the limit":             {stored: skew},
		"beyond the limit":         {stored: skew + time.Millisecond, ended: true},
		"second of two lost":       {2 * time.Second, revocation, time.Second, true},
		"first is before --since":  {skew, revocation, 2 * skew, true},
		"first is unconfirmed":     {2 * time.Second, audit.Record{Event: audit.EventRevoked, Subject: "user:alice", Reason: "not confirmed"}, time.Second, true},
		"first is long before":     {time.Second, revocation, 2*skew + time.Millisecond, false},
		"first is of another user": {time.Second, audit.Record{Event: audit.EventRevoked, Subject: "user:bob"}, time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			at := time.Now().Add(-time.Minute).Truncate(time.Second)
			f.redis.SetTime(at.Add(-c.stored))
			if _, _, err := f.store.RevokeAll(t.Context(), refresh.Owner{Subject: "user:alice"}); err != nil {
				t.Fatal(err)
			}
			token, _ := f.login("user:alice", "login", "")
			f.redis.SetTime(time.Now())
			chain := newChain()
			if c.otherAt > 0 {
				chain.Add(at.Add(-c.otherAt), c.other)
			}
			chain.Add(at, revocation)

			f.fromRecords(clitest.ExitOK, chain, "--since", at.Add(-2*time.Second).Format(time.RFC3339))
			if active := f.isActive(token); active == c.ended {
				t.Errorf("got active = %t", active)
			}
		})
	}
}

func TestFromRecordsSkipsOtherDeployments(t *testing.T) {
	for name, c := range map[string]struct {
		replica string
		keys    []string // of its derivations
		foreign bool
	}{
		"another MAC key":         {"b", []string{"shop-refresh"}, true},
		"and a ring of ours":      {"b", []string{"shop-refresh", "es"}, true},
		"no derivations":          {"b", nil, false},
		"only a configured ring":  {"b", []string{"es"}, false},
		"a removed ring":          {"b", []string{"removed", "signet-refresh", "removed"}, false},
		"commands of an old ring": {"b" + audit.CommandsSuffix, []string{"removed"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			alice, _ := f.login("user:alice", "login", "")
			bob, _ := f.login("user:bob", "login", "")
			ours, other := newChain(), &recordstest.Chain{Replica: c.replica}
			ours.Add(time.Now(), audit.Record{Event: audit.EventRevoked, Subject: "user:alice"})
			started := time.Now().Add(-2 * time.Hour) // before --since
			other.Add(started, audit.Record{Event: audit.EventStart})
			for _, key := range c.keys {
				other.Add(started, audit.Record{Event: audit.EventDerived, Ring: key, KeyVersion: 1})
			}
			for _, user := range []string{"user:alice", "user:bob"} {
				other.Add(time.Now(), audit.Record{Event: audit.EventRevoked, Subject: user})
			}
			code, want := clitest.ExitOK, []string(nil)
			if c.foreign {
				code, want = clitest.ExitFailed, []string{`replica "b" belongs to another deployment`, `"shop-refresh"`, "check --config"}
			}
			file := testutil.TempFile(t, "other", other.Text())
			f.fromRecords(code, ours, file, "--dry-run")

			_, stderr := f.fromRecords(code, ours, file)
			clitest.WantContains(t, stderr, want...)
			expect.Equal(t, "alice is active", f.isActive(alice), false)
			expect.Equal(t, "bob is active", f.isActive(bob), c.foreign)
			if strings.Contains(stderr, "log out all users") {
				t.Errorf("got the advice to log out all users:\n%s", stderr)
			}
		})
	}
}

// Incomplete records fail the command, but the revocations that they show are still repeated.
func TestFromRecordsWithIncompleteRecords(t *testing.T) {
	recent, old := time.Now().Add(-time.Minute), time.Now().Add(-2*time.Hour)
	justBefore := time.Now().Add(-time.Hour - time.Second) // within twice clock_skew of --since
	lose := func(c *recordstest.Chain, at time.Time) { c.Add(at, audit.Record{Event: audit.EventLost, Count: 1}) }

	remove := func(from, to int) func(*recordstest.Chain, time.Time) {
		return func(c *recordstest.Chain, at time.Time) {
			for range 2 {
				c.Add(at, audit.Record{Event: audit.EventJWKS})
			}
			c.Lines = slices.Delete(c.Lines, from, to)
		}
	}

	insert := func(line string) func(*recordstest.Chain, time.Time) {
		return func(c *recordstest.Chain, _ time.Time) { c.Lines = append(c.Lines, line) }
	}
	revokeBob := func(c *recordstest.Chain, at time.Time) {
		c.Add(at, audit.Record{Event: audit.EventRevoked, Subject: "user:bob"})
	}

	for name, c := range map[string]struct {
		damage  func(*recordstest.Chain, time.Time)
		at      time.Time
		warning string
	}{
		"lost":                 {lose, recent, "lost records"},
		"lost earlier":         {lose, old, ""},
		"broken chain":         {remove(1, 2), recent, "1 record is missing"},
		"chain broken earlier": {remove(1, 2), old, ""},
		"rotated":              {remove(0, 2), recent, "provide records that begin before"},
		"rotated just before":  {remove(0, 2), justBefore, "provide records that begin before"},
		"rotated earlier":      {remove(0, 2), old, ""},
		"torn":                 {insert(`{"v":1,"seq":2,"ti`), recent, "1 record is incomplete"},
		"newer format":         {insert(`{"v":2,"seq":2,"event":"revoked"}`), recent, "unsupported record version"},
		"future":               {revokeBob, time.Now().Add(30 * time.Minute), "in the future"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			alice, sid := f.login("user:alice", "login", "")
			bob, _ := f.login("user:bob", "login", "")
			chain := newChain()
			c.damage(chain, c.at)
			chain.Add(time.Now(), audit.Record{Event: audit.EventRevoked, SID: sid})
			code := clitest.ExitOK
			if c.warning != "" {
				code = clitest.ExitFailed
			}
			f.fromRecords(code, chain, "--dry-run")

			_, stderr := f.fromRecords(code, chain)
			clitest.WantContains(t, stderr, c.warning, "no records of commands")
			if f.isActive(alice) || !f.isActive(bob) {
				t.Error("want only alice's session revoked")
			}
		})
	}
}

func TestFromRecordsFailures(t *testing.T) {
	f := newSessionsFixture(t)
	chain := newChain()
	chain.Add(time.Now(), audit.Record{Event: audit.EventRevoked, Subject: "user:alice"})
	_, stderr := f.fromRecords(clitest.ExitFailed, chain, filepath.Join(t.TempDir(), "missing"))
	clitest.WantContains(t, stderr, "no such file", "no changes were made")
	_, stderr = f.fromRecords(clitest.ExitFailed, &recordstest.Chain{})
	clitest.WantContains(t, stderr, "the input contains no issuance records")
	_, stderr = f.fromRecords(clitest.ExitFailed, chain, f.config)
	clitest.WantContains(t, stderr, "signet.yaml contains no issuance records", "log out all users")
	rotated := newChain()
	rotated.Add(time.Now().Add(-2*time.Hour), audit.Record{Event: audit.EventJWKS})
	_, stderr = f.fromRecords(clitest.ExitOK, rotated)
	clitest.WantContains(t, stderr, "no replica has records after --since")
	f.redis.SetError("ERR broken")
	_, stderr = f.fromRecords(clitest.ExitFailed, chain)
	clitest.WantContains(t, stderr, f.redis.Addr(), "safe to run the command again")
}

func TestFromRecordsUsageErrors(t *testing.T) {
	f := newSessionsFixture(t)
	for line, want := range map[string]string{
		"--from-records f":                          "requires --since",
		"--from-records= --since 1h":                "is empty",
		"--from-records f --since 1h":               "use --yes",
		"--from-records f --since 1h --sid x":       "cannot be combined",
		"--from-records f --since 1h --client x":    "cannot be combined",
		"--from-records f --since 1h --config x":    "one --config",
		"--from-records f --since 2999-01-01 --yes": "in the future",
		"--from-records f --since soon --yes":       "use a time such as",
		"--from-records none* --since 1h --yes":     "no matching files",
		"--client x --since 1h --yes":               "requires --from-records",
	} {
		_, stderr := f.sessions(clitest.ExitUsage, strings.Fields("revoke "+line)...)
		clitest.WantContains(t, stderr, want)
	}
}
