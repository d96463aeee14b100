package packaging

import (
	"strings"
	"testing"
)

// TestInstalledUnits checks that the units that install.sh derives from signet.service have the
// settings that they need from it.
func TestInstalledUnits(t *testing.T) {
	t.Parallel()
	const noRateLimit, noDevices = "LogRateLimitIntervalSec=1us", "DevicePolicy=closed"
	h := newHost(t)
	for name, settings := range map[string][]string{
		"signet.service":                 {noDevices, noRateLimit},
		"signet-keeper.service":          {noDevices, noRateLimit},
		"signet-audit-reconcile.service": {noDevices, "StateDirectory=signet-audit"},
		"signet-audit-watch.service":     {noDevices, "Restart=always", "SyslogIdentifier=signet-audit-watch"},
	} {
		unit := h.read("usr/lib/systemd/system/" + name)
		t.Run(name, func(t *testing.T) {
			_, service, _ := strings.Cut(unit, "\n[Service]")
			service, _, _ = strings.Cut(service, "\n[")
			for _, setting := range settings {
				if !strings.Contains(service, "\n"+setting+"\n") {
					t.Errorf("the unit lacks %s", setting)
				}
			}
			if strings.Contains(unit, "\nPrivateDevices=") {
				t.Error("the unit sets PrivateDevices, so it cannot start on a full disk")
			}
		})
	}
	if !h.has("usr/lib/systemd/system/signet-audit-boot.timer") {
		t.Error("the package lacks signet-audit-boot.timer")
	}
}
