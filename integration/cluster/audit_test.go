//go:build cluster

package cluster

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"signet/testutil"
	"signet/testutil/doctest"
)

const readVaultLog = "kubectl -n servers exec vault -c logs -- /workload cat /vault/logs/audit.log"

// completeLines drops a log's last line if it is still being written.
func completeLines(text string) string { return text[:strings.LastIndexByte(text, '\n')+1] }

// followReplicas plays the log shipper for the replicas that have started since the last call.
func (u *upgradeTest) followReplicas() {
	u.t.Helper()
	for pod := range strings.FieldsSeq(u.run("kubectl -n signet get pods" + replicas + "-o 'jsonpath={.items[*].metadata.name}'")) {
		if u.podLogs[pod] == nil {
			u.podLogs[pod] = &testutil.LogBuffer{}
			u.start("kubectl -n signet logs --follow "+pod, u.podLogs[pod])
		}
	}
}

// logWarnings logs the warnings and errors of every replica, including those that are gone.
func (u *upgradeTest) logWarnings() {
	warning := regexp.MustCompile(`(?m)^.*"level":"(WARN|ERROR)".*$`)
	for pod, log := range u.podLogs {
		u.t.Logf("%s:\n%s", pod, strings.Join(warning.FindAllString(log.String(), -1), "\n"))
	}
}

// enableAudit adds the values from docs/audit/shipping.md. A test cluster may have no shared storage,
// so an init container receives the logs on its standard input.
func (u *upgradeTest) enableAudit() {
	u.t.Helper()
	u.write("results.yaml", `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: audit-results}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`)
	u.run("kubectl -n signet create -f results.yaml")
	u.setValues("config: {auditor: {vault: {auth: {method: kubernetes, role: signet-auditor}}}}")
	u.setValues(doctest.Read(u.t, "docs/audit/shipping.md").BlockWith(u.t, "\nreconcile:",
		"persistentVolumeClaim: {claimName: audit-logs, readOnly: true}", "emptyDir: {}",
		"flags: [", "flags: [--all, --accept=/logs/accepted, "))
	u.setValues(`
reconcile:
  pod:
    initContainers:
      - name: logs
        image: registry.example.com/orders:1.0.0
        args: [untar, /logs]
        stdin: true
        stdinOnce: true
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: logs, mountPath: /logs}]`)
	u.run("mkdir -p logs/vault logs/signet; touch logs/accepted")
}

// audit runs the nightly Job under the given name. No day has ended, so it reconciles the time since
// the installation instead. It returns the Job's exit code and output.
func (u *upgradeTest) audit(job string) (exitCode, output string) {
	u.t.Helper()
	manifest := u.run("kubectl -n signet create job " + job + " --from=cronjob/signet-audit-reconcile --dry-run=client -o json")
	u.write("job.json", doctest.Replace(u.t, "the Job", manifest,
		`"days"`, `"reconcile", "--since=`+u.auditStart.UTC().Format(time.RFC3339)+`", "--until=`+time.Now().UTC().Format(time.RFC3339)+`"`))
	u.run("kubectl -n signet create -f job.json")
	pod := "kubectl -n signet get pods -l job-name=" + job
	u.await(pod+" -o 'jsonpath={..initContainerStatuses[0].state}'", "running")

	entries := slices.Collect(strings.Lines(completeLines(u.run(readVaultLog))))
	slices.Reverse(entries) // so that the Job must sort them in /tmp
	testutil.WriteIn(u.t, u.dir, "logs/vault/audit.log", strings.Join(entries, ""))
	for name, log := range u.podLogs {
		testutil.WriteIn(u.t, u.dir, "logs/signet/"+name, completeLines(log.String()))
	}
	u.run("tar -C logs -cf logs.tar .; kubectl -n signet attach -i job/" + job + " -c logs <logs.tar")
	exitCode = u.await(pod+" -o 'jsonpath={..containerStatuses[0].state.terminated.exitCode}'", `^\d+$`)
	return exitCode, u.run("kubectl -n signet logs job/" + job)
}

// auditClean checks that the Job is clean only once it has the role from Helm's notes.
func (u *upgradeTest) auditClean() {
	if code, output := u.audit("no-role"); code != "1" || !strings.Contains(output, "auditor.vault.auth") {
		u.t.Fatalf("without the role: got exit code %s, want 1 and a failed login:\n%s", code, output)
	}
	u.runVaultWrite(u.fromNotes("vault write auth/kubernetes/role/"))
	if code, output := u.audit("clean"); code != "0" {
		u.t.Fatalf("got exit code %s, want 0:\n%s", code, output)
	}
	u.run(readVaultLog + ` | grep '"path":"sys/audit-hash/' | grep '"service_account_name":"signet-auditor"'`)
}

// auditOnDemand checks that deploy/fluent-bit/audit.sh passes on arguments, standard input and the
// exit code.
func (u *upgradeTest) auditOnDemand() {
	u.write("audit.sh", u.run("cat deploy/fluent-bit/audit.sh"))
	u.run(`kubectl -n signet patch cronjob signet-audit-reconcile --type=json \
		--patch '[{"op": "remove", "path": "/spec/jobTemplate/spec/template/spec/initContainers"}]'`)
	u.run("cat logs/signet/* | sh audit.sh tokens --records - --client load | grep signet-es384")
	const name = `a "b" $$(HOME)`
	u.wantFailure("sh audit.sh reconcile '--"+name+`' || { echo "exit code $?"; false; }`, "--"+name, "exit code 2")
}

// auditStalledRollout adds a ring that Vault lacks, which the upgrade checks cannot detect. It then
// follows the runbook of SignetReconcileFailed.
func (u *upgradeTest) auditStalledRollout() {
	revision := u.run(`helm status signet --namespace signet | sed -n 's/^REVISION: //p'`)
	u.run(u.upgradeCommand("--set 'config.rings[1].name=missing'"))
	u.await("kubectl -n signet logs"+replicas+"--tail=30", "helm rollback")
	u.followReplicas()
	u.rollBackTo(revision)
	u.awaitVersion(testutil.Version(u.t))

	code, output := u.audit("stalled")
	ids := regexp.MustCompile(`IDs: (.+)`).FindStringSubmatch(output)
	if code != "1" {
		u.t.Fatalf("got exit code %s, want 1:\n%s", code, output)
	}
	if !strings.Contains(output, "which never signed a token") {
		u.t.Fatalf("got no finding about the stalled pod:\n%s", output)
	}
	if ids == nil {
		u.t.Fatalf("got no IDs to accept:\n%s", output)
	}
	u.run(doctest.Read(u.t, "docs/operate/alerts.md").Code(u.t, "SignetReconcileFailed", 0, "JOB", "stalled"))
	u.write("logs/accepted", strings.Join(strings.Fields(ids[1]), "\n"))
	if code, output := u.audit("accepted"); code != "0" {
		u.t.Fatalf("after accepting the finding: got exit code %s, want 0:\n%s", code, output)
	}
}
