//go:build cluster

package cluster

import (
	"regexp"
	"strings"
	"time"

	"signet/testutil/doctest"
)

// auditDays switches the job to the values in deploy/fluent-bit, and follows
// docs/nightly-audit-kubernetes.md through a failed night. Only a day that has ended gets a
// result, so the test backdates a signature to the day before the installation.
func (u *upgradeTest) auditDays() {
	t := u.t
	guide := doctest.Read(t, "docs/nightly-audit-kubernetes.md")
	today := u.auditStart.UTC().Truncate(24 * time.Hour)
	yesterday := today.AddDate(0, 0, -1)

	delete(u.values, "reconcile")
	u.setValues(u.run("cat deploy/fluent-bit/values.yaml"))
	u.setValues("config: {auditor: {audit_device: file}}")
	u.setValues(guide.BlockWith(t, "suspend: false", "2026-11-15T10:01:00Z", yesterday.Format(time.RFC3339)))
	u.run(guide.BlockWith(t, "helm upgrade"))
	u.run(`kubectl -n signet create -f "$ROOT/integration/cluster/testdata/collector.yaml"
		kubectl -n signet wait pod audit-collector --for=condition=Ready --timeout=170s`)

	dir := func(day time.Time) string { return "volume/recent/" + day.Format("20060102") }
	u.run("mkdir -p volume/reports " + dir(yesterday) + " " + dir(today) + `
		touch volume/reports/empty # the workload creates only directories with a file
		cp logs/vault/audit.log ` + dir(today) + `/vault.log
		for pod in $(ls logs/signet); do cp logs/signet/$pod ` + dir(today) + "/signet.$pod; done")
	ship := func(vaultLog string) {
		u.write(dir(yesterday)+"/vault.log", vaultLog)
		u.run("tar -C volume -cf volume.tar .; kubectl -n signet exec -i audit-collector -- /workload untar /logs <volume.tar")
	}
	const printCode = ` || { echo "exit code $?"; false; }`
	days := strings.TrimSpace(guide.BlockWith(t, "audit.sh days", "deploy/fluent-bit/", "")) + " --until " + today.Format(time.RFC3339)

	requestID, entries := u.signOutsideSignet(yesterday.Add(12 * time.Hour))
	ship(entries)
	u.wantFailure(days+printCode, requestID, "exit code 3")
	u.wantFailure("sh audit.sh reconcile --all --since "+yesterday.Format(time.RFC3339)+printCode, requestID, "exit code 3")

	// Only the first Job's result can still tell the second Job about the signature.
	ship("")
	output := u.wantFailure(days+printCode, requestID, "exit code 3")
	t.Log(output)

	id := regexp.MustCompile(`day:[-:\w]+`).FindString(output)
	u.write("accepted.txt", "# accepted by Alice\n"+id+", a drill\n")
	u.run(guide.BlockWith(t, "create configmap audit-accepted"))
	if output := u.run(days); !strings.Contains(output, "1 accepted, 0 open") {
		t.Errorf("after accepting %s: got\n%s\nwant one accepted day", id, output)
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
