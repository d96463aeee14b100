package ledger_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestFindingIsIdentifiedByItsFacts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(f *reconcile.Finding)
		want   string
	}{
		"another text":     {func(f *reconcile.Finding) { f.Description = "reworded" }, "accepted"},
		"another location": {func(f *reconcile.Finding) { f.Log = "vault.gz:7" }, "accepted"},
		"other facts":      {func(f *reconcile.Finding) { f.Facts = "other" }, "open"},
		"another count":    {func(f *reconcile.Finding) { f.Count++ }, "open"},
		"another replica":  {func(f *reconcile.Finding) { f.Replica = "r2" }, "open"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, f := newSite(t), gap(0, "late")
			s.run(f)
			s.acceptFirstDay()

			c.change(&f)
			s.run(f)

			expect.Equal(t, "state", states(s.load()), c.want)
		})
	}
}

// storeFirstDay writes an open day with the given findings, as 0.21.0 did.
func storeFirstDay(t *testing.T, s *site, findings string) {
	t.Helper()
	text := `{"v":1,"from":"2025-12-30T00:00:00Z","state":"open","verdict":"findings","id":"day:2025-12-30:AAAAAAAA","findings":[` + findings + `]}`
	if err := os.WriteFile(s.firstPath(), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestReleasedDigestsKeepDayID(t *testing.T) {
	t.Parallel()
	at := day(0).Add(time.Hour)
	damaged := reconcile.Finding{Kind: reconcile.DamagedLog, Time: at, Log: "vault:7", Replica: "r1", Count: 2, Facts: "line", Description: "a torn line"}
	other := damaged
	other.Facts, other.Description = "file", "a corrupt file"
	revoked := reconcile.Finding{Kind: reconcile.EndedSession, Time: at, Record: "records:1", Replica: "r1", Seq: 9, JTI: "j", Count: 3, Sessions: 2}
	late := reconcile.Finding{Kind: reconcile.NotEvaluated, Time: at, Facts: "late", Description: "a log starts at 2025-12-30 01:00:00 UTC"}
	const (
		first  = `{"kind":"damaged_log","digest":"d567ec2ec9986837f61dddaa6ee9b555"}`
		second = `{"kind":"damaged_log","digest":"9bc4330e5d2672d43f39ee4dca8a48ee"}`
	)

	for name, c := range map[string]struct {
		stored string
		found  []reconcile.Finding
		want   string
	}{
		"by description":   {first, []reconcile.Finding{damaged}, "accepted"},
		"two alike":        {first + "," + second, []reconcile.Finding{damaged, damaged}, "accepted"},
		"one more":         {first, []reconcile.Finding{damaged, damaged}, "open"},
		"another finding":  {first, []reconcile.Finding{other}, "open"},
		"time has no zone": {`{"kind":"not_judged","digest":"dfec5da7a34c4e35dea076b9f25b3726"}`, []reconcile.Finding{late}, "accepted"},
		"by record":        {`{"kind":"` + string(revoked.Kind) + `","digest":"74b06524cdf6c088cdfe7d700fcb5c4a"}`, []reconcile.Finding{revoked}, "accepted"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			storeFirstDay(t, s, c.stored)
			s.acceptFirstDay()

			s.run(c.found...)

			expect.Equal(t, "state", states(s.load()), c.want)
			expect.Equal(t, "earlier findings", len(s.load()[0].Earlier), 0)
		})
	}
}

func TestStoredSigner(t *testing.T) {
	t.Parallel()
	const (
		signature = `"kind":"undeclared_signature","description":"signed by Vault without an issuance record`
		suffix    = "; the signer is none of Signet's identities"
	)
	for name, c := range map[string]struct {
		members               string
		foreign, mayLackLines bool
	}{
		"own":                  {signature + `"`, false, true},
		"unlisted":             {signature + `","signer":"unlisted"`, true, true},
		"other":                {signature + `","signer":"other"`, true, false},
		"0.21.0, unlisted":     {signature + suffix + `, unless auditor.roles lacks a replica's role"`, true, true},
		"0.21.0, other":        {signature + suffix + `"`, true, false},
		"0.21.0, another kind": {`"kind":"bad_record","description":"from a log` + suffix + `"`, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			storeFirstDay(t, s, "{"+c.members+"}")

			d := s.load()[0]

			expect.Equal(t, "foreign signer", d.HasForeignSigner(), c.foreign)
			expect.Equal(t, "may lack lines", d.MayLackLines(), c.mayLackLines)
		})
	}
}

func TestSignerIsStoredAsAField(t *testing.T) {
	t.Parallel()
	s := newSite(t)

	s.run(forged(0, "a"))

	expect.Equal(t, "has the field", strings.Contains(string(testutil.ReadFile(t, s.firstPath())), `"signer":"unlisted"`), true)
}

// Earlier releases stored no signer, and the IDs of their days must survive an upgrade.
func TestStoredSignerKeepsDayID(t *testing.T) {
	t.Parallel()
	named, unnamed, lost := forged(0, "a"), forged(0, ""), forged(0, "b")
	lost.Foreign, lost.Missing = false, "records of r1"
	named.Foreign, unnamed.Foreign = false, false
	s := newSite(t)
	s.run(named, unnamed, lost)
	s.acceptFirstDay()

	named.Foreign, unnamed.Foreign = true, true
	s.run(named, unnamed, lost)

	expect.Equal(t, "state", states(s.load()), "accepted")
}
