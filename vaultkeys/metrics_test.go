package vaultkeys_test

import (
	"strings"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"signet/signer"
)

// SignetKeyOld compares each ring's key age with this metric.
func TestKeyMaxAgeFollowsEachRingsSchedule(t *testing.T) {
	t.Parallel()
	weekly, yearly := ring("weekly", signer.ES256), ring("yearly", signer.ES256)
	weekly.Policy.RotationPeriod, weekly.Policy.PublishDelay = 7*24*time.Hour, 2*time.Hour
	yearly.Policy.RotationPeriod, yearly.Policy.PublishDelay = 365*24*time.Hour, 24*time.Hour
	f := newFixture(t, nil, weekly, yearly)
	f.load(t)
	const want = `
# HELP signet_ring_key_max_age_seconds Age at which a key version is scheduled to stop signing.
# TYPE signet_ring_key_max_age_seconds gauge
signet_ring_key_max_age_seconds{ring="weekly"} 612000
signet_ring_key_max_age_seconds{ring="yearly"} 31622400
`
	if err := promtest.GatherAndCompare(f.reg, strings.NewReader(want), "signet_ring_key_max_age_seconds"); err != nil {
		t.Error(err)
	}
}
