package auditing_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// jobWithFlags names the logs in the job's FLAGS, as docs/audit/shipping.md does for undated paths.
const jobWithFlags = `touch /etc/signet/accepted
echo 'FLAGS="--vault-log /srv/logs/recent/*/vault.* --records /srv/logs/recent/*/signet.* --audit-device file --accept /etc/signet/accepted"' > /etc/signet/reconcile
`

// dayDirectory is the layout of the names of the collector's directories.
const dayDirectory = "20060102"

const uuidPattern = `([0-9a-f]{8}-[0-9a-f-]{27})`

// An ownerSite is a site whose operator also runs Vault.
type ownerSite struct {
	*site
	stack *harness.Stack
}

// TestLongNightlyAuditOnHosts follows docs/audit/hosts.md and docs/audit/using.md with a real rsyslog
// and logrotate, and disturbs the shipping in each way that the example must survive.
func TestLongNightlyAuditOnHosts(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	harness.NeedProgram(t, "logrotate", "/usr/sbin/logrotate")
	s := &ownerSite{site: newSite(t)}
	harness.New(t, &harness.Options{
		Times:      &steadyKeyTimes,
		LogLevel:   "error",
		RetryOn503: true,
		Records:    s.path(replicaHost, "var/log/signet"),
		BeforeServe: func(stack *harness.Stack) {
			s.stack = stack
			s.prepareVault(t)
		},
	})
	start := time.Now().UTC()
	s.records = s.stack.Records(0)
	s.install(t, s.stack.Config(0), "")
	s.giveAndReplaceLogin(t)
	s.settle(t, "the installation")
	s.checkSetup(t)

	for _, host := range []string{replicaHost, vaultHost} {
		s.running[host].Stop(t)
		issueOnEachReplica(t, s.stack)
		s.start(t, host)
		s.settle(t, "a restart on "+host)
	}
	s.restartCollector(t, start.AddDate(0, 0, -1), func() {})
	s.settle(t, "a restart of the collector")

	token := s.stack.Signet(0).ClientCredentials(t, s.stack.Demo)
	s.stack.Signet(0).StartSession(t, s.stack.Demo, "user:alice")
	harness.Command{}.Run(t, "sessions", "revoke", "--config", s.stack.Config(0), "--subject", "user:alice", "--reason", "lost laptop", "--yes").Want(t, 0)
	s.rotate(t)
	s.settle(t, "a rotation of both logs")

	s.restartCollector(t, start, func() {
		for range 600 { // two lines in each log, which exceeds rsyslog's default of 1,000
			issueOnEachReplica(t, s.stack)
		}
		s.awaitQueued(t, 1200)
	})
	s.settle(t, "an outage")

	afterOutage := time.Now()
	issueOnEachReplica(t, s.stack)
	s.logLongLine(t)
	period, lastDay := periodSince(start), periodSince(afterOutage)
	s.settle(t, "a line of 5 MB")
	s.running[auditHost].Stop(t)
	s.runNow(t, period).Want(t, exitClean, "no findings")
	s.run(t, auditHost, jobWithFlags).Want(t, 0)
	s.wantCleanWithCutFiles(t, lastDay)
	s.recoverLostLines(t, period)
	s.run(t, auditHost, "rm /etc/signet/reconcile /etc/signet/accepted").Want(t, 0)
	s.start(t, auditHost)

	s.stack.Vault.Must(t, http.MethodPost, "transit/sign/"+signingRing, map[string]string{"input": "Zm9yZ2Vk"})
	period = periodSince(start)
	s.settle(t, "a signature by the root token")
	s.running[auditHost].Stop(t)
	forged := s.acceptFinding(t, period)
	evidence := s.run(t, auditHost, "grep -h "+forged+" /srv/logs/recent/*/vault.*").Want(t, 0).Stdout

	// The remaining commands read the archive.
	s.run(t, auditHost, `sed 's/before "$day" 2/true/' /etc/cron.hourly/signet-archive | sh; rmdir /srv/logs/recent`).Want(t, 0)
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit report", "--month 2026-11", period)).Want(t, exitClean)
	s.run(t, replicaHost, s.auditing.BlockWith(t, "> report.html")+"cat report.html").Want(t, 0, "lost laptop", "a drill")
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit trace"), "TOKEN="+token).Want(t, 0, "SIGNED: Vault signed the token", "names the client demo")
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit tokens", "--month 2026-11", period)).Want(t, 0, "user:alice")

	s.resolveFailedNight(t, start.AddDate(0, 0, -30), forged, evidence)
	s.wantForeignKeyRejected(t)
}

func (s *ownerSite) asAdministrator(t *testing.T, commands string) {
	t.Helper()
	s.run(t, auditHost, commands, "VAULT_ADDR="+s.stack.Vault.Addr, "VAULT_TOKEN="+s.stack.Vault.RootToken).Want(t, 0)
}

// giveAndReplaceLogin gives the job its login, and then replaces the SecretID.
func (s *ownerSite) giveAndReplaceLogin(t *testing.T) {
	t.Helper()
	vault := s.stack.Vault
	vault.Must(t, http.MethodPut, "sys/policies/acl/signet-operator", map[string]string{"policy": doctest.Read(t, "deploy/vault/operator.hcl").Text})
	token := vault.NewToken(t, "signet-operator")
	s.guide.SampleOf(t, "SETUP_TOKEN").WantSamples(t, s.giveLogin(t, "SETUP_TOKEN", token).Output())

	step := func(n int, oldnew ...string) string {
		commands := s.guide.Code(t, "Replace the job's SecretID", n, oldnew...)
		return s.run(t, replicaHost, commands, "VAULT_ADDR="+vault.Addr, "VAULT_TOKEN="+token).Want(t, 0).Stdout
	}
	old := submatches(t, uuidPattern, step(0), 1)[0]
	step(1)
	step(2, "OLD_ACCESSOR", old)
	if accessors := step(0); strings.Contains(accessors, old) {
		t.Errorf("the SecretID with the accessor %s was not revoked:\n%s", old, accessors)
	}
}

// checkSetup runs the guide's check. The guide for Kubernetes runs the same command in a Job.
func (s *ownerSite) checkSetup(t *testing.T) {
	t.Helper()
	out := s.run(t, auditHost, s.guide.BlockWith(t, "audit check")).Want(t, 0).Stdout
	out = strings.ReplaceAll(out, s.path(auditHost), "")

	s.guide.SampleOf(t, "audit check",
		"https://vault.example.com:8200", "http://"+s.stack.VaultLink.Addr,
		"vault/2026-11-15/vault1.log", "recent/.../vault...",
		"app1, app2", "signet-0").WantSamples(t, out)
	doctest.Read(t, "docs/audit/kubernetes.md").SampleOf(t, "audit.sh check",
		"/reports/days", "/var/lib/signet-audit",
		"/logs/recent/20261115", "/srv/logs/recent/...").WantSamples(t, out)
}

// prepareVault sets up Vault's directories, rotation and audit devices.
func (s *ownerSite) prepareVault(t *testing.T) {
	t.Helper()
	guide := doctest.Read(t, "docs/deploy/vault.md").Section(t, "Audit devices")
	s.vaultLog = s.path(vaultHost, "var/log/vault/audit.log")
	s.run(t, vaultHost, "cp /usr/share/doc/signet/deploy/rsyslog/vault-logrotate.conf .\n"+
		guide.BlockWith(t, "install -d", "-o vault -g vault ", "")+
		guide.BlockWith(t, "/etc/cron.d/")).Want(t, 0)
	s.relocate(t, vaultHost, s.path(vaultHost, "etc/vault-logrotate.conf"))
	s.asAdministrator(t, guide.BlockWith(t, "vault audit enable", "=/var", "="+s.path(vaultHost, "var")))
}

// settle issues a token, and waits until both copies are complete.
func (s *ownerSite) settle(t *testing.T, event string) {
	t.Helper()
	issueOnEachReplica(t, s.stack)
	s.awaitCopy(t, event, "vault", s.vaultLog)
	s.awaitCopy(t, event, "signet", s.records)
}

// restartCollector calls outage while the collector is stopped, and ends the day there.
func (s *ownerSite) restartCollector(t *testing.T, day time.Time, outage func()) {
	t.Helper()
	s.running[auditHost].Stop(t)
	s.endDay(t, day)
	outage()
	s.start(t, auditHost)
}

// endDay moves what has arrived to that day's directory, under new names.
func (s *ownerSite) endDay(t *testing.T, day time.Time) {
	t.Helper()
	s.run(t, auditHost, `cd /srv/logs/recent; mkdir -p $DAY
for file in */*[a-z].log; do mv "$file" "$DAY/${file#*/}.${file%/*}.log"; done`, "DAY="+day.Format(dayDirectory)).Want(t, 0)
}

// awaitQueued waits until each shipper's queue on disk holds about that many lines.
func (s *ownerSite) awaitQueued(t *testing.T, lines int) {
	t.Helper()
	const inFlight = 128 // RELP's window
	size := regexp.MustCompile(`iQueueSize:\d+:\d+:(\d+):`)
	for _, host := range []string{replicaHost, vaultHost} {
		harness.Eventually(t, shippingTimeout, host+" has queued the lines", func() bool {
			var queued int
			for _, file := range s.glob(t, host, "var/spool/rsyslog/*.qi") {
				if m := size.FindSubmatch(testutil.ReadFile(t, file)); m != nil {
					queued, _ = strconv.Atoi(string(m[1])) // only digits
				}
			}
			return queued >= lines-inFlight
		})
	}
}

// rotate runs logrotate on both logs, with a systemctl that signals the test's processes.
func (s *ownerSite) rotate(t *testing.T) {
	t.Helper()
	testutil.WriteFile(t, s.path("systemctl"), fmt.Sprintf(`#!/bin/sh
case $* in
"reload vault.service") kill -HUP %d ;;
"kill --signal=HUP signet.service") kill -HUP %d ;;
*) exit 1 ;;
esac
`, s.stack.Vault.PID(), s.stack.Signet(0).PID()))
	s.relocate(t, replicaHost, testutil.WriteIn(t, s.path(replicaHost), "rotate.conf", doctest.Read(t, "deploy/package/logrotate.conf").Text))
	s.run(t, replicaHost, "chmod +x ../systemctl; /usr/sbin/logrotate --state state --force rotate.conf").Want(t, 0)
	s.run(t, vaultHost, "$(cut -d ' ' -f 7- /etc/cron.d/vault-logrotate) --force").Want(t, 0)
	harness.Eventually(t, time.Minute, "both logs have a rotated file and a new one", func() bool {
		issueOnEachReplica(t, s.stack)
		return s.run(t, vaultHost, `ls "$A" "$A".1* "$B" "$B".1`, "A="+s.vaultLog, "B="+s.records).Code == 0
	})
}

// logLongLine makes a request whose entries in Vault's log exceed 5 MB, because Vault does not
// hash the names of fields.
func (s *ownerSite) logLongLine(t *testing.T) {
	t.Helper()
	fields := map[string]int{}
	for n := range 550 { // OpenBao accepts 1,000 strings
		fields[fmt.Sprintf("%010000d", n)] = n
	}
	s.stack.Vault.Must(t, http.MethodPut, "cubbyhole/large", fields)
	for line := range readLineSet(t, []string{s.vaultLog}) {
		if len(line) > 5<<20 {
			return
		}
	}
	t.Fatal("Vault's log has no line of 5 MB")
}

// wantCleanWithCutFiles runs the job on files like those of an ordinary night: the replica's
// start is in the archive, and the collector is in the middle of a line.
func (s *ownerSite) wantCleanWithCutFiles(t *testing.T, period string) {
	t.Helper()
	s.run(t, auditHost, `cd /srv/logs; cp -r recent whole; set -- recent/*; rm -r "$1"
for file in recent/*/*.records.log recent/*/*.audit.log; do tail -n 1 "$file" | head -c 100 >> "$file"; done`).Want(t, 0)
	s.runUnit(t, period).Want(t, exitClean, "no findings")
	s.run(t, auditHost, "cd /srv/logs; rm -r recent; mv whole recent").Want(t, 0)
}

// recoverLostLines removes lines from both copies, and restores them as the manual says.
func (s *ownerSite) recoverLostLines(t *testing.T, period string) {
	t.Helper()
	s.run(t, auditHost, "sed -i 500,600d /srv/logs/recent/*/*.records.log; sed -i 800,900d /srv/logs/recent/*/*.audit.log").Want(t, 0)
	// On a fast machine, the gap is within the default margin of the log's start or end.
	s.runUnit(t, period+" --margin 100ms").Want(t, exitFindings, "broken_chain", "unsigned_record")

	runbook := doctest.Read(t, "docs/audit/lost-lines.md")
	script := doctest.Replace(t, "restore.sh", doctest.Read(t, "docs/examples/audit/restore.sh").Text, "-g signet ", "")
	for host, log := range map[string]string{replicaHost: "signet", vaultHost: "vault"} {
		const command = "restore.sh audit.example.com"
		today := time.Now().UTC().Format(dayDirectory)
		arguments := runbook.BlockWith(t, command, "sh restore.sh", "set --", "signet app1", log+" "+host, "20261115", today)
		out := s.run(t, auditHost, arguments+script).Want(t, 0).Stdout
		runbook.SampleOf(t, command, "20261115/signet.app1", today+"/"+log+"."+host).WantSamples(t, out)
	}
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit reconcile", "--since 2026-11-15 --until 2026-11-16", period+` --audit-device spare --vault-log "$SPARE/*"`),
		"SPARE="+s.path(vaultHost, "var/log/vault-spare")).Want(t, exitClean, "no findings")
	s.runUnit(t, period).Want(t, exitClean, "no findings")
	s.run(t, auditHost, "gunzip /srv/logs/recent/*/*.gz").Want(t, 0) // for awaitCopy
}

// acceptFinding requires the job to fail until the period's only finding is accepted. It returns the
// finding's ID.
func (s *ownerSite) acceptFinding(t *testing.T, period string) string {
	t.Helper()
	id := submatches(t, `(?s)IDs: `+uuidPattern+`.*`, s.runUnit(t, period).Want(t, exitFindings, "undeclared_signature").Stdout, 1)[0]
	s.run(t, auditHost, "echo '"+id+", a drill' > /etc/signet/accepted").Want(t, 0) // its day has not ended
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit reconcile", "--since 2026-11-15 --until 2026-11-16", period+" --all")).Want(t, exitClean, "a drill")
	return id
}

func (s *ownerSite) accept(t *testing.T, id, reason string) {
	t.Helper()
	s.run(t, auditHost, s.auditing.BlockWith(t, "FINDING_ID", "FINDING_ID", id, "REASON", reason), "SUDO_USER=Ada").Want(t, 0)
}

// resolveFailedNight enables the schedule, and closes an open day. No day has ended since the test
// began, so it dates the evidence of the forged signature back to a day that has no other lines.
func (s *ownerSite) resolveFailedNight(t *testing.T, day time.Time, forged, evidence string) {
	t.Helper()
	date, until := day.Format(time.DateOnly), "--until "+day.AddDate(0, 0, 1).Format(time.DateOnly)
	evidence = regexp.MustCompile(`"time":"[^"]*"`).ReplaceAllString(evidence, `"time":"`+date+`T12:00:00Z"`)
	s.run(t, auditHost, `mkdir -p /srv/logs/recent/$DAY; printf %s "$LINES" > /srv/logs/recent/$DAY/vault.vault1.audit.log
sed -i 's/^  since: .*/  since: `+date+`T00:00:00Z/' /etc/signet/signet.yaml
printf 'FLAGS="`+until+`"' > /etc/signet/reconcile
printf '# no newline' > /etc/signet/accepted`, "DAY="+day.Format(dayDirectory), "LINES="+evidence).Want(t, 0)
	s.run(t, auditHost, s.guide.BlockWith(t, "signet-audit-reconcile.timer")).Want(t, 0)

	list := s.auditing.BlockWith(t, "--max-days 0", "\n", " "+until)
	s.runUnit(t, "").Want(t, exitFindings)
	s.run(t, auditHost, list).Want(t, exitFindings, date+" open: possible misuse", "undeclared_signature", "ID "+forged)
	s.accept(t, forged, "a drill")
	gap := s.runUnit(t, "").Want(t, exitInconclusive, date+" open: inconclusive")
	s.accept(t, regexp.MustCompile(`day:`+date+`:\w+`).FindString(gap.Stdout), "a planned shutdown")
	s.runUnit(t, "").Want(t, exitClean)
	s.run(t, auditHost, list+" --all").Want(t, exitClean, date+" accepted", "Ada", "a planned shutdown")
}

// wantForeignKeyRejected points each shipper at the other log's port.
func (s *ownerSite) wantForeignKeyRejected(t *testing.T) {
	t.Helper()
	swap := strings.NewReplacer(`"`+s.signetPort+`"`, `"`+s.vaultPort+`"`, `"`+s.vaultPort+`"`, `"`+s.signetPort+`"`)
	file := s.path(auditHost, "etc/rsyslog.d/audit-collector.conf")
	testutil.WriteFile(t, file, swap.Replace(string(testutil.ReadFile(t, file))))
	s.run(t, auditHost, "rm -r /srv/logs").Want(t, 0)
	s.start(t, auditHost)
	for _, port := range []string{s.signetPort, s.vaultPort} {
		harness.Eventually(t, shippingTimeout, "the collector rejects the key on port "+port, func() bool {
			issueOnEachReplica(t, s.stack)
			return strings.Contains(s.running[auditHost].Log(), "imrelp["+port+"]: authentication error")
		})
	}
	if files := s.glob(t, auditHost, "srv/logs/recent/*/*"); len(files) > 0 {
		t.Errorf("a shipper wrote to the other log: %s", files)
	}
}
