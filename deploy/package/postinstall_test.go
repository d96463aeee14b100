package package_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"signet/testutil"
)

func TestUpgradeRestartsOnlyWithValidConfiguration(t *testing.T) {
	t.Parallel()
	// Shell functions replace every program that the script runs.
	const fakes = `
sysusers() { :; }
tmpfiles() { :; }
signet() { echo "signet.yaml:3: the problem" >&2; return "$CHECK"; }
systemctl() {
	case $1 in
	is-active) return "$ACTIVE" ;;
	try-restart) echo restarted ;;
	esac
}
`
	script := fakes + strings.NewReplacer(
		"systemd-sysusers", "sysusers", "systemd-tmpfiles", "tmpfiles", "/run/systemd/system", "/", "/usr/bin/signet", "signet",
	).Replace(string(testutil.ReadFile(t, "postinstall.sh")))

	for name, c := range map[string]struct {
		env         string
		wantRestart bool
	}{
		"valid":      {"ACTIVE=0 CHECK=0", true},
		"invalid":    {"ACTIVE=0 CHECK=3", false},
		"no replica": {"ACTIVE=3 CHECK=3", true}, // a keeper's host has no clients file
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
			cmd.Env = append(os.Environ(), strings.Fields(c.env)...)
			out, err := cmd.CombinedOutput()

			restarted, explained := strings.Contains(string(out), "restarted"), strings.Contains(string(out), "the problem")
			if restarted != c.wantRestart || explained == c.wantRestart || (err == nil) != c.wantRestart {
				t.Errorf("got %v and %q, want restart = %t", err, out, c.wantRestart)
			}
		})
	}
}
