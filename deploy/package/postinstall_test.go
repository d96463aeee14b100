package package_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// fakePrograms replaces every program that postinstall.sh runs. $ACTIVE lists the running units. If
// the arguments of signet start with $COMMAND, it prints $OUTPUT and exits with $CODE. Only a check with
// the service's settings sees that problem.
const fakePrograms = `
sysusers() { :; }
tmpfiles() { :; }
signet() {
	[ "$as_service" ] || return 0
	case "$* " in "$COMMAND "*) echo "$OUTPUT"; return "$CODE"; esac
	case "$* " in "audit status -o json "*) echo '{"blind": "no line has arrived"}'; return 1; esac
}
systemdrun() {
	for want in User=signet 'Environment="PASSWORD=a $b"' EnvironmentFile=-/etc/signet/environment; do
		printf '%s\n' "$@" | grep -qFx -- "--property=$want" || return 1
	done
	while [ "$1" != signet ]; do
		case $1 in
		--property=StandardOutput=file:*) file=${1#*:} ;;
		esac
		shift
	done
	as_service=yes "$@" >"$file"
}
systemctl() {
	case $1 in
	show) printf '%s\n' User=signet 'Environment="PASSWORD=a \$b"' 'EnvironmentFiles=/etc/signet/environment (ignore_errors=yes)' ;;
	is-active) case $ACTIVE in *"$3"*) ;; *) return 3; esac ;;
	try-restart) echo "restarted $*" ;;
	esac
}
`

func TestUpgradeRestartsOnlyAfterChecksPass(t *testing.T) {
	t.Parallel()
	const (
		replica, keeper       = "signet.service", "signet-keeper.service"
		watch                 = "signet-audit-watch.service"
		dpkg, rpm             = "configure", "2"
		dpkgAdvice, rpmAdvice = "dpkg --configure signet", "systemctl try-restart"
	)
	type result struct{ command, output, code string }
	var (
		invalid       = result{"serve", "signet.yaml:3: the problem", "3"}
		invalidKeeper = result{"keeper", "signet.yaml:3: the problem", "3"}
		invalidWatch  = result{"audit status", "signet.yaml:3: the problem", "1"}
	)

	for name, c := range map[string]struct {
		arg, active string
		result      result
		wantAdvice  string // empty if the services must restart
	}{
		"valid":                  {arg: dpkg, active: replica + keeper},
		"invalid":                {arg: dpkg, active: replica, result: invalid, wantAdvice: dpkgAdvice},
		"invalid with RPM":       {arg: rpm, active: replica, result: invalid, wantAdvice: rpmAdvice},
		"keeper without clients": {arg: dpkg, active: keeper, result: invalid},
		"invalid keeper":         {arg: dpkg, active: keeper, result: invalidKeeper, wantAdvice: dpkgAdvice},
		"no keeper":              {arg: dpkg, active: replica, result: invalidKeeper},
		"blind watch":            {arg: dpkg, active: watch, result: invalid},
		"invalid watch":          {arg: dpkg, active: watch, result: invalidWatch, wantAdvice: dpkgAdvice},
		"no watch":               {arg: dpkg, active: replica, result: invalidWatch},
		"stopped replica":        {arg: dpkg, result: invalid},
	} {
		t.Run(name, func(t *testing.T) {
			script := fakePrograms + strings.NewReplacer(
				"systemd-sysusers", "sysusers",
				"systemd-tmpfiles", "tmpfiles",
				"systemd-run", "systemdrun",
				"/run/systemd/system", "/",
				"/run/signet-check", "report",
				"/usr/bin/signet", "signet",
			).Replace(string(testutil.ReadFile(t, "postinstall.sh")))

			cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "postinstall", c.arg)
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), "ACTIVE="+c.active, "COMMAND="+c.result.command, "OUTPUT="+c.result.output, "CODE="+c.result.code)
			out, err := cmd.CombinedOutput()

			valid := c.wantAdvice == ""
			expect.Equal(t, "succeeded", err == nil, valid)
			expect.Equal(t, "restarted", strings.Contains(string(out), "restarted try-restart "+replica+" "+keeper+" "+watch), valid)
			showed := c.result.output != "" && strings.Contains(string(out), c.result.output)
			expect.Equal(t, "showed the problem", showed, !valid)
			if !strings.Contains(string(out), c.wantAdvice) {
				t.Errorf("got %q, want it to contain %q", out, c.wantAdvice)
			}
		})
	}
}
