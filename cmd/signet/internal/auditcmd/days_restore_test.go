package auditcmd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// remoteCommands stands in for the connections to a log's source and to the archive. SOURCE and
// ARCHIVE name the way in which each fails. restore.sh is sourced, so that it finds these functions.
const remoteCommands = `sudo() { "$@"; }
from_source() {
	case ${SOURCE:-} in
	down) return 255 ;;
	cut) "$@" | head -c 300; return 255 ;;
	esac
	"$@"
}
to_archive() {
	case ${ARCHIVE:-} in
	down) return 255 ;;
	cut) head -c 100 | "$@"; return 255 ;;
	esac
	"$@"
}
relocate() {
	eval "$(printf %s "$*" | sed "s|/var/log|source|; s|/vault/audit/shipped.log|source/vault/log|; s|/srv/logs|logs|; s|-g signet|-g $(id -g)|")"
}
ssh() (
	case $1 in
	audit.example.com) shift; to_archive relocate "$@" ;;
	app1) shift; from_source relocate "$@" ;;
	*) exit 255 ;;
	esac
)
kubectl() (
	case $2:$3:$4:${5:-} in
	signet:logs:pod/*) from_source cat source/signet/log ;;
	signet:exec:-i:deploy/audit-collector) shift 8; cd logs; to_archive "$@" ;;
	vault:exec:pod/*) shift 9; from_source relocate "$@" ;;
	*) exit 1 ;;
	esac
)
sh() (
	[ "$1" = restore.sh ] || exec sh "$@"
	shift
	. "$EXAMPLES/audit/restore.sh"
)
`

func needRunbookTools(t *testing.T) {
	t.Helper()
	realtest.NeedLinux(t, "GNU tools")
	realtest.NeedProgram(t, "gzip", "zcat")
	realtest.NeedProgram(t, "coreutils", "install")
}

// runbookBlock returns the runbook's block that contains text.
func (c *collector) runbookBlock(text string, oldnew ...string) string {
	c.t.Helper()
	return doctest.Read(c.t, "docs/audit/lost-lines.md").BlockWith(c.t, text, oldnew...)
}

// copyCommand returns the runbook's command that copies a log with tool, for March 2.
func (c *collector) copyCommand(tool, log string) string {
	c.t.Helper()
	if tool == "ssh" {
		return c.runbookBlock("restore.sh audit.example.com", " signet ", " "+log+" ", "20261115", "20260302")
	}
	return c.runbookBlock("restore.sh deploy/", " vault ", " "+log+" ", "20261115", "20260302")
}

// runRunbook runs commands in a shell without pipefail, as an operator's is, and returns their
// output. Its callers evaluate the commands by their effect.
func (c *collector) runRunbook(commands ...string) string {
	c.t.Helper()
	needRunbookTools(c.t)
	realtest.NoCache(c.t)

	script := strings.Join(commands, "\n")
	cmd := exec.CommandContext(c.t.Context(), "sh", "-c", remoteCommands+script)
	cmd.Env = append(os.Environ(), "EXAMPLES="+filepath.Join(testutil.Root(), "docs/examples"), "TMPDIR="+c.t.TempDir())
	out, err := cmd.CombinedOutput()
	c.t.Logf("%.60q: %v\n%s", script, err, out)
	return string(out)
}

// restore copies the lines from the given time onward into the directory of March 2.
func (c *collector) restore(tool, fault string, from time.Time) {
	c.t.Helper()
	originals := map[string]string{}
	for _, lines := range c.chunks {
		if log, _, _ := strings.Cut(lines.file, "."); !lines.at.Before(from) {
			originals[log] += lines.text
		}
	}
	for log, text := range originals {
		c.must(os.MkdirAll("source/"+log, 0o700))
		c.writeFile("source/"+log+"/log", text)
	}

	for _, log := range []string{"signet", "vault"} {
		c.runRunbook(fault, c.copyCommand(tool, log))
	}
}

// wantCopies checks how many restored copies the job's patterns match.
func (c *collector) wantCopies(want int) {
	c.t.Helper()
	if got, err := filepath.Glob("logs/*/*/[sv]*.restored.*"); err != nil || len(got) != want {
		c.t.Fatalf("got the copies %q and the error %v, want %d copies", got, err, want)
	}
}

func TestRestoredLinesCloseTheDay(t *testing.T) {
	for _, tool := range []string{"ssh", "kubectl"} {
		t.Run(tool, func(t *testing.T) {
			c := newCollector(t, 2)
			c.delay("vault", march(2, 11), march(2, 13), never)
			c.night(3, clitest.ExitFailed, "clean open")
			c.restore(tool, "", march(2, 0))
			c.wantCopies(2)
			clitest.WantContains(t, c.audit(clitest.ExitOK, "days --until 2026-03-03"), "2 clean, 0 accepted, 0 open")
			c.audit(clitest.ExitOK, "report --reconcile --since 2026-03-02 --until 2026-03-03 --out report.html")
		})
	}
}

func TestRestoredDayFailsUntilAccepted(t *testing.T) {
	c := newCollector(t, 2)
	c.delay("signet", march(2, 11), march(2, 13), never)
	c.deliver(march(3, 3))
	c.audit(clitest.ExitFound, "days --until 2026-03-03")

	c.restore("ssh", "", march(2, 0))
	out := c.audit(clitest.ExitFound, "days --until 2026-03-03")
	clitest.WantContains(t, out, "clean now")

	id := regexp.MustCompile(`day:2026-03-02:\w+`).FindString(out)
	c.audit(clitest.ExitOK, "accept "+id+" --by Ada --reason restored")
	c.audit(clitest.ExitOK, "days --until 2026-03-03")
}

// A copy under another name would look like success, but the job would never read it.
func TestRestoreRejectsWrongVariables(t *testing.T) {
	for arguments, want := range map[string]string{
		"audit.example.com signet app1 2026-03-02":    "DAY must look like",
		"audit.example.com signet app1 2026032":       "DAY must look like",
		"audit.example.com signet app1 202603020":     "DAY must look like",
		"audit.example.com signet app1 02032026":      "DAY must look like",
		"audit.example.com signet app1 ''":            "DAY must look like",
		"audit.example.com openbao app1 20260302":     "must be signet or vault",
		"audit.example.com signet 'app1; x' 20260302": "is not a host, a pod or a file",
		"audit.example.com signet -V 20260302":        "is not a host, a pod or a file",
		"audit.example.com signet app1 20260302 3d":   "AGE must be a number",
		"-V signet app1 20260302":                     "is not a host name",
		"signet app1 20260302":                        "usage:",
	} {
		t.Run(arguments, func(t *testing.T) {
			c := newCollector(t, 0)

			out := c.runRunbook("sh restore.sh "+arguments, `echo "exit code $?"`)

			clitest.WantContains(t, out, want, "exit code 1")
		})
	}
}

// The originals may expire before the audit host is back.
func TestRestoreKeepsTheCopyUntilItIsStored(t *testing.T) {
	c := newCollector(t, 2)
	c.deliver(march(3, 3))
	c.must(os.MkdirAll("source/signet", 0o700))
	c.writeFile("source/signet/log", "a line\n")

	out := c.runRunbook("ARCHIVE=down", c.copyCommand("ssh", "signet"))
	kept := regexp.MustCompile(`with (.+) as SOURCE`).FindStringSubmatch(out)
	if kept == nil {
		t.Fatalf("got %q, want the path of the copy", out)
	}
	out = c.runRunbook("SOURCE=down", strings.Replace(c.copyCommand("ssh", "signet"), "app1", "'"+kept[1]+"'", 1), `ls "$TMPDIR"`)

	c.wantCopies(1)
	if !regexp.MustCompile(`^restored recent/20260302/signet\.app1\.restored\.\S+\n$`).MatchString(out) {
		t.Errorf("got %q, want only the name of the restored file, and no temporary file", out)
	}
}

// The kubelet and logrotate compress older files, and the job cannot read a file that was
// compressed twice.
func TestCompressedFileIsRestored(t *testing.T) {
	c := newCollector(t, 2)
	c.delay("vault", march(2, 11), march(2, 13), never)
	c.night(3, clitest.ExitFailed, "clean open")
	var original strings.Builder
	for _, lines := range c.chunks {
		if strings.HasPrefix(lines.file, "vault.") {
			original.WriteString(lines.text)
		}
	}
	c.writeFile("audit.log.2", original.String())

	c.runRunbook("gzip audit.log.2", strings.Replace(c.copyCommand("ssh", "vault"), "app1", "./audit.log.2.gz", 1))

	clitest.WantContains(t, c.audit(clitest.ExitOK, "days --until 2026-03-03"), "2 clean, 0 accepted, 0 open")
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	for _, tool := range []string{"ssh", "kubectl"} {
		t.Run(tool, func(t *testing.T) {
			c := newCollector(t, 2)
			id, _ := c.forge(march(2, 12).Add(time.Minute))
			c.delay("vault", march(2, 11), march(2, 13), never)
			c.deliver(march(3, 3))
			fail := func(wantCopies int) {
				for _, fault := range []string{"SOURCE=down", "SOURCE=cut", "ARCHIVE=down", "ARCHIVE=cut"} {
					c.restore(tool, fault, march(2, 0))
					c.wantCopies(wantCopies)
				}
			}
			fail(0)
			c.audit(clitest.ExitFailed, "days --until 2026-03-03")
			c.restore(tool, "", march(2, 0))
			fail(2)
			clitest.WantContains(t, c.audit(clitest.ExitFound, "days --until 2026-03-03"), id)
		})
	}
}

func TestUnreadableOriginalIsNotRestored(t *testing.T) {
	c := newCollector(t, 2)
	c.deliver(march(3, 3))
	for _, log := range []string{"signet", "vault"} {
		c.must(os.MkdirAll("source/"+log, 0o700))
		c.writeFile("source/"+log+"/log.2.gz", "\x1f\x8b\x08")
	}
	c.restore("ssh", "", march(2, 0))
	c.wantCopies(0)
}

// An empty copy would look like success while the originals expire.
func TestEmptySourceIsNotRestored(t *testing.T) {
	c := newCollector(t, 2)
	c.deliver(march(3, 3))
	for _, log := range []string{"signet", "vault"} {
		c.must(os.MkdirAll("source/"+log, 0o700))
		c.writeFile("source/"+log+"/log", "")
	}
	for _, tool := range []string{"ssh", "kubectl"} {
		c.restore(tool, "", never)
		c.wantCopies(0)
	}
}

// newDailyPods is like newCollector, but each of three days has its own replica, so that a lost day
// breaks no hash chain.
func newDailyPods(t *testing.T) *collector {
	t.Helper()
	c := newCollector(t, 0)
	c.chunks = nil
	for day := 1; day <= 3; day++ {
		c.now, c.records = march(day, 0).Add(time.Second), recordstest.Chain{Replica: fmt.Sprint("pod-", day)}
		c.addRecord(audit.Record{Event: audit.EventStart})
		for i, at := range []time.Time{c.now, march(day, 12), march(day, 24).Add(-time.Second)} {
			c.now = at
			c.issue(3*day + i)
			if i == 2 {
				c.addRecord(audit.Record{Event: audit.EventStop})
			}
			c.chunks = append(c.chunks, &chunk{"signet.host", c.records.Text(), at, at}, &chunk{"vault.active", c.vaultLog.String(), at, at})
			c.records.Lines = nil
			c.vaultLog.Reset()
		}
	}
	return c
}

func TestRestoreWithoutTheDayLetsNoCommandPass(t *testing.T) {
	c := newDailyPods(t)
	c.delay("", march(2, 0), march(3, 0), never)
	c.deliver(march(4, 3))
	c.restore("ssh", "", march(3, 0))
	c.wantCopies(2)
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "days --until 2026-03-03"), "2026-03-02 open")
	for _, command := range []string{"reconcile", "report --reconcile --out report.html", "tokens"} {
		c.audit(clitest.ExitFailed, command+" --since 2026-03-02 --until 2026-03-03")
	}
}

func TestTruncatedArchiveIsRepaired(t *testing.T) {
	needRunbookTools(t)
	for _, name := range []string{"signet.host", "vault.active"} {
		t.Run(name, func(t *testing.T) {
			const dir = "logs/recent/20260302"
			c := newCollector(t, 2)
			c.deliver(march(3, 3))
			// The cut falls within the last line. The day keeps another shipped file, because these
			// sparse logs cannot prove a day that has only restored ones.
			const truncate = `gzip < "$0" | head -c -30 > "$0.gz"; head -n 2 "$0" > "$0.early"; rm "$0"`
			c.must(exec.CommandContext(t.Context(), "sh", "-ec", truncate, dir+"/"+name).Run())
			c.audit(clitest.ExitFailed, "days --until 2026-03-03")

			c.restore("ssh", "", march(2, 0))
			for range 2 { // a second run must keep the first one's result
				c.runRunbook(c.runbookBlock("NAME.gz", "DIRECTORY", dir, "NAME", name))
			}
			repaired, _ := filepath.Glob(dir + "/" + name + ".restored.*.log") // the pattern is valid
			if len(repaired) != 1 {
				t.Fatalf("got the repaired files %q, want one", repaired)
			}
			if lines, err := os.ReadFile(repaired[0]); err != nil || !strings.Contains(string(lines), "\n") {
				t.Fatalf("got %q and the error %v, want the readable lines", lines, err)
			}
			c.audit(clitest.ExitOK, "days --until 2026-03-03")
		})
	}
}
