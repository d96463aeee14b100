package package_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
)

// install.sh derives the keeper's unit from signet.service, and copies the sandbox to the
// audit's units.
func TestUnitSettings(t *testing.T) {
	t.Parallel()
	unit := string(testutil.ReadFile(t, "signet.service"))
	for name, c := range map[string]struct {
		settings string // a regular expression
		want     []string
	}{
		// With any other policy, systemd leaves a service stopped after SIGHUP or SIGPIPE has killed it.
		"restarts after any signal": {`Restart`, []string{"Restart=always"}},
		// systemd 252 reads 0 as unset, for the interval and for the burst.
		"journald drops no records": {`LogRateLimit\w+`, []string{"LogRateLimitIntervalSec=1us"}},
		// PrivateDevices needs free space in /tmp.
		"starts on a full disk, without access to devices": {`\w*Device\w+`, []string{"DevicePolicy=closed"}},
		// A limit that suits one deployment would get another's replicas killed after an upgrade.
		"sets no memory limit": {`Memory(Max|High|Limit)`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			if got := regexp.MustCompile(`(?m)^`+c.settings+`=.*`).FindAllString(unit, -1); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The verdict is the last line, after any number of findings.
func TestJournaldKeepsTheAuditsVerdict(t *testing.T) {
	t.Parallel()
	unit := testutil.ReadFile(t, "signet-audit-reconcile.service")
	if !regexp.MustCompile(`(?m)^LogRateLimitIntervalSec=1us$`).Match(unit) {
		t.Error("the unit does not disable journald's rate limit")
	}
}

// The watch must read the job's logs with the job's credentials.
func TestWatchRunsLikeTheJob(t *testing.T) {
	t.Parallel()
	job, watch := testutil.ReadFile(t, "signet-audit-reconcile.service"), string(testutil.ReadFile(t, "signet-audit-watch.service"))
	for _, setting := range regexp.MustCompile(`(?m)^(User|Group|State\w+|EnvironmentFile|ExecStart)=.*`).FindAllString(string(job), -1) {
		if want := strings.Replace(setting, "audit days", "audit watch", 1); !strings.Contains(watch, "\n"+want) {
			t.Errorf("the watch's unit lacks %s", want)
		}
	}
}

func TestRemovalStopsEveryUnitThatCanBeEnabled(t *testing.T) {
	t.Parallel()
	disabled := strings.Fields(regexp.MustCompile(`systemctl disable --now .*`).FindString(string(testutil.ReadFile(t, "preremove.sh"))))
	units, err := filepath.Glob("signet*")
	if err != nil {
		t.Fatal(err)
	}
	startsAtBoot := regexp.MustCompile(`(?m)^WantedBy=.*\.target$`)
	for _, unit := range units {
		if startsAtBoot.Match(testutil.ReadFile(t, unit)) && !slices.Contains(disabled, unit) {
			t.Errorf("preremove.sh leaves %s running", unit)
		}
	}
}

// Enabling the nightly timer must also schedule a run after each reboot.
func TestBootTimerIsEnabledWithTheNightlyTimer(t *testing.T) {
	t.Parallel()
	settings := regexp.MustCompile(`(?m)^(On\w+|Unit|Wants|WantedBy|Also|PartOf)=.*`)
	for unit, want := range map[string][]string{
		"signet-audit-reconcile.timer": {"OnCalendar=*-*-* 03:00:00 UTC", "WantedBy=timers.target", "Also=signet-audit-boot.timer"},
		"signet-audit-boot.timer": {
			"PartOf=signet-audit-reconcile.timer", "OnBootSec=15min", "Unit=signet-audit-reconcile.service", "WantedBy=signet-audit-reconcile.timer",
		},
	} {
		t.Run(unit, func(t *testing.T) {
			if got := settings.FindAllString(string(testutil.ReadFile(t, unit)), -1); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
