package httpapi

import (
	"testing"
	"time"

	"signet/testutil/expect"
)

func TestStaleLogoutGivesWay(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]string{staleLogoutAge - time.Second: "new", staleLogoutAge: "old"} {
		t.Run(age.String(), func(t *testing.T) {
			var q logoutQueue
			start := time.Now()
			for range maxUnverifiedLogouts {
				q.add(&unverifiedLogout{token: "old", arrived: start})
			}

			dropped := q.add(&unverifiedLogout{token: "new", arrived: start.Add(age)})

			expect.Equal(t, "dropped token", dropped.token, want)
		})
	}
}
