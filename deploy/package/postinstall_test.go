package package_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// fakePrograms replaces every program that postinstall.sh runs. $ACTIVE lists the running units, and
// the check fails if its arguments start with $REJECTED.
const fakePrograms = `
sysusers() { :; }
tmpfiles() { :; }
signet() {
	case "$* " in "$REJECTED "*) echo "signet.yaml:3: the problem" >&2; return 3; esac
}
systemctl() {
	case $1 in
	is-active) case $ACTIVE in *"$3"*) ;; *) return 3; esac ;;
	try-restart) echo restarted ;;
	esac
}
`

func TestUpgradeRestartsOnlyWithValidConfiguration(t *testing.T) {
	t.Parallel()
	const (
		replica, keeper = "signet.service", "signet-keeper.service"
		dpkg, rpm       = "configure", "2"
		variable        = "redis: {password: {env: REDIS_PASSWORD}}"
	)

	for name, c := range map[string]struct {
		arg, active, config, rejected string
		wantAdvice                    string // empty if the services must restart
	}{
		"valid":                  {arg: dpkg, active: replica + keeper},
		"invalid":                {arg: dpkg, active: replica, rejected: "serve", wantAdvice: "dpkg --configure signet"},
		"invalid with RPM":       {arg: rpm, active: replica, rejected: "serve", wantAdvice: "systemctl try-restart"},
		"keeper without clients": {arg: dpkg, active: keeper, rejected: "serve"},
		"invalid keeper":         {arg: dpkg, active: keeper, rejected: "keeper", wantAdvice: "dpkg --configure signet"},
		"no keeper":              {arg: dpkg, active: replica, rejected: "keeper"},
		"invalid secret":         {arg: dpkg, active: replica, rejected: "serve --check --config", wantAdvice: "dpkg --configure signet"},
		"unset variable":         {arg: dpkg, active: replica, config: variable, rejected: "serve --check --config"},
	} {
		t.Run(name, func(t *testing.T) {
			config := filepath.Join(t.TempDir(), "signet.yaml")
			testutil.WriteFile(t, config, c.config)
			script := fakePrograms + strings.NewReplacer(
				"systemd-sysusers", "sysusers",
				"systemd-tmpfiles", "tmpfiles",
				"/run/systemd/system", "/",
				"/usr/bin/signet", "signet",
				"/etc/signet/signet.yaml", `"$CONFIG"`,
			).Replace(string(testutil.ReadFile(t, "postinstall.sh")))

			cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "postinstall", c.arg)
			cmd.Env = append(os.Environ(), "ACTIVE="+c.active, "REJECTED="+c.rejected, "CONFIG="+config)
			out, err := cmd.CombinedOutput()

			valid := c.wantAdvice == ""
			expect.Equal(t, "succeeded", err == nil, valid)
			expect.Equal(t, "restarted", strings.Contains(string(out), "restarted"), valid)
			expect.Equal(t, "showed the problem", strings.Contains(string(out), "the problem"), !valid)
			if !strings.Contains(string(out), c.wantAdvice) {
				t.Errorf("got %q, want it to contain %q", out, c.wantAdvice)
			}
		})
	}
}
