package setupcheck_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/reconcile"
	"signet/auditor/setupcheck"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
)

const probeInput = "cHJvYmU="

var anyHead = audit.FormatHead(audit.Hash{1})

// A site has a replica app1, which signed 40 seconds ago with the ring "es".
type site struct {
	setupcheck.Check

	t        *testing.T
	vaultLog bytes.Buffer
	log      *vaultlogtest.Log
	requests uint64
	chains   map[string]*recordstest.Chain
	lostMark bool
	head     string // of the next request
}

func newSite(t *testing.T) *site {
	s := &site{t: t, chains: map[string]*recordstest.Chain{}, head: anyHead}
	s.Check = setupcheck.Check{
		VaultLog: "%Y%m%d.vault*",
		Records:  "%Y%m%d.signet*",
		Keys:     []reconcile.Key{{Name: "es", FixedInputs: []string{probeInput}}},
		Start:    time.Now(),
	}
	s.log = vaultlogtest.New(&s.vaultLog, vaultlogtest.Config{})
	s.issue("app1", "es", 40*time.Second)
	return s
}

// All implements [vaultlog.Hasher].
func (s *site) All(_ context.Context, values []string) (hashes []string, _ error) {
	for _, value := range values {
		hashes = append(hashes, s.log.Hash(value))
	}
	if s.lostMark {
		return hashes, nil
	}
	data := fmt.Appendf(nil, `{"input":%q}`, hashes[0])
	err := s.log.Request(vaultlogtest.Request{Time: s.Start, Path: "sys/audit-hash/file", Data: data})
	s.store(0, "vault", &s.vaultLog)
	return hashes, err
}

// store moves text to a file of the day that it belongs to.
func (s *site) store(age time.Duration, name string, text *bytes.Buffer) {
	path := s.Start.Add(-age).UTC().Format("20060102.") + name
	old, _ := os.ReadFile(path) // may not exist yet
	testutil.WriteFile(s.t, path, string(old)+text.String())
	text.Reset()
}

func (s *site) sign(host, key string, age time.Duration, items ...vaultlogtest.Item) (requestID string) {
	s.requests++
	requestID = vaultlogtest.ID(1000 + s.requests)
	sender := vaultlogtest.Identity{Accessor: host, Host: host}
	err := s.log.Write(vaultlogtest.Batch{ID: requestID, Time: s.Start.Add(-age), Key: key, Version: 1, Items: items, Requester: sender, CorrelationID: s.head})
	if err != nil {
		s.t.Fatal(err)
	}
	s.store(age, "vault", &s.vaultLog)
	return requestID
}

var canary = vaultlogtest.Item{Input: "Y2FuYXJ5"}

func (s *site) issue(host, ring string, age time.Duration) {
	id := s.sign(host, ring, age, canary)
	s.record(host, age, audit.Record{Event: audit.EventCanary, Batch: s.requests, Ring: ring})
	s.record(host, age, audit.Record{Event: audit.EventBatch, Batch: s.requests, RequestID: id})
}

func (s *site) record(host string, age time.Duration, r audit.Record) {
	if s.chains[host] == nil {
		s.chains[host] = &recordstest.Chain{Replica: host}
	}
	chain := s.chains[host]
	chain.Add(s.Start.Add(-age), r)
	s.store(age, "signet."+host, bytes.NewBufferString(chain.Text()))
	chain.Lines = nil
}

// run returns the first error, or else the replicas.
func (s *site) run() string {
	if err := s.Mark(s.t.Context(), s); err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.FindMark(s.t.Context()); err != nil {
		return err.Error()
	}
	names, err := s.FindRecords(s.t.Context())
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint("ok ", names)
}

func TestCheck(t *testing.T) {
	const now, earlier = time.Second, 2 * time.Minute
	const xz = "\xfd7zXZ\x00"

	for name, c := range map[string]struct {
		change func(*site)
		want   string
	}{
		"idle replica":            {func(*site) {}, "ok [app1]"},
		"newest record is late":   {func(s *site) { s.sign("app1", "es", now, canary) }, "ok [app1]"},
		"vault check":             {func(s *site) { s.sign("admin", "es", now, vaultlogtest.Item{Input: probeInput}) }, "ok [app1]"},
		"failed signature":        {func(s *site) { s.sign("admin", "es", now, vaultlogtest.Item{Input: "eA==", Error: "no"}) }, "ok [app1]"},
		"another team's key":      {func(s *site) { s.sign("other", "theirs", now, canary) }, "ok [app1]"},
		"host that is gone":       {func(s *site) { s.sign("app2", "es", earlier, canary) }, "ok [app1]"},
		"ring that is gone":       {func(s *site) { s.issue("app2", "old", earlier); s.issue("app2", "es", now) }, "ok [app1 app2]"},
		"another deployment":      {func(s *site) { s.issue("other", "theirs", now) }, "ok [app1 other]"},
		"host without a shipper":  {func(s *site) { s.sign("app2", "es", now, canary) }, "(SecretID for app2) from 127.0.0.1, but no records"},
		"new ring":                {func(s *site) { s.issue("app1", "rs", now) }, "the records use rs, which"},
		"no known ring":           {func(s *site) { s.Keys[0].Name = "typo" }, "the records use es, which"},
		"stalled Vault log":       {func(s *site) { s.lostMark = true }, "lack the hash"},
		"mistyped Vault pattern":  {func(s *site) { s.VaultLog = "%Y%m%d.typo" }, "check auditor.vault_log"},
		"mistyped records":        {func(s *site) { s.Records = "%Y%m%d.typo" }, "check auditor.records"},
		"Vault's log as records":  {func(s *site) { s.Records = s.VaultLog }, "no record of a signature"},
		"only old records":        {func(s *site) { s.issue("app2", "es", earlier); s.Records += "app2" }, "no record of a signature"},
		"unlisted replica":        {func(s *site) { s.Replicas = []string{"app1"}; s.issue("app2", "es", now) }, "from app2, which auditor.replicas does not"},
		"listed name is mistyped": {func(s *site) { s.Replicas = []string{"app1", "ap2"} }, "auditor.replicas lists ap2,"},
		"replica that is gone":    {func(s *site) { s.Replicas = []string{"app1"}; s.issue("app2", "es", earlier) }, "ok [app1]"},
		"unreadable Vault log":    {func(s *site) { s.store(0, "vault.xz", bytes.NewBufferString(xz)); s.lostMark = true }, "xz files"},
		"unreadable records":      {func(s *site) { s.store(0, "signet.xz", bytes.NewBufferString(xz)) }, "xz files"},
		"unused key that the configuration lacks": {func(s *site) {
			s.record("app1", now, audit.Record{Event: audit.EventJWKS, TransitKeys: []string{"es", "github-app"}})
		}, "the records use github-app, which"},
		"key that was removed": {func(s *site) {
			s.record("app1", 2*now, audit.Record{Event: audit.EventJWKS, TransitKeys: []string{"es", "github-app"}})
			s.record("app1", now, audit.Record{Event: audit.EventJWKS, TransitKeys: []string{"es"}})
		}, "ok [app1]"},
		"no heads": {func(s *site) {
			s.head = ""
			s.issue("app2", "es", now)
		}, "no head for the signatures of signet-issuer (SecretID for app2) from"},
		"heads were just enabled": {func(s *site) {
			s.head = ""
			s.issue("app1", "es", 30*time.Second)
			s.head = anyHead
			s.issue("app1", "es", now)
		}, "ok [app1]"},
		"vault check sends no head": {func(s *site) {
			s.head = ""
			s.sign("app1", "es", now, vaultlogtest.Item{Input: probeInput})
		}, "ok [app1]"},
		"new ring on one of two replicas": {func(s *site) {
			s.issue("app2", "es", now)
			s.issue("app1", "rs", now)
		}, "the records use rs, which"},
		"fixed input in a larger batch": {func(s *site) {
			s.sign("app2", "es", now, vaultlogtest.Item{Input: probeInput}, canary)
		}, "(SecretID for app2) from 127.0.0.1, but no records"},
		"key of the same name on another mount": {func(s *site) {
			own := s.log
			s.log = vaultlogtest.New(&s.vaultLog, vaultlogtest.Config{Mount: "theirs", MountAccessor: "transit_theirs"})
			s.sign("other", "es", now, canary)
			s.log = own
		}, "ok [app1]"},
		"keeper and commands": {func(s *site) {
			s.Replicas = []string{"app1", "keeper"}
			s.record("keeper", earlier, audit.Record{Event: audit.EventStart})
			s.record("app1"+audit.CommandsSuffix, now, audit.Record{Event: audit.EventCommand})
		}, "ok [app1]"},
	} {
		for _, start := range []time.Time{time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), time.Date(2026, 3, 2, 0, 0, 5, 0, time.UTC)} {
			t.Run(name+start.Format(" at 15h"), func(t *testing.T) {
				t.Chdir(t.TempDir())
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(start)) // advances the fake clock
					s := newSite(t)
					c.change(s)
					if got := s.run(); !strings.Contains(got, c.want) {
						t.Errorf("got %q, want %q", got, c.want)
					}
				})
			})
		}
	}
}

func TestCheckResultsCreatesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := setupcheck.CheckResults(filepath.Join(dir, "new", "results")); err != nil {
		t.Error(err)
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("created %v", entries)
	}
	file := filepath.Join(dir, "file")
	testutil.WriteFile(t, file, "")
	for _, path := range []string{file, filepath.Join(file, "results")} {
		if setupcheck.CheckResults(path) == nil {
			t.Errorf("%s passed", path)
		}
	}
}
