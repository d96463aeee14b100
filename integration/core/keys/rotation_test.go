package keys_test

import (
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// TestRotationInVault rotates a transit key directly in Vault. Both replicas must publish
// the new version and start signing with it after publish_delay. Tokens signed
// by the old version must remain valid until min_decryption_version is raised.
func TestRotationInVault(t *testing.T) {
	t.Parallel()
	const ring = "signet-es256"
	stack := harness.New(t, &harness.Options{Replicas: 2})
	replicas := []*harness.Signet{stack.Signet(0), stack.Signet(1)}
	oldToken := replicas[0].ClientCredentials(t, stack.Demo)
	oldKID := harness.KID(t, oldToken)

	stack.Vault.Rotate(t, ring)
	schedule := newRingSchedule(t, stack.Vault, ring, harness.PublishDelay)
	next := (*schedule.versions.Load())[1]
	for _, s := range replicas {
		harness.Eventually(t, time.Minute, "the new kid is published alongside the old one", func() bool {
			kids := s.KIDs(t)
			if kids[0] != oldKID && time.Now().Before(next.signsFrom) {
				t.Fatalf("got kids %q, want the signing version first", kids)
			}
			return len(kids) == 2 && slices.Contains(kids, next.kid)
		})
	}

	// Both replicas know the new version, so each token must come from the version that was due
	// while the request was in flight, however long that took.
	harness.Eventually(t, time.Minute, "both replicas sign with the new version", func() bool {
		switched := true
		for i, s := range replicas {
			sent := time.Now()
			kid := harness.KID(t, s.ClientCredentials(t, stack.Demo))
			if _, err := schedule.findVersion(kid, sent, time.Now()); err != nil {
				t.Fatalf("replica %d: %v", i, err)
			}
			switched = switched && kid == next.kid
		}
		return switched
	})
	for _, s := range replicas {
		if !s.Active(t, stack.Demo, oldToken) || !slices.Contains(s.KIDs(t), oldKID) {
			t.Error("the old version's token stopped verifying before it expired")
		}
	}

	// Retire the old version early.
	stack.Vault.Configure(t, ring, map[string]any{"min_encryption_version": 2})
	stack.Vault.Configure(t, ring, map[string]any{"min_decryption_version": 2})
	for _, s := range replicas {
		harness.Eventually(t, 20*time.Second, "the old kid is unpublished and its token is inactive", func() bool {
			return !slices.Contains(s.KIDs(t), oldKID) && !s.Active(t, stack.Demo, oldToken)
		})
	}
}

// rollingTimes makes the keepers rotate every eight seconds, which is close to the minimum
// that configuration validation allows (see docs/reference/signet-yaml.md). Measured from a
// version's creation, the timeline is as follows (governing settings in parentheses):
//   - at 8 s the keeper adds the next version (rotation_period);
//   - at 13.2 s the next version starts signing (publish_delay);
//   - at 14.4 s the keeper deactivates the old version by raising min_encryption_version
//     (refresh_interval and clock_skew);
//   - at 21.6 s the old version's tokens have expired and the keeper retires that version
//     (max_ttl and retire_margin).
//
// The fourth version is added at 24 s, so at most three versions are live (not yet
// retired), even if a keeper is 2.4 s late.
var rollingTimes = harness.KeyTimes{
	PublishDelay: 5200 * time.Millisecond, MaxTTL: 2 * time.Second, RotationPeriod: 8 * time.Second, RetireMargin: 5200 * time.Millisecond,
	RefreshInterval: 200 * time.Millisecond, JWKSMaxAge: 2 * time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
	TTL: 2 * time.Second,
}

// TestKeepersRotate runs two keepers and waits until they have retired version 1 of both an
// ES256 key and an HS256 key. Vault does not report when an HS256 version was created, so
// that key also exercises the first-seen times in Redis.
func TestKeepersRotate(t *testing.T) {
	t.Parallel()
	rings := []harness.Ring{{Name: "signet-es256", Algorithm: "ES256"}, {Name: "signet-hs256", Algorithm: "HS256"}}
	stack := harness.New(t, &harness.Options{Replicas: 2, Keeper: true, Rings: rings, Times: &rollingTimes})
	for _, ring := range rings {
		harness.Eventually(t, time.Minute, "version 1 of "+ring.Name+" is retired", func() bool {
			return readKey(t, stack.Vault, ring.Name).MinDec > 1
		})
	}
}

// TestLongRotationsUnderLoad keeps three replicas under load while their keepers rotate the
// key. Occasionally the test also rotates the key directly in Vault, three times in one
// second. The test checks that:
//   - every request receives a token signed by the newest version that is older than
//     publish_delay, according to Vault's creation times;
//   - no verifier rejects a token, even though the verifiers cache the JWKS for as long as
//     Cache-Control allows;
//   - the keepers perform the lifecycle steps in order, and at most three of the versions
//     that they create are live at once.
//
// It runs for 45 seconds, or for 100 rotations with SIGNET_SOAK=1.
func TestLongRotationsUnderLoad(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	const ring = "signet-es256"
	maxRotations := math.MaxInt // a normal run is limited by time
	maxDuration := 45 * time.Second
	connections := 3 // per replica
	interval := 75 * time.Millisecond
	if realtest.Soak() {
		maxRotations = 100
		maxDuration = time.Hour
		connections = 16
		interval = 0
	}
	stack := harness.New(t, &harness.Options{Replicas: 3, Times: &rollingTimes, Keeper: true, LogLevel: "warn"})
	schedule := newRingSchedule(t, stack.Vault, ring, rollingTimes.PublishDelay)
	tokenCounts := make([]atomic.Int64, 2000) // token count by version; no run reaches version 2000
	tr := &traffic{
		stack: stack, replicas: []*harness.Signet{stack.Signet(0), stack.Signet(1), stack.Signet(2)},
		interval: interval,
		checkKID: func(kid string, sent, received time.Time) error {
			version, err := schedule.findVersion(kid, sent, received)
			if err != nil {
				return err
			}
			tokenCounts[version].Add(1)
			return nil
		},
	}
	tr.start(t, connections)

	// Each call to schedule.update also validates the keepers' changes to the key.
	start := time.Now()
	nextManual := 3 // rotation count at which to rotate manually
	nextLog := 0    // rotation count at which to log progress
	harness.Eventually(t, maxDuration+time.Minute, "the rotation or time limit is reached", func() bool {
		schedule.update(t)
		if n, first := tr.failures.report(); n > 0 {
			t.Fatalf("%d failures, starting with:\n%s", n, first)
		}
		if schedule.rotations() >= nextManual {
			nextManual += 25
			for range 3 {
				schedule.rotateManually(t)
			}
		}
		if schedule.rotations() >= nextLog {
			nextLog += 10
			t.Logf("%v: %d rotations, %d tokens, %d verified", time.Since(start).Round(time.Second), schedule.rotations(), tr.issued.Load(), tr.verified.Load())
		}
		return schedule.rotations() >= maxRotations || time.Since(start) >= maxDuration
	})
	end := time.Now() // tr.stop waits for pending verifications, so read the time first
	tr.stop()
	schedule.update(t)

	// Every version must have signed at least one token while it was active.
	versionsUsed := 0
	for _, v := range *schedule.versions.Load() {
		if tokenCounts[v.number].Load() > 0 {
			versionsUsed++
			continue
		}
		// Skip versions that were superseded within a second.
		oneSecondLater := v.signsFrom.Add(time.Second)
		if end.After(oneSecondLater) && schedule.signingAt(oneSecondLater) == v {
			t.Errorf("version %d was active for at least a second but signed no tokens", v.number)
		}
	}

	// Every request and every verification must have succeeded.
	elapsed := end.Sub(start)
	failed, first := tr.failures.report()
	t.Logf("%v: %d rotations (%d manual); %d tokens (%.0f/s) from %d versions; %d verified, %d introspected; %d failures; at most %d keeper-created versions live",
		elapsed.Round(time.Second), schedule.rotations(), len(schedule.manual), tr.issued.Load(), float64(tr.issued.Load())/elapsed.Seconds(), versionsUsed,
		tr.verified.Load(), tr.introspected.Load(), failed, schedule.peakLive)
	if failed > 0 {
		t.Errorf("failures:\n%s", first)
	}

	// The checks above are meaningful only with enough rotations and tokens. On a slow
	// machine, a few tokens may expire before they are verified; they do not count as
	// failures.
	if late, verified := tr.late.Load(), tr.verified.Load(); late > verified/20 {
		t.Errorf("%d tokens expired before verification, and only %d were verified in time", late, verified)
	}
	if unavailable, introspected := tr.unavailable.Load(), tr.introspected.Load(); unavailable > introspected/20 {
		t.Errorf("%d introspection requests returned 503, and only %d succeeded", unavailable, introspected)
	}
	if schedule.rotations() < 6 || schedule.last.MinDec < 3 { // versions 1 and 2 must have been retired
		t.Errorf("too few rotations for a meaningful result: %+v", schedule.last)
	}
	if tr.verified.Load() < 1000 || tr.introspected.Load() < 10 {
		t.Errorf("too few tokens for a meaningful result: %d verified, %d introspected", tr.verified.Load(), tr.introspected.Load())
	}
}

// A ringSchedule is an independent model of when each version of a ring must sign, based on
// Vault's creation times and publish_delay. It also validates the changes that the keepers
// make to the key.
type ringSchedule struct {
	vault        *harness.Vault
	ring         string
	publishDelay time.Duration
	manual       map[int]bool // versions created by the test

	last     keyState // most recent read from Vault
	peakLive int      // peak number of live versions, excluding manual ones
	versions atomic.Pointer[[]scheduledVersion]
}

// A scheduledVersion is a key version and the time it starts signing.
type scheduledVersion struct {
	number    int
	kid       string
	signsFrom time.Time
}

// keyState holds a transit key's state, as read from Vault.
type keyState struct {
	versions

	Keys map[string]keyVersion `json:"keys"` // by version
}

// versions holds a transit key's latest and minimum versions. MinEnc is 0 until the first
// deactivation, and MinDec is 1 until the first retirement.
type versions struct {
	Latest int `json:"latest_version"`
	MinDec int `json:"min_decryption_version"`
	MinEnc int `json:"min_encryption_version"`
}

// canFollow reports whether v is a valid successor to prev. Keepers never lower any of the
// three version numbers, and they always deactivate a version before retiring it.
func (v versions) canFollow(prev versions) bool {
	lowered := v.Latest < prev.Latest || v.MinEnc < prev.MinEnc || v.MinDec < prev.MinDec
	return !lowered && v.MinDec <= max(1, v.MinEnc)
}

type keyVersion struct {
	CreatedAt time.Time `json:"creation_time"`
	PublicKey string    `json:"public_key"`
}

// kid returns the RFC 7638 thumbprint of the version's public key.
func (v keyVersion) kid(t *testing.T) string {
	t.Helper()
	block, _ := pem.Decode([]byte(v.PublicKey))
	if block == nil {
		t.Fatalf("no PEM in %q", v.PublicKey)
	}
	pub, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	thumbprint, err := (&jose.JSONWebKey{Key: pub}).Thumbprint(crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	return base64.RawURLEncoding.EncodeToString(thumbprint)
}

// readKey reads a ring's transit key from Vault.
func readKey(t *testing.T, vault *harness.Vault, ring string) keyState {
	t.Helper()
	raw, err := json.Marshal(vault.Must(t, http.MethodGet, "transit/keys/"+ring, nil))
	if err != nil {
		t.Fatal(err)
	}
	var out keyState
	if err := json.Unmarshal(raw, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// newRingSchedule returns the schedule of a ring that still has version 1.
func newRingSchedule(t *testing.T, vault *harness.Vault, ring string, publishDelay time.Duration) *ringSchedule {
	t.Helper()
	s := &ringSchedule{vault: vault, ring: ring, publishDelay: publishDelay, manual: map[int]bool{}}
	s.last = keyState{versions: versions{Latest: 1}} // baseline for the first update
	s.versions.Store(&[]scheduledVersion{})
	s.update(t)
	return s
}

// update rereads the key, schedules any new versions, and checks the keepers' changes.
func (s *ringSchedule) update(t *testing.T) {
	t.Helper()
	before := s.last
	s.last = readKey(t, s.vault, s.ring)
	if !s.last.canFollow(before.versions) {
		t.Fatalf("ring %s: invalid transition from %+v to %+v", s.ring, before, s.last)
	}
	scheduled := slices.Clone(*s.versions.Load())
	for n := len(scheduled) + 1; n <= s.last.Latest; n++ {
		v, ok := s.last.Keys[strconv.Itoa(n)]
		if !ok {
			t.Fatalf("ring %s: version %d was created and retired between two reads", s.ring, n)
		}
		signsFrom := v.CreatedAt.Add(s.publishDelay)
		if n == 1 {
			signsFrom = time.Time{} // the first version signs immediately
		}
		scheduled = append(scheduled, scheduledVersion{number: n, kid: v.kid(t), signsFrom: signsFrom})
	}
	s.versions.Store(&scheduled)
	s.checkLiveVersions(t)
}

// checkLiveVersions fails the test if more than three of the versions that the keepers
// created are live (not yet retired).
//
// If the keeper that holds the lease is slow, the other keepers take over after six refresh
// intervals (1.2 seconds here) plus request latency, and each may add a version for the
// same rotation. Versions created within 3 seconds of each other are therefore counted as a
// single version, as long as they do not outnumber the keepers.
func (s *ringSchedule) checkLiveVersions(t *testing.T) {
	t.Helper()
	const keepers = 3
	const takeoverPeriod = 3 * time.Second

	live := 0
	groupSize := 0 // versions created within takeoverPeriod of groupStart
	var groupStart time.Time
	for n := max(1, s.last.MinDec); n <= s.last.Latest; n++ {
		if s.manual[n] {
			continue
		}
		if created := s.last.Keys[strconv.Itoa(n)].CreatedAt; created.Sub(groupStart) > takeoverPeriod {
			live++
			groupSize = 0
			groupStart = created
		}

		groupSize++
		if groupSize > keepers {
			t.Fatalf("ring %s: a keeper created more than one version at %v: %+v", s.ring, groupStart, s.last)
		}
	}

	s.peakLive = max(s.peakLive, live)
	if live > 3 {
		t.Fatalf("ring %s: %d keeper-created versions are live, want at most 3: %+v", s.ring, live, s.last)
	}
}

// rotations returns the number of rotations, automatic or manual.
func (s *ringSchedule) rotations() int { return s.last.Latest - 1 }

// rotateManually rotates the key in Vault and marks the new version as manual.
func (s *ringSchedule) rotateManually(t *testing.T) {
	t.Helper()
	s.vault.Rotate(t, s.ring)
	s.manual[s.vault.Latest(t, s.ring)] = true
}

// signingAt returns the version that must sign at the given time. It considers only the
// versions that update has read so far.
func (s *ringSchedule) signingAt(at time.Time) scheduledVersion {
	scheduled := *s.versions.Load()
	for _, v := range slices.Backward(scheduled) {
		if !v.signsFrom.After(at) {
			return v
		}
	}
	return scheduled[0]
}

// findVersion returns the version with the given kid, or an error if that version was not
// due to sign at any point between sent and received.
func (s *ringSchedule) findVersion(kid string, sent, received time.Time) (number int, err error) {
	first := s.signingAt(sent).number
	last := s.signingAt(received).number
	for _, v := range (*s.versions.Load())[first-1 : last] {
		if v.kid == kid {
			return v.number, nil
		}
	}
	return 0, fmt.Errorf("signed by %s between %s and %s, want one of versions %d to %d", kid,
		sent.Format(time.StampMicro), received.Format(time.StampMicro), first, last)
}
