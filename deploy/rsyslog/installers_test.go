package rsyslog_test

import (
	"strings"
	"testing"

	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// aptGet fails as on a new cloud image, which has no package lists. With OFFLINE, the host has the
// packages but no mirror.
const aptGet = `#!/bin/sh
case $1:${OFFLINE:-} in
update:) touch lists ;;
update:*) exit 100 ;;
install:) cat >/dev/null; [ -e lists ] ;;
esac`

// prepareHost runs the guide's prepare.sh command in a new directory, which then stands for a host.
// Its installers write to etc there.
func prepareHost(t *testing.T) (dir string) {
	t.Helper()
	realtest.NeedProgram(t, "openssl", "openssl")
	realtest.NeedProgram(t, "tar", "tar", "--owner=0", "--version")
	dir = t.TempDir()
	write(t, dir, "bin/apt-get", aptGet)
	write(t, dir, "bin/rsyslogd", "#!/bin/sh\n"+`[ -z "${INVALID:-}" ]`)
	write(t, dir, "bin/systemctl", "#!/bin/sh\ntouch restarted")
	prepare := doctest.Read(t, "docs/audit/hosts.md").BlockWith(t, "prepare.sh", "/usr/share/doc/signet/deploy/rsyslog", `"$EXAMPLE"`)
	if out, ok := shell(t, dir, prepare+`chmod +x bin/*; sed -i -E '/^(install|\[ -s) /s| /etc/| etc/|' *.sh`); !ok {
		t.Fatal(out)
	}
	return dir
}

func TestInstallers(t *testing.T) {
	t.Parallel()
	dir := prepareHost(t)

	for name, script := range map[string]string{
		"a new host gets the tar file's contents": `for role in collector signet vault; do
	rm -rf etc lists restarted; sh < $role.sh; test -e restarted
	mkdir $role; tar -xpf $role.tar -C $role; diff -r $role etc
	test "$(cd $role; stat -c '%a %n' */*)" = "$(cd etc; stat -c '%a %n' */*)"
done`,
		"a host with the packages needs no mirror": `OFFLINE=1 sh < signet.sh; test -e restarted`,
		"a second run keeps keep_days and repairs the rest": `sh collector.sh; rm etc/rsyslog.d/*.key
sed -i 's/^keep_days=$/keep_days=400 # a year/' etc/cron.hourly/signet-archive
sh collector.sh; grep -x 'keep_days=400 # a year' etc/cron.hourly/signet-archive; test -s etc/rsyslog.d/audit-collector.key`,
		"a truncated copy does nothing":           `if head -n -2 vault.sh | sh; then exit 1; fi; test ! -e etc; test ! -e lists`,
		"a rejected configuration is not started": `if INVALID=1 sh vault.sh; then exit 1; fi; test ! -e restarted`,
		"the guide adds a host from a tar file": `mkdir etc; touch lists; ssh() { shift 2; "$@"; }
` + doctest.Read(t, "docs/audit/hosts.md").BlockWith(t, "< signet.tar", "/etc", "etc", "rsyslog-relp", "rsyslog-relp </dev/null") + `
test -s etc/rsyslog.d/audit-signet.key; test -e restarted`,
	} {
		t.Run(name, func(t *testing.T) {
			if out, ok := shell(t, dir, "rm -rf etc lists restarted; set -x\n"+script); !ok {
				t.Error(out)
			}
		})
	}
}

// Deleting the tar files must leave no private key behind.
func TestPrepareWritesOnlyTarFilesByDefault(t *testing.T) {
	t.Parallel()
	realtest.NeedProgram(t, "openssl", "openssl")
	realtest.NeedProgram(t, "tar", "tar", "--owner=0", "--version")
	got, _ := shell(t, t.TempDir(), `sh "$EXAMPLE/prepare.sh" host /audit.log; for file in $(ls -A); do echo $file $(tar -tf $file); done`)
	want := `wrote collector.tar, signet.tar and vault.tar; each contains a private key
collector.tar @base.conf @collector.conf @collector.crt @collector.key cron.hourly/signet-archive
signet.tar @base.conf @signet.conf @signet.crt @signet.key @modules.conf
vault.tar @base.conf @vault.conf @vault.crt @vault.key @modules.conf
`
	if want = strings.ReplaceAll(want, "@", "rsyslog.d/audit-"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPrepareKeepsAnExistingInstaller(t *testing.T) {
	t.Parallel()
	out, ok := shell(t, t.TempDir(), `touch signet.sh; sh "$EXAMPLE/prepare.sh" --installers host /audit.log`)
	if ok || !strings.Contains(out, "signet.sh exists") {
		t.Errorf("got success %t and %q, want the existing file reported", ok, out)
	}
}
