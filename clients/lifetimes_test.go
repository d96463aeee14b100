package clients_test

import (
	"testing"
	"time"

	"signet/clients"
)

func TestLateRetriesNeedOwnLongGrace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		own         bool
		grace, want time.Duration
	}{
		{true, time.Hour, 30 * time.Second},
		{true, 30 * time.Second, 0},
		{false, time.Hour, 0},
	} {
		var client clients.Client
		client.HasGrace, client.Grace = c.own, c.grace
		if got := client.LostAfter(); got != c.want {
			t.Errorf("grace %v, in the client's entry: %t: got %v, want %v", c.grace, c.own, got, c.want)
		}
	}
}
