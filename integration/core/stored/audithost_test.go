package stored_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/integration/harness/audithost"
	"signet/testutil"
	"signet/testutil/expect"
)

// The days of a recorded audit host, in order.
const (
	cleanDay       = iota
	acceptedByID   // has a signature that was accepted by its request's ID
	acceptedWhole  // also has a finding without an ID, and was accepted by the day's ID
	openDay        // has the same findings, which no one accepted
	acceptedSince  // has them too, and was accepted after the last run
	restoredDay    // lacked records, which were restored before the last run
	recordedDays   = iota
	storedStates   = "clean accepted accepted open open open"
	statesAfterRun = "clean accepted accepted open accepted open"
)

func midnightOf(n int) time.Time { return time.Date(2026, 3, 1+n, 0, 0, 0, 0, time.UTC) }

var (
	auditSince = midnightOf(cleanDay).Add(time.Hour)
	auditUntil = midnightOf(recordedDays)
)

// outcomesFile holds what the release itself made of its recording.
const outcomesFile = "outcomes.json"

type outcomes struct {
	Stored   []audithost.Day `json:"stored"`
	AfterRun []audithost.Day `json:"after_run"`
}

func TestAuditHosts(t *testing.T) {
	t.Parallel()
	forEachRelease(t, "audithosts", checkAuditHost)
}

func checkAuditHost(t *testing.T, dir string) {
	h, program := openAuditHost(t, dir), harness.SignetForCommands(t)
	var want outcomes
	decode(t, testutil.ReadFile(t, filepath.Join(dir, outcomesFile)), &want)

	text := h.Run(t, program, "audit", "days", "--until", auditUntil.Format(time.DateOnly), "--max-days", "0").Want(t, exitFindings).Stdout
	if !strings.Contains(text, "If you did not expect that signer") {
		t.Errorf("the stored results do not reveal the administrator's signature:\n%s", text)
	}
	// The summary of a restored gap stands for its requests.
	if id := want.Stored[restoredDay].Earlier[0].ID; strings.Contains(text, id) {
		t.Errorf("the request %s of the restored gap is listed:\n%s", id, text)
	}

	got := outcomesOf(t, h, program)
	// A run renews the digests that covered a description. The days' IDs show that it found nothing new.
	for _, d := range slices.Concat(got.AfterRun, want.AfterRun) {
		for i := range d.Findings {
			d.Findings[i].Digest = ""
		}
	}
	expect.Equal(t, "days", got, want)
	reconcileAPILog(t, h, program, 0)

	// Releases before 0.22.0 stored nothing about a day's files.
	if bytes.Contains(testutil.ReadFile(t, resultPath(dir, cleanDay)), []byte(`"files"`)) {
		checkClosedDay(t, dir, program)
	}
}

func resultPath(dir string, day int) string {
	return filepath.Join(dir, "results", midnightOf(day).Format(time.DateOnly)+".json")
}

// checkClosedDay checks that the result of the clean day holds while its files keep their times: a run
// leaves it alone, and it vouches for the day's tokens without Vault's log.
func checkClosedDay(t *testing.T, dir, program string) {
	t.Helper()
	h := openAuditHost(t, dir)
	setLogTimes(t, h)
	h.WantDays(t, program, auditUntil, statesAfterRun)
	expect.Equal(t, "result of the clean day", string(testutil.ReadFile(t, resultPath(h.Dir, cleanDay))), string(testutil.ReadFile(t, resultPath(dir, cleanDay))))

	must(t, os.Remove(filepath.Join(h.Dir, "vault."+midnightOf(cleanDay).Format("20060102"))))
	h.Run(t, program, "audit", "tokens", "--since", auditSince.Format(time.RFC3339), "--until", midnightOf(cleanDay+1).Format(time.RFC3339)).Want(t, 0)
}

// setLogTimes gives the logs the modification time that they had in the recording. Git does not keep
// it, so a run on any other copy checks the closed days again.
func setLogTimes(t *testing.T, h audithost.Host) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(h.Dir, "*.2*"))
	must(t, err)
	for _, path := range paths {
		must(t, os.Chtimes(path, auditUntil, auditUntil))
	}
}

// openAuditHost returns a copy of a recorded host.
func openAuditHost(t *testing.T, dir string) audithost.Host {
	t.Helper()
	h := audithost.Host{Dir: copyDir(t, dir)}
	h.Configure(t, auditSince)
	addHeads(t, h.Dir)
	return h
}

func outcomesOf(t *testing.T, h audithost.Host, program string) outcomes {
	t.Helper()
	return outcomes{
		Stored:   h.WantDays(t, program, auditUntil, storedStates, "--max-days", "0"),
		AfterRun: h.WantDays(t, program, auditUntil, statesAfterRun),
	}
}

// reconcileAPILog reconciles the clean day with an API's log, and returns the findings' IDs.
func reconcileAPILog(t *testing.T, h audithost.Host, program string, code int) (ids []string) {
	t.Helper()
	var result struct {
		Findings []struct {
			RequestID string `json:"request_id"`
		}
	}
	since, until := auditSince.Format(time.RFC3339), midnightOf(cleanDay+1).Format(time.RFC3339)
	decode(t, h.Run(t, program, "audit", "reconcile", "--since", since, "--until", until, "--seen", "api.log", "-o", "json").Want(t, code).Stdout, &result)
	for _, f := range result.Findings {
		ids = append(ids, f.RequestID)
	}
	return ids
}

func TestRecordAuditHost(t *testing.T) {
	t.Parallel()
	h, program := audithost.Host{Dir: recordingDir(t, "audithosts")}, harness.SignetForCommands(t)
	h.Configure(t, auditSince)
	writeLogs(t, h)

	records := filepath.Join(h.Dir, "signet."+midnightOf(restoredDay).Format("20060102"))
	complete := testutil.ReadFile(t, records)
	lines := slices.Collect(strings.Lines(string(complete)))
	testutil.WriteFile(t, records, strings.Join(slices.Delete(lines, 2, len(lines)-2), ""))
	days := h.WantDays(t, program, auditUntil, "clean open open open open open")
	testutil.WriteFile(t, records, complete)
	setLogTimes(t, h)

	h.Accept(t, program, days[acceptedByID].Findings[0].ID)
	h.Accept(t, program, days[acceptedWhole].ID)
	days = h.WantDays(t, program, auditUntil, storedStates)
	h.Accept(t, program, days[acceptedSince].ID)

	// The manual has the auditor add this kind of ID by hand.
	accepted := filepath.Join(h.Dir, "accepted")
	id := reconcileAPILog(t, h, program, exitFindings)[0]
	testutil.WriteFile(t, accepted, fmt.Sprintf("%s# accepted by auditor\n%s, a drill\n", testutil.ReadFile(t, accepted), id))

	must(t, os.Remove(filepath.Join(h.Dir, "signet.yaml"))) // has a port that is free only now
	text, err := json.MarshalIndent(outcomesOf(t, openAuditHost(t, h.Dir), program), "", "\t")
	must(t, err)
	testutil.WriteIn(t, h.Dir, outcomesFile, append(text, '\n'))
	checkAuditHost(t, h.Dir)
}

func writeLogs(t *testing.T, h audithost.Host) {
	t.Helper()
	logs := h.NewLogs(t, auditSince)
	for n := range recordedDays {
		noon := midnightOf(n).Add(12 * time.Hour)
		switch n {
		case acceptedByID:
			logs.SignAsAdministrator(t, noon)
		case acceptedWhole, openDay, acceptedSince:
			logs.SignAsAdministrator(t, noon)
			logs.DamageVaultLog()
			logs.Issue(t, noon.Add(time.Minute))
		case restoredDay:
			for i := range 3 {
				logs.Issue(t, noon.Add(time.Duration(i)*time.Minute))
			}
		}
		logs.EndDay(t, midnightOf(n))
	}
	logs.Ship(t, auditUntil)

	// An API received a forged token on the clean day.
	noon := midnightOf(cleanDay).Add(12 * time.Hour)
	encode := func(part string) string { return base64.RawURLEncoding.EncodeToString([]byte(part)) }
	token := encode(`{"alg":"ES256","kid":"`+audithost.KID+`"}`) + "." + encode(fmt.Sprintf(`{"jti":"forged","iat":%d}`, noon.Unix())) + "." + encode("signature")
	testutil.WriteIn(t, h.Dir, "api.log", noon.Format(time.RFC3339)+" Bearer "+token+"\n")
}
