package manual

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

// awaitMACKeyRead waits until the replica has read the refresh token MAC key again.
func (in *incident) awaitMACKeyRead(t *testing.T) {
	t.Helper()
	start := time.Now()
	harness.Eventually(t, time.Minute, "the replica reads the MAC key", func() bool {
		waited := time.Since(start).Seconds()
		_, value, _ := strings.Cut(in.host.Ops(t, "/metrics"), "\nsignet_mackey_snapshot_age_seconds ")
		var age float64
		_, err := fmt.Sscan(value, &age)
		return err == nil && age < waited
	})
}

// TestSessionRefreshedDuringLogout checks the runbook's warning, and its remedy without an outage.
func TestSessionRefreshedDuringLogout(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	section := in.page.Section(t, "Log out all users")
	rotate, retire, _ := strings.Cut(section.Commands(t), "\n")
	remedy := regexp.MustCompile("`(signet sessions revoke --client) CLIENT`").FindStringSubmatch(section.Text)
	if remedy == nil {
		t.Fatal("the runbook has no remedy for a session that survives")
	}
	_, idle := in.host.StartSession(t, in.Demo, "user:alice")
	_, busy := in.host.StartSession(t, in.Demo, "user:bob")

	in.term.run(t, rotate)
	in.awaitMACKeyRead(t)
	busy = in.host.Refresh(t, in.Demo, busy).String(t, "refresh_token")
	in.term.run(t, "V=2\n"+retire)
	in.awaitMACKeyRead(t)
	if got := in.host.Refresh(t, in.Demo, idle).Status; got != http.StatusBadRequest {
		t.Errorf("the idle session: got status %d, want 400", got)
	}
	survivor := in.host.Refresh(t, in.Demo, busy)
	if survivor.Status != http.StatusOK {
		t.Fatalf("the refreshed session: got status %d, but the runbook warns that it survives", survivor.Status)
	}

	in.term.run(t, remedy[1]+" "+in.Demo.ID+" --yes")
	if got := in.host.Refresh(t, in.Demo, survivor.String(t, "refresh_token")).Status; got != http.StatusBadRequest {
		t.Errorf("after the remedy: got status %d, want 400", got)
	}
}
