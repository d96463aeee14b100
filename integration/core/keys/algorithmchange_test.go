package keys_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// TestLongAlgorithmMigration changes the signing algorithm on two replicas that are serving
// traffic, following the steps in docs/operate/keys.md. Every request must succeed, and an
// existing session must survive. Verifiers must accept every token, even if they cache the
// JWKS for the maximum time allowed.
func TestLongAlgorithmMigration(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for _, target := range []struct {
		algorithm      jose.SignatureAlgorithm
		signatureBytes int
	}{{jose.ES384, 2 * 384 / 8}, {jose.RS256, 3072 / 8}} {
		t.Run(string(target.algorithm), func(t *testing.T) {
			t.Parallel()
			m := newAlgorithmMigration(t)
			ring := "signet-" + strings.ToLower(string(target.algorithm))
			oldRing, newRing := m.ringLines(t, ring)
			oldKID := m.balancer.KIDs(t)[0]

			// Step 1: configure verifiers to accept both algorithms.
			var oldTokens, newTokens atomic.Int64
			tr := &traffic{
				stack: m.stack, replicas: []*harness.Signet{m.balancer}, otherAlgorithms: []string{string(target.algorithm)},
				interval: 50 * time.Millisecond,
				checkKID: func(kid string, _, _ time.Time) error {
					if kid == oldKID {
						oldTokens.Add(1)
					} else {
						newTokens.Add(1)
					}
					return nil
				},
			}
			tr.start(t, 2)
			defer tr.stop() // must run before the restarted replicas are cleaned up

			// Step 2: add the new ring, which becomes the default by itself. No replica has
			// published it for publish_delay before the deadline.
			m.setRings(t, newRing+oldRing)
			m.vaultInit(t)
			deadline := time.Now().Add(migrationTimes.PublishDelay)
			m.rollingRestart(t)
			if n := newTokens.Load(); n > 0 && time.Now().Before(deadline) {
				t.Errorf("the new ring signed %d tokens before publish_delay had passed", n)
			}
			m.useSessionFor(t, migrationTimes.PublishDelay)
			for i := range m.inService {
				harness.Eventually(t, 20*time.Second, "the new ring becomes the default", func() bool {
					return harness.KID(t, m.stack.Signet(i).ClientCredentials(t, m.stack.Demo)) != oldKID
				})
			}

			// Step 3: remove the old ring once its tokens have expired, and narrow the policies.
			m.moveOtherClient(t, ring, oldKID)
			m.useSessionFor(t, migrationTimes.MaxTTL+migrationTimes.ClockSkew)
			m.setRings(t, newRing)
			m.rollingRestart(t)
			m.vaultInit(t, "--narrow-policies")
			m.useSessionFor(t, time.Second)
			tr.stop()

			if n, first := tr.failures.report(); n > 0 {
				t.Errorf("got %d failures, starting with:\n%s", n, first)
			}
			t.Logf("%d ES256 and %d %s tokens: %d verified, %d expired before verification, %d introspected",
				oldTokens.Load(), newTokens.Load(), target.algorithm, tr.verified.Load(), tr.late.Load(), tr.introspected.Load())
			if min(oldTokens.Load(), newTokens.Load()) < 50 || tr.verified.Load() < tr.issued.Load()*9/10 {
				t.Error("too few tokens were issued or verified")
			}
			if kids := m.balancer.KIDs(t); len(kids) != 1 || kids[0] == oldKID {
				t.Errorf("got JWKS keys %q, want only the new key", kids)
			}
			token, err := jose.ParseSignedCompact(m.refresh(t), []jose.SignatureAlgorithm{target.algorithm})
			if err != nil {
				t.Fatal(err)
			}
			if got := len(token.Signatures[0].Signature); got != target.signatureBytes {
				t.Errorf("got a signature of %d bytes, want %d", got, target.signatureBytes)
			}
		})
	}
}

// migrationTimes shortens the waiting periods in the documented procedure to a few seconds.
var migrationTimes = harness.KeyTimes{
	PublishDelay: 5200 * time.Millisecond, MaxTTL: 3 * time.Second, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second,
	RefreshInterval: 200 * time.Millisecond, JWKSMaxAge: 2 * time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
	TTL: 3 * time.Second,
}

// An algorithmMigration is a deployment of two replicas behind a round-robin load balancer.
type algorithmMigration struct {
	stack        *harness.Stack
	balancer     *harness.Signet // sends requests through the load balancer
	refreshToken string          // belongs to a session created before the migration

	// inService has one lock per replica. Each request to a replica holds the read lock,
	// and a restart holds the write lock.
	inService [2]sync.RWMutex
	next      atomic.Int64
}

func newAlgorithmMigration(t *testing.T) *algorithmMigration {
	t.Helper()
	m := &algorithmMigration{stack: harness.New(t, &harness.Options{Replicas: 2, Keeper: true, Times: &migrationTimes, LogLevel: "warn"})}
	var proxies [2]*httputil.ReverseProxy
	for i := range proxies {
		proxies[i] = testutil.Forward(t, m.stack.Signet(i).URL)
		proxies[i].Transport = &http.Transport{}
	}
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i := m.next.Add(1) % 2
		for !m.inService[i].TryRLock() {
			i = 1 - i
		}
		defer m.inService[i].RUnlock()
		proxies[i].ServeHTTP(w, r)
	}))
	t.Cleanup(balancer.Close)
	m.balancer = &harness.Signet{URL: balancer.URL}
	_, m.refreshToken = m.balancer.StartSession(t, m.stack.Other, "user:alice")
	return m
}

var ringsSection = regexp.MustCompile(`(?m)^rings:\n((?:  - .*\n)+)`)

// ringLines returns two lines for the rings section of the configuration. The first is the
// existing ES256 ring. The second is the named ring as it appears in docs/operate/keys.md,
// with the timing settings of the existing ring.
func (m *algorithmMigration) ringLines(t *testing.T, ring string) (oldRing, newRing string) {
	t.Helper()
	entry := regexp.MustCompile(`\{name: ` + ring + `, [^}]*`).FindString(doctest.Read(t, "docs/operate/keys.md").Text)
	if entry == "" {
		t.Fatalf("docs/operate/keys.md has no entry for %s", ring)
	}
	oldRing = string(ringsSection.FindSubmatch(testutil.ReadFile(t, m.stack.Config(0)))[1])
	return oldRing, doctest.Replace(t, "rings", oldRing, "{name: signet-es256, algorithm: ES256", entry)
}

func (m *algorithmMigration) setRings(t *testing.T, lines string) {
	t.Helper()
	for i := range m.inService {
		config := string(testutil.ReadFile(t, m.stack.Config(i)))
		testutil.WriteFile(t, m.stack.Config(i), ringsSection.ReplaceAllLiteralString(config, "rings:\n"+lines))
	}
}

// moveOtherClient switches the client m.stack.Other, which owns the session, to the given
// ring and waits until both replicas have applied the change. In the meantime, the client's
// requests may receive a 503, as they may after any change to its entry in clients.yaml.
func (m *algorithmMigration) moveOtherClient(t *testing.T, ring, oldKID string) {
	t.Helper()
	reloads := func(replica int) float64 {
		return m.stack.Signet(replica).Metric(t, "signet_clients_reloads_total", `result="ok"`)
	}
	before := [...]float64{reloads(0), reloads(1)}
	file := filepath.Join(filepath.Dir(m.stack.Config(0)), "clients.yaml")
	testutil.WriteFile(t, file+".new", doctest.Replace(t, file, string(testutil.ReadFile(t, file)), "id: other\n", "id: other\n    ring: "+ring+"\n"))
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
	for i := range m.inService {
		// A token would not show the change, because the new ring is already the default.
		harness.Eventually(t, 20*time.Second, "the replica reloads the clients", func() bool { return reloads(i) > before[i] })
	}
	if harness.KID(t, m.refresh(t)) == oldKID {
		t.Error("the session did not follow its client to the new ring")
	}
}

func (m *algorithmMigration) vaultInit(t *testing.T, flags ...string) {
	t.Helper()
	args := append([]string{"vault", "init", "--config", m.stack.Config(0)}, flags...)
	harness.Command{VaultToken: m.stack.Vault.RootToken}.Run(t, args...).Want(t, 0)
}

// rollingRestart drains and restarts each replica in turn.
func (m *algorithmMigration) rollingRestart(t *testing.T) {
	t.Helper()
	for i := range m.inService {
		func() {
			m.inService[i].Lock()
			defer m.inService[i].Unlock()
			m.stack.Restart(t, m.stack.Signet(i))
		}()
		m.refresh(t)
	}
}

// refresh refreshes the session and returns the new access token.
func (m *algorithmMigration) refresh(t *testing.T) string {
	t.Helper()
	resp := m.balancer.Refresh(t, m.stack.Other, m.refreshToken).Want(t, http.StatusOK)
	m.refreshToken = resp.String(t, "refresh_token")
	return resp.String(t, "access_token")
}

// useSessionFor refreshes the session twice a second until d has passed.
func (m *algorithmMigration) useSessionFor(t *testing.T, d time.Duration) {
	t.Helper()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for start := time.Now(); time.Since(start) < d; <-tick.C {
		m.refresh(t)
	}
}
