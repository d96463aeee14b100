package upgrade_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/audit"
	"signet/audit/recordstest"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
)

const (
	day       = 24 * time.Hour
	exitFound = 3
)

// TestAuditHostUpgradesAndRollsBack checks that neither step opens an accepted day, closes an open
// one or loses an acceptance that was given before the job ran.
func TestAuditHostUpgradesAndRollsBack(t *testing.T) {
	t.Parallel()
	previous, head := harness.SignetAt(t, harness.PreviousRelease.Commit), harness.SignetForCommands(t)

	for name, lastNight := range map[string]string{"after the job has run": head, "before the job has run": previous} {
		t.Run(name, func(t *testing.T) {
			h := newAuditHost(t)
			yesterday := h.today.Add(-day)
			h.wantDays(t, previous, yesterday, "open open")
			h.accept(t, previous, h.findings[0])
			openID := h.wantDays(t, previous, yesterday, "accepted open")[1].ID
			if openID == "" {
				t.Fatal("the open day has no ID")
			}

			upgraded := h.wantDays(t, head, yesterday, "accepted open")
			expect.Equal(t, "the open day's ID after the upgrade", upgraded[1].ID, openID)
			h.accept(t, head, h.findings[2])
			h.wantDays(t, lastNight, h.today, "accepted open accepted")

			rolledBack := h.wantDays(t, previous, h.today, "accepted open accepted")
			expect.Equal(t, "the open day's ID after the rollback", rolledBack[1].ID, openID)
			h.accept(t, previous, h.findings[1])
			h.wantDays(t, previous, h.today, "accepted accepted accepted")
			h.wantDays(t, head, h.today, "accepted accepted accepted")
		})
	}
}

// An auditHost has the logs of the last three days. On each, an administrator signed once.
type auditHost struct {
	dir      string
	today    time.Time // last midnight
	findings []string  // the request ID of each day's signature

	records  recordstest.Chain
	vaultLog bytes.Buffer
	log      *vaultlogtest.Log // writes to vaultLog
	requests uint64
}

func newAuditHost(t *testing.T) *auditHost {
	t.Helper()
	// An early acceptance reaches back only to yesterday, so the date must not change.
	harness.Eventually(t, 10*time.Minute, "midnight has passed", func() bool {
		return time.Now().Add(-time.Minute).Truncate(day).Equal(time.Now().Add(3 * time.Minute).Truncate(day))
	})
	h := &auditHost{dir: t.TempDir(), today: time.Now().UTC().Truncate(day), records: recordstest.Chain{Replica: "app1"}}
	h.log = vaultlogtest.New(&h.vaultLog, vaultlogtest.Config{Unhashed: []string{"input", "reference", "key_version"}})
	since := h.today.Add(-3*day + time.Hour)
	testutil.WriteIn(t, h.dir, "signet.yaml", `issuer: https://tokens.example.com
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
	if err := os.Mkdir(filepath.Join(h.dir, "results"), 0o700); err != nil {
		t.Fatal(err)
	}

	h.records.Add(since, audit.Record{Event: audit.EventStart})
	h.issue(t, since)
	for midnight := since.Truncate(day); midnight.Before(h.today); midnight = midnight.Add(day) {
		h.findings = append(h.findings, h.sign(t, vaultlogtest.Batch{
			Time:      midnight.Add(12 * time.Hour),
			Items:     []vaultlogtest.Item{{Input: base64.StdEncoding.EncodeToString([]byte("rehearsal"))}},
			Single:    true,
			Requester: vaultlogtest.Identity{User: "admin", Policies: []string{"admins"}, Address: "10.0.0.7"},
		}))
		h.issue(t, midnight.Add(day-5*time.Second))
		h.ship(t, midnight)
		h.issue(t, midnight.Add(day+5*time.Second))
	}
	h.ship(t, h.today)
	return h
}

// sign adds a signature to Vault's log, and returns its request ID.
func (h *auditHost) sign(t *testing.T, b vaultlogtest.Batch) string {
	t.Helper()
	b.Key, b.Version = "es", 1
	if err := h.log.Write(b); err != nil {
		t.Fatal(err)
	}
	h.requests++
	return vaultlogtest.ID(h.requests)
}

// issue adds a token to both logs.
func (h *auditHost) issue(t *testing.T, at time.Time) {
	t.Helper()
	batch := h.records.Seq + 1
	jti := fmt.Sprint("jti-", batch)
	digest := sha256.Sum256([]byte(jti))
	input := base64.StdEncoding.EncodeToString(digest[:])

	h.records.Add(at, audit.Record{Event: audit.EventToken, Batch: batch, JTI: jti, ClientID: "shop", Ring: "es", KeyVersion: 1, Input: input})
	id := h.sign(t, vaultlogtest.Batch{Time: at, Items: []vaultlogtest.Item{{Input: input, Reference: jti}}})
	h.records.Add(at, audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
}

// ship moves the lines so far to that day's files.
func (h *auditHost) ship(t *testing.T, midnight time.Time) {
	t.Helper()
	date := midnight.Format("20060102")
	testutil.WriteIn(t, h.dir, "vault."+date, h.vaultLog.String())
	testutil.WriteIn(t, h.dir, "signet."+date, h.records.Text())
	h.vaultLog.Reset()
	h.records.Lines = nil
}

func (h *auditHost) accept(t *testing.T, program, id string) {
	t.Helper()
	harness.Command{Program: program, Dir: h.dir}.Run(t, "audit", "accept", id, "--by", "admin", "--reason", "planned").Want(t, 0)
}

type dayResult struct {
	State string `json:"state"`
	ID    string `json:"id"`
}

// wantDays runs the job for the days before until, and checks their states and its exit code.
func (h *auditHost) wantDays(t *testing.T, program string, until time.Time, want string) []dayResult {
	t.Helper()
	code := 0
	if strings.Contains(want, "open") {
		code = exitFound
	}
	out := harness.Command{Program: program, Dir: h.dir}.Run(t, "audit", "days", "--until", until.Format(time.DateOnly), "-o", "json").Want(t, code)

	var result struct {
		Days []dayResult `json:"days"`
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
