package clients_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil/expect"
)

// The error in the last entry is not recorded, so that entry must not pass as valid.
func TestTooManyErrorsRejectTheFile(t *testing.T) {
	t.Parallel()
	r, err := clients.Open(newConfig(t, "clients:\n  - id: a\n    scopes: ["+strings.Repeat("1,", 50_001)+"]\n  - {id: b, sessions: x}\n"))
	if err == nil {
		expect.Equal(t, "clients", r.Len(), 0)
		err = r.Reload()
	}
	if want := "more than 50,000 errors"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %.200v, want %q", err, want)
	}
}
