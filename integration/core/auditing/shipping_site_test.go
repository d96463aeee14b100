package auditing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// The hosts of docs/audit/hosts.md.
const (
	auditHost   = "audit.example.com"
	replicaHost = "app1"
	vaultHost   = "vault1"
)

// shippingTimeout leaves a busy machine time for rsyslog's longest pause between retries.
const shippingTimeout = 3 * time.Minute

// A site follows docs/audit/hosts.md. Each host is a directory with its own rsyslog process.
// Nothing runs under systemd or as another user.
type site struct {
	guide    doctest.Page
	auditing doctest.Page // the guide that follows
	dir      string
	rsyslogd string
	running  map[string]*harness.Child

	vaultLog, records     string // the originals
	signetPort, vaultPort string // the collector's
}

func newSite(t *testing.T) *site {
	t.Helper()
	realtest.NeedLinux(t, "rsyslog and GNU tools")
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "openssl", "openssl")
	probe := testutil.TempFile(t, "relp.conf", `module(load="omrelp") action(type="omfile" file="/dev/null")`)

	s := &site{
		guide:      doctest.Read(t, "docs/audit/hosts.md"),
		auditing:   doctest.Read(t, "docs/audit/using.md"),
		dir:        t.TempDir(),
		rsyslogd:   harness.NeedProgram(t, "rsyslog-relp", "/usr/sbin/rsyslogd", "-N1", "-f", probe),
		running:    map[string]*harness.Child{},
		signetPort: strings.TrimPrefix(harness.FreeAddr(t), "127.0.0.1:"),
		vaultPort:  strings.TrimPrefix(harness.FreeAddr(t), "127.0.0.1:"),
	}

	harness.InstallVaultCommand(t, s.dir)
	if err := os.Symlink(harness.SignetForCommands(t), s.path("signet")); err != nil {
		t.Fatal(err)
	}

	for _, host := range []string{auditHost, replicaHost, vaultHost} {
		for _, dir := range []string{"etc/signet", "etc/cron.d", "var/lib/signet", "var/lib/signet-audit", "var/log/signet", "var/spool/rsyslog"} {
			if err := os.MkdirAll(s.path(host, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}

	return s
}

func (s *site) path(elements ...string) string {
	return filepath.Join(s.dir, filepath.Join(elements...))
}

// systemPath matches the start of a path that belongs in a host's directory.
var systemPath = regexp.MustCompile(`(?m)(^|[ '"=])/(etc|srv|var/(?:lib|log|spool))\b`)

// hostCommands replaces the commands that need a real host. Like the real sudo, this one
// withholds the caller's Vault token without -E. The audit commands get the configuration that
// they would fall back to. An installer only writes its files, in the host's directory.
const hostCommands = `ssh() (cd "../$1" && shift && if [ $# = 1 ]; then eval "$1"; else "$@"; fi)
sudo() (
	if [ "$1" = -E ]; then shift; else unset VAULT_ADDR VAULT_TOKEN; fi
	case $1 in
	apt-get | systemctl) exit 0 ;;
	-u) shift 2 ;;
	sh) if [ "${2:-}" = -ec ]; then exec "$@"; fi
		shift; sed -E '/apt-get |^systemctl /d; s/rsyslogd -N1/true/; /^(install|\[ -s) /s| /etc/| etc/|' "$@" | sh; exit ;;
	esac
	case $* in *--config*) ;; "signet audit "*) set -- "$@" --config etc/signet/signet.yaml ;; esac
	"$@"
)
`

// run runs the guide's commands on a host.
func (s *site) run(t *testing.T, host, commands string, env ...string) harness.Result {
	t.Helper()
	commands = systemPath.ReplaceAllString(commands, "$1./$2")
	commands = strings.ReplaceAll(commands, "/usr/share/doc/signet", `"$DOC"`)
	env = append(env, "DOC="+testutil.Root(), "PATH="+s.dir+":"+os.Getenv("PATH"))
	return harness.Command{Program: "sh", Dir: s.path(host), Env: env}.Run(t, "-euc", hostCommands+commands)
}

// relocate rewrites an installed file for the test's paths, ports and group.
func (s *site) relocate(t *testing.T, host, file string) {
	t.Helper()
	text := strings.NewReplacer(
		"/var/log/signet/issuance.jsonl", s.records,
		`type="imrelp"`, `type="imrelp" address="127.0.0.1"`,
		`"2514"`, `"`+s.signetPort+`"`,
		`"2515"`, `"`+s.vaultPort+`"`,
		`Group="signet"`, fmt.Sprintf(`GroupNum="%d"`, os.Getgid()),
	).Replace(string(testutil.ReadFile(t, file)))
	testutil.WriteFile(t, file, systemPath.ReplaceAllString(text, "${1}"+s.path(host)+"/$2"))
}

// install sets up shipping. config is the path of the replica's signet.yaml, and namespace is empty
// for Vault's owner.
func (s *site) install(t *testing.T, config, namespace string) {
	t.Helper()
	testutil.WriteFile(t, s.path(replicaHost, "etc/signet/signet.yaml"), testutil.ReadFile(t, config))
	commands := s.guide.BlockWith(t, "prepare.sh", auditHost, "127.0.0.1", "/var/log/vault/audit.log", s.vaultLog+" "+namespace)
	for _, text := range []string{"sh collector.sh", "< signet.sh", "< vault.sh"} {
		commands += s.guide.BlockWith(t, text)
	}
	s.run(t, auditHost, commands).Want(t, 0, "each contains a private key")
	s.relocate(t, auditHost, s.path(auditHost, "etc/cron.hourly/signet-archive"))
	for _, host := range []string{auditHost, replicaHost, vaultHost} {
		// As in Debian's file, an input module precedes the included files.
		testutil.WriteFile(t, s.path(host, "etc/rsyslog.conf"), `global(processInternalMessages="on")
module(load="immark")
$WorkDirectory /var/spool/rsyslog
$IncludeConfig /etc/rsyslog.d/*.conf
*.* /var/log/syslog
`)
		for _, file := range append(s.glob(t, host, "etc/rsyslog.d/*.conf"), s.path(host, "etc/rsyslog.conf")) {
			s.relocate(t, host, file)
		}
		s.start(t, host)
	}
}

// giveLogin configures the audit host, after applying [doctest.Replace] to the guide's commands.
func (s *site) giveLogin(t *testing.T, oldnew ...string) harness.Result {
	t.Helper()
	result := s.run(t, replicaHost, s.guide.BlockWith(t, "SETUP_TOKEN", oldnew...)).Want(t, 0)
	s.relocate(t, auditHost, s.path(auditHost, "etc/signet/signet.yaml"))
	return result
}

func (s *site) glob(t *testing.T, host, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(s.path(host, pattern))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func (s *site) start(t *testing.T, host string) {
	t.Helper()
	s.running[host] = harness.StartChild(t, "rsyslog-"+host, s.rsyslogd, "-n", "-i", "NONE", "-f", s.path(host, "etc/rsyslog.conf"))
}

// readLineSet returns the complete lines in the files.
func readLineSet(t *testing.T, files []string) map[string]bool {
	t.Helper()
	lines := map[string]bool{}
	for _, file := range files {
		for line := range strings.Lines(string(testutil.ReadFile(t, file))) {
			if strings.HasSuffix(line, "\n") {
				lines[line] = true
			}
		}
	}
	return lines
}

// awaitCopy waits until the collector's copy of the named log has every line that is now in
// the original, or in a file whose name extends the original's.
func (s *site) awaitCopy(t *testing.T, event, name, original string) {
	t.Helper()
	files, err := filepath.Glob(original + "*")
	missing := readLineSet(t, files)
	if err != nil || len(missing) == 0 {
		t.Fatalf("%s has no lines: %v", original, err)
	}

	var lastSize int64
	harness.Eventually(t, shippingTimeout, "the copy of "+name+" is complete after "+event, func() bool {
		copies := s.glob(t, auditHost, "srv/logs/recent/*/"+name+".*")
		var size int64
		for _, file := range copies {
			if info, err := os.Stat(file); err == nil {
				size += info.Size()
			}
		}
		if size != lastSize { // reading growing files would only slow rsyslog down
			lastSize = size
			return false
		}
		for line := range readLineSet(t, copies) {
			delete(missing, line)
		}
		return len(missing) == 0
	})
}

// periodSince returns the flags that select the time from start until now.
func periodSince(start time.Time) string {
	return "--since " + start.Format(time.RFC3339Nano) + " --until " + time.Now().Format(time.RFC3339Nano)
}

// runNow runs the guide's command for a short period.
func (s *site) runNow(t *testing.T, period string) harness.Result {
	t.Helper()
	const printed = "--since 2026-11-15 --until 2026-11-16"
	return s.run(t, auditHost, s.auditing.BlockWith(t, printed, printed, period))
}

// runUnit runs the packaged unit's command with its environment file. A period that is not empty is
// reconciled in place of the days, none of which need have ended. Like systemd, the shell splits
// variables but does not expand their patterns.
func (s *site) runUnit(t *testing.T, period string) harness.Result {
	t.Helper()
	unit := doctest.Read(t, "deploy/package/signet-audit-reconcile.service")
	setting := func(prefix string) string { return submatches(t, `(?m)^`+prefix+`(.*)`, unit.Text, 1)[0] }
	command := setting("ExecStart=/usr/bin/")
	if period != "" {
		command = doctest.Replace(t, unit.Name, command, "audit days", "audit reconcile "+period)
	}
	return s.run(t, auditHost, fmt.Sprintf("set -f +u; [ ! -e %[1]s ] || . %[1]s; %[2]s", setting("EnvironmentFile=-"), command))
}
