// Package audithost generates the logs that an audit host receives, and runs its nightly job.
package audithost

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/integration/harness"
	"signet/testutil"
)

const (
	day       = 24 * time.Hour
	exitFound = 3
)

// KID identifies the key that signs the tokens in the logs.
const KID = "the-only-kid"

// A Host is a directory with a signet.yaml, the logs of one replica and of Vault, the job's
// results, and an accept file.
type Host struct{ Dir string }

// Configure writes a signet.yaml whose job checks every day from since. Vault's log hashes
// nothing that the job needs, so no Vault has to run.
func (h Host) Configure(t *testing.T, since time.Time) {
	t.Helper()
	testutil.WriteIn(t, h.Dir, "signet.yaml", `issuer: https://tokens.example.com
vault:
  address: https://`+harness.FreeAddr(t)+`
  auth: {method: token, token: {env: UNSET}}
rings: [{name: es}]
redis: {insecure: true}
auditor:
  vault_log: vault.%Y%m%d
  records: signet.%Y%m%d
  roles: [signet-issuer]
  accept: accepted
  results: results
  since: `+since.Format(time.RFC3339)+"\n")
	if err := os.MkdirAll(filepath.Join(h.Dir, "results"), 0o700); err != nil {
		t.Fatal(err)
	}
}

// Run runs a command of the given binary on the host.
func (h Host) Run(t *testing.T, program string, args ...string) harness.Result {
	t.Helper()
	return harness.Command{Program: program, Dir: h.Dir}.Run(t, args...)
}

// Accept accepts a finding or a day.
func (h Host) Accept(t *testing.T, program, id string) {
	t.Helper()
	h.Run(t, program, "audit", "accept", id, "--by", "admin", "--reason", "planned").Want(t, 0)
}

// A Day is the part of a day's result that does not depend on wording or on the time of the run.
type Day struct {
	State       string                `json:"state"`
	ID          string                `json:"id,omitempty"`
	Signatures  int                   `json:"signatures"`
	Findings    []Finding             `json:"findings,omitempty"`
	Earlier     []Finding             `json:"earlier_findings,omitempty"`
	Acceptances map[string]Acceptance `json:"acceptances,omitempty"`
}

// A Finding identifies a finding.
type Finding struct {
	Kind   string `json:"kind"`
	ID     string `json:"id,omitempty"`
	Digest string `json:"digest,omitempty"`
}

// An Acceptance says who accepted an ID, and why.
type Acceptance struct {
	By     string `json:"by"`
	Reason string `json:"reason"`
}

// WantDays runs the job for the days before until, and checks its exit code and the days' states,
// such as "accepted open".
func (h Host) WantDays(t *testing.T, program string, until time.Time, want string, flags ...string) []Day {
	t.Helper()
	code := 0
	if strings.Contains(want, "open") {
		code = exitFound
	}
	args := slices.Concat([]string{"audit", "days", "--until", until.Format(time.DateOnly), "-o", "json"}, flags)
	out := h.Run(t, program, args...).Want(t, code)

	var result struct {
		Days []Day `json:"days"`
	}
	if err := json.Unmarshal([]byte(out.Stdout), &result); err != nil {
		t.Fatal(err)
	}
	var states []string
	for _, d := range result.Days {
		states = append(states, d.State)
	}
	if got := strings.Join(states, " "); got != want {
		t.Fatalf("%s: got the days %q, want %q:\n%s", filepath.Base(program), got, want, out.Output())
	}
	return result.Days
}

// Logs generates a host's logs, one day after another.
type Logs struct {
	host     Host
	records  recordstest.Chain
	vaultLog bytes.Buffer
	log      *vaultlogtest.Log // writes to vaultLog
	requests uint64
}

// NewLogs starts the logs of a replica that starts at the given time.
func (h Host) NewLogs(t *testing.T, start time.Time) *Logs {
	t.Helper()
	l := &Logs{host: h, records: recordstest.Chain{Replica: "app1"}}
	l.log = vaultlogtest.New(&l.vaultLog, vaultlogtest.Config{Unhashed: []string{"input", "reference", "key_version"}})
	l.records.Add(start, audit.Record{Event: audit.EventStart})
	l.Issue(t, start)
	return l
}

// sign adds a signature to Vault's log, and returns its request ID.
func (l *Logs) sign(t *testing.T, b vaultlogtest.Batch) string {
	t.Helper()
	b.Key, b.Version = "es", 1
	if err := l.log.Write(b); err != nil {
		t.Fatal(err)
	}
	l.requests++
	return vaultlogtest.ID(l.requests)
}

// SignAsAdministrator adds a signature that no replica asked for, and returns its request ID.
func (l *Logs) SignAsAdministrator(t *testing.T, at time.Time) string {
	t.Helper()
	return l.sign(t, vaultlogtest.Batch{
		Time:      at,
		Items:     []vaultlogtest.Item{{Input: base64.StdEncoding.EncodeToString([]byte("rehearsal"))}},
		Single:    true,
		Requester: vaultlogtest.Identity{User: "admin", Policies: []string{"admins"}, Address: "10.0.0.7"},
	})
}

// Issue adds a token to both logs.
func (l *Logs) Issue(t *testing.T, at time.Time) {
	t.Helper()
	batch := l.records.Seq + 1
	jti := fmt.Sprint("jti-", batch)
	digest := sha256.Sum256([]byte(jti))
	input := base64.StdEncoding.EncodeToString(digest[:])

	l.records.Add(at, audit.Record{Event: audit.EventToken, Batch: batch, JTI: jti, ClientID: "shop", Ring: "es", KID: KID, KeyVersion: 1, Input: input})
	id := l.sign(t, vaultlogtest.Batch{Time: at, Items: []vaultlogtest.Item{{Input: input, Reference: jti}}, CorrelationID: l.records.HeadFor(input)})
	l.records.Add(at, audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
}

// DamageVaultLog adds a truncated line, whose finding has no ID.
func (l *Logs) DamageVaultLog() {
	l.vaultLog.WriteString(`{"type":"response","request":{"operation":"update","path":"transit/sign/es","id":"` + "\n")
}

// EndDay ships the day that began at midnight, with a token on either side of its end.
func (l *Logs) EndDay(t *testing.T, midnight time.Time) {
	t.Helper()
	l.Issue(t, midnight.Add(day-5*time.Second))
	l.Ship(t, midnight)
	l.Issue(t, midnight.Add(day+5*time.Second))
}

// Ship moves the lines so far to the files of the day that began at midnight.
func (l *Logs) Ship(t *testing.T, midnight time.Time) {
	t.Helper()
	date := midnight.Format("20060102")
	testutil.WriteIn(t, l.host.Dir, "vault."+date, l.vaultLog.String())
	testutil.WriteIn(t, l.host.Dir, "signet."+date, l.records.Text())
	l.vaultLog.Reset()
	l.records.Lines = nil
}
