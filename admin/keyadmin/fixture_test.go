package keyadmin_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/audit"
	"signet/internal/wait"
	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/sharedtest"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaulttest"
)

const (
	interval = 10 * time.Second
	skew     = 5 * time.Second
	delay    = 10 * time.Minute
	maxTTL   = 10 * time.Minute
	margin   = time.Minute
	period   = time.Hour

	// retireWait is the time from a version's deactivation until its last tokens have expired.
	retireWait = maxTTL + margin
	// recordDelay is added to deactivation times when they are recorded, because Vault's
	// Date header is truncated to whole seconds. Without it, a version could be retired too
	// early.
	recordDelay = time.Second
)

var policy = lifecycle.Policy{
	PublishDelay: delay, MaxTTL: maxTTL, RotationPeriod: period, RetireMargin: margin,
	RefreshInterval: interval, ClockSkew: skew,
}

// A fixture holds a fake Vault and a fake Redis. The fake Vault accepts only string
// parameters, as a real Vault does under Signet's policies.
type fixture struct {
	t     *testing.T
	now   time.Time
	mu    sync.Mutex // guards now, which the fake Vault reads in the background
	vault *vaulttest.Fake
	redis *sharedtest.Fake
	log   *testutil.LogBuffer
	cfg   keyadmin.Config
	steps []keyadmin.Step // writes performed by the most recent plan
}

func ringConfig(name string, alg signer.Algorithm) vaultkeys.RingConfig {
	return vaultkeys.RingConfig{Name: name, Algorithm: alg, Policy: policy}
}

var errDown = errors.New("redis is down")

// newFixture returns a fixture in which each ring has a single version that is an hour old.
func newFixture(t *testing.T, rings ...vaultkeys.RingConfig) *fixture {
	t.Helper()
	if len(rings) == 0 {
		rings = []vaultkeys.RingConfig{ringConfig("es", signer.ES256)}
	}
	f := &fixture{t: t, now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), log: &testutil.LogBuffer{}}
	clock := func() time.Time {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.now
	}
	f.vault, f.redis = vaulttest.New(clock), sharedtest.New(clock)
	f.vault.Strict = true
	for _, r := range rings {
		f.vault.CreateKey(r.Name, transitparams.Of(r.Algorithm, r.RSABits).KeyType)
		f.redis.MaxTTLs.Set(r.Name, maxTTL)
	}
	f.cfg = keyadmin.Config{
		Vault: f.vault, Rings: rings, Revoked: f.redis.Revoked, Uses: f.redis.Uses, Timeout: time.Hour,
		Pause: func(ctx context.Context, d time.Duration) bool {
			f.advance(d)
			return ctx.Err() == nil
		},
		Shared: f.redis.Shared(),
		Now:    func() time.Time { return f.now }, Logger: slog.New(slog.NewTextHandler(f.log, nil)),
		OnWrite: func(s keyadmin.Step) { f.steps = append(f.steps, s) },
		Emit:    func(audit.Record) {},

		RevokeAtOtherSites: func(context.Context, []string) error { return nil },
		LogKIDs:            func(context.Context, []string) error { return nil },
		KIDsInUse:          func(context.Context) ([]string, error) { return nil, nil },
	}
	f.syncRedis()
	f.advance(time.Hour)
	return f
}

func (f *fixture) advance(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(d)
}

// allowTimeouts makes the operator's pauses count toward its timeouts, and shortens
// Config.Timeout. It must be called in a synctest bubble, where the pauses take no real time.
func (f *fixture) allowTimeouts() {
	f.cfg.Timeout = 10 * time.Second
	f.cfg.Pause = func(ctx context.Context, d time.Duration) bool {
		f.advance(d)
		return wait.Sleep(ctx, d)
	}
}

func (f *fixture) operator() *keyadmin.Operator { return keyadmin.New(f.cfg) }

// syncRedis lists the rings, which records new versions and minimum versions in Redis as a
// side effect.
func (f *fixture) syncRedis() {
	f.t.Helper()
	f.list()
}

func (f *fixture) forgeDeactivation(ring string, version int, at time.Time) {
	f.redis.Deactivations.Set(ring, version, at)
}

func (f *fixture) forgeRetirement(ring string, version int, at time.Time) {
	f.redis.FirstSeen.Set(ring+":retired", version, at)
}

func (f *fixture) forgeCreation(ring string, version int, at time.Time) {
	f.redis.FirstSeen.Set(ring, version, at)
}

type minimums = vaulttest.Minimums

func (f *fixture) setMinimums(ring string, m minimums) { f.vault.SetMinimums(ring, m) }

func (f *fixture) list() *keyadmin.Listing {
	f.t.Helper()
	listing, err := f.operator().List(f.t.Context(), "")
	if err != nil {
		f.t.Fatal(err)
	}
	return listing
}

type state struct {
	Latest int `json:"latest_version"`
	MinDec int `json:"min_decryption_version"`
	MinEnc int `json:"min_encryption_version"`
	Avail  int `json:"min_available_version"`
}

func (f *fixture) state(ring string) (s state) {
	f.t.Helper()
	if _, err := f.vault.Read(f.t.Context(), "transit/keys/"+ring, &s); err != nil {
		f.t.Fatal(err)
	}
	return s
}

func (f *fixture) wantState(ring string, want state) {
	f.t.Helper()
	if got := f.state(ring); got != want {
		f.t.Fatalf("ring %s: got %+v, want %+v; writes: %v\n%s", ring, got, want, f.steps, f.log)
	}
}

func (f *fixture) kid(ring string, version int) string {
	f.t.Helper()
	kid, err := vaultkeys.Thumbprint(f.vault.Public(ring, version))
	if err != nil {
		f.t.Fatal(err)
	}
	return kid
}

func (f *fixture) firstHMACKID() string {
	f.t.Helper()
	kid, err := vaultkeys.SymmetricKID(f.t.Context(), &transit.Deriver{Vault: f.vault}, "hs", 1)
	if err != nil {
		f.t.Fatal(err)
	}
	return kid
}

func (f *fixture) wantRevokedKIDs(kids ...string) {
	f.t.Helper()
	got := f.redis.Revoked.Get()
	slices.Sort(kids)
	if !slices.Equal(got, kids) {
		f.t.Fatalf("got revocation list %q, want %q", got, kids)
	}
}

// failRequest returns a Vault connection whose nth request fails with err. If responseLost
// is true, Vault still applies that request.
func (f *fixture) failRequest(n int, responseLost bool, err error) *vaulttest.FailingConn {
	return &vaulttest.FailingConn{Conn: f.vault, N: n, DropResponse: responseLost, Fail: func() error { return err }}
}
