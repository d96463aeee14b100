package package_test

import (
	"regexp"
	"slices"
	"testing"

	"signet/testutil"
)

// With any other policy, systemd leaves a service stopped after SIGHUP or SIGPIPE has killed it.
// install.sh derives the keeper's unit from this one.
func TestUnitRestartsAfterAnySignal(t *testing.T) {
	t.Parallel()
	got := regexp.MustCompile(`(?m)^Restart=.*`).FindAllString(string(testutil.ReadFile(t, "signet.service")), -1)
	if want := []string{"Restart=always"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
