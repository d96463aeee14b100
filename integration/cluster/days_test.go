//go:build cluster

package cluster

import (
	"regexp"
	"strings"
	"time"

	"signet/testutil"
	"signet/testutil/doctest"
)

const (
	auditGuide = "docs/audit/kubernetes.md"
	printCode  = ` || { echo "exit code $?"; false; }`
)

// auditCommand returns the guide's call of audit.sh with the given command. It runs the copy from
// auditOnDemand, which has the site's namespace.
func (u *upgradeTest) auditCommand(command string, oldnew ...string) string {
	u.t.Helper()
	block := doctest.Read(u.t, auditGuide).BlockWith(u.t, "audit.sh "+command, append(oldnew, "deploy/fluent-bit/", "")...)
	return strings.TrimSpace(block)
}

// ship writes a file into the collector's directory for the given day. It arrives with the next
// call of flush.
func (u *upgradeTest) ship(day time.Time, name, text string) {
	u.t.Helper()
	dir := "volume/recent/" + day.UTC().Format("20060102")
	u.run("mkdir -p " + dir)
	testutil.WriteIn(u.t, u.dir, dir+"/"+name, text)
}

func (u *upgradeTest) flush() {
	u.t.Helper()
	u.run("tar -C volume -cf volume.tar .; kubectl -n signet exec -i audit-collector -- /workload untar /logs <volume.tar")
}

// shipToday sends both logs, as they are now, to the collector.
func (u *upgradeTest) shipToday() {
	u.t.Helper()
	u.ship(u.auditStart, "vault.log", completeLines(u.run(readVaultLog)))
	for pod, log := range u.podLogs {
		u.ship(u.auditStart, "signet."+pod, completeLines(log.String()))
	}
	u.flush()
}

// auditCheck switches the job to the values in deploy/fluent-bit, and runs the guide's check
// while the schedule is still suspended.
func (u *upgradeTest) auditCheck() {
	upgrade := doctest.Read(u.t, auditGuide).BlockWith(u.t, "helm upgrade")
	delete(u.values, "reconcile")
	u.setValues(u.run("cat deploy/fluent-bit/values.yaml"))
	u.setValues("config: {auditor: {audit_device: file, roles: [signet-issuer]}}")
	u.run(`kubectl -n signet create -f "$ROOT/integration/cluster/testdata/collector.yaml"
		kubectl -n signet wait pod audit-collector --for=condition=Ready --timeout=170s
		mkdir -p volume/reports
		touch volume/reports/empty # the workload creates only directories with a file`)
	u.shipToday()

	u.run(strings.TrimSpace(upgrade) + " --set-string 'config.auditor.records=/logs/*/%Y%m%d*/singet.*'")
	u.t.Log(u.wantFailure(u.auditCommand("check")+" --wait 1s"+printCode, "auditor.records", "singet", "exit code 1"))

	u.run(upgrade)
	check := u.auditCommand("check")
	var output string
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		output, err = u.try(check)
	}()
	for shipping := true; shipping; {
		select {
		case <-done:
			shipping = false
		case <-time.After(2 * time.Second):
			u.shipToday()
		}
	}
	if err != nil {
		u.t.Fatalf("%s: %v\n%s", check, err, output)
	}
	u.t.Log(output)
	for pod := range strings.FieldsSeq(u.run("kubectl -n signet get pods" + replicas + "-o 'jsonpath={.items[*].metadata.name}'")) {
		if !strings.Contains(output, pod) {
			u.t.Errorf("the check does not name the replica %s", pod)
		}
	}
}

// auditDays enables the schedule, and follows the guide through a failed night. Only a day that
// has ended gets a result, so the test backdates a signature to the day before the installation.
func (u *upgradeTest) auditDays() {
	t := u.t
	guide := doctest.Read(t, auditGuide)
	today := u.auditStart.UTC().Truncate(24 * time.Hour)
	yesterday := today.AddDate(0, 0, -1)
	u.setValues(guide.BlockWith(t, "suspend: false", "2026-11-15T10:01:00Z", yesterday.Format(time.RFC3339)))
	u.run(guide.BlockWith(t, "helm upgrade"))
	days := u.auditCommand("days") + " --until " + today.Format(time.RFC3339)

	requestID, entries := u.signOutsideSignet(yesterday.Add(12 * time.Hour))
	u.ship(yesterday, "vault.log", entries)
	u.flush()
	u.wantFailure(days+printCode, requestID, "exit code 3")
	u.wantFailure("sh audit.sh reconcile --all --since "+yesterday.Format(time.RFC3339)+printCode, requestID, "exit code 3")

	// Only the first Job's result can still tell the second Job about the signature.
	u.ship(yesterday, "vault.log", "")
	u.flush()
	output := u.wantFailure(days+printCode, requestID, "exit code 3")
	t.Log(output)

	id := regexp.MustCompile(`day:[-:\w]+`).FindString(output)
	u.accept(id)
	if output := u.run(days); !strings.Contains(output, "1 accepted, 0 open") {
		t.Errorf("after accepting %s: got\n%s\nwant one accepted day", id, output)
	}
}

// auditWatch checks that the watch reads the collector's volume, and that a Job sees its alarms.
func (u *upgradeTest) auditWatch() {
	rollout, status, _ := strings.Cut(u.auditCommand("status"), "\n")
	u.run(rollout)

	requestID, _ := u.signOutsideSignet(time.Now())
	u.shipToday()

	u.t.Log(u.await(status+` || echo "exit code $?"`, `(?s)MISUSE.*`+requestID+`.*exit code 3`))
}

// accept adds id to the job's read-only accept file, as the guide describes.
func (u *upgradeTest) accept(id string) {
	t := u.t
	guide := doctest.Read(t, auditGuide)
	accept := func(id string) string {
		command := u.auditCommand("accept", "FINDING_ID", id, "NAME", "Alice", "REASON", `a "drill", $(HOME)`)
		return u.wantFailure(command+printCode, "exit code 1")
	}
	linesToAdd := regexp.MustCompile(`(?m)^# accepted by Alice\n(".*\n)+`)
	if output := accept(id + "X"); linesToAdd.MatchString(output) {
		t.Fatalf("got lines to add for an unknown ID:\n%s", output)
	}
	output := accept(id)
	t.Log(output)
	u.write("printed", linesToAdd.FindString(output))

	download := guide.BlockWith(t, "get configmap audit-accepted")
	u.run(download + "\ncat printed >>accepted.txt\n" + guide.BlockWith(t, "create configmap audit-accepted"))
	want := "# an earlier line\n# accepted by Alice\n" + `"` + id + `","a ""drill"", $(HOME)"`
	if got := u.run(download + "\ncat accepted.txt"); got != want {
		t.Fatalf("got the accept file\n%s\nwant\n%s", got, want)
	}
}

// signOutsideSignet signs with the root token. It returns the request's ID, and its entries in
// Vault's log with their time changed to at.
func (u *upgradeTest) signOutsideSignet(at time.Time) (requestID, entries string) {
	u.t.Helper()
	requestID = u.vaultWrite("transit/sign/signet-es384", map[string]any{"input": []byte("forged")}).RequestID
	entries = u.run(readVaultLog+" | grep "+requestID) + "\n"
	return requestID, regexp.MustCompile(`"time":"[^"]+"`).ReplaceAllString(entries, `"time":"`+at.Format(time.RFC3339)+`"`)
}
