package failover_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
)

const (
	numCallers      = 16
	requestInterval = 50 * time.Millisecond // between a caller's requests, even after a 503
	// grace is the refresh grace period. It is longer than any failover in these tests, so
	// that a caller can retry a refresh after the failover.
	grace = "60s"
)

// A load is a set of callers that refresh sessions at random Signet replicas until stopped.
type load struct {
	stack    *harness.Stack
	replicas []*harness.Signet
	callers  []*caller

	stopped atomic.Bool
	wg      sync.WaitGroup
	pauseMu sync.RWMutex // callers hold a read lock during each turn; Lock pauses them all

	outages         []*outage
	current         atomic.Pointer[outage] // the latest outage; nil before the first and after finish
	slowestRecovery time.Duration
	// The test loses some writes on purpose (see writeUnreplicated). wantRolledForward
	// counts the sessions that lost refreshes, and wantLost counts those that lost their
	// entire record. The finish method must observe at least that many of each.
	wantRolledForward, wantLost int

	// Request counters.
	refreshes       atomic.Int64 // successful refreshes
	concurrentPairs atomic.Int64 // pairs of concurrent refreshes of one token
	sessionsCreated atomic.Int64 // sessions created under load
	unavailable     atomic.Int64 // 503 responses
	transportErrors atomic.Int64

	mu       sync.Mutex
	failures []string
}

// A caller is a simulated client that repeatedly refreshes its own session. A caller that
// acts as a login service also creates and refreshes additional sessions.
type caller struct {
	load           *load
	isLoginService bool
	ownSession     *session
	sessions       []*session // the first element is ownSession
}

// startLoad starts the callers and spreads their own sessions evenly over the Redis
// primaries. primaries[i] reports whether primary i owns a given slot.
func startLoad(t *testing.T, stack *harness.Stack, primaries []func(slot int) bool) *load {
	t.Helper()
	l := &load{stack: stack}
	for i := range replicaCount() {
		l.replicas = append(l.replicas, stack.Signet(i))
	}

	for i := range numCallers {
		c := &caller{load: l, isLoginService: i%2 == 0}
		l.callers = append(l.callers, c)
		owns := primaries[i%len(primaries)]

		harness.Eventually(t, 30*time.Second, "a session is created on the chosen primary", func() bool {
			s, err := c.login()
			if err != nil {
				t.Fatal(err)
			}
			if s == nil || !owns(s.slot) {
				return false
			}
			c.ownSession = s
			c.sessions = []*session{s}
			return true
		})
	}

	for _, c := range l.callers {
		l.wg.Go(c.run)
	}
	t.Cleanup(l.stop)
	return l
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.wg.Wait()
}

func (l *load) anyReplica() *harness.Signet { return l.replicas[rand.IntN(len(l.replicas))] }

// fail records a failure for finish to report.
func (l *load) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, time.Now().Format(time.StampMicro)+" "+fmt.Sprintf(format, args...))
}

// waitRecovered waits until every Signet replica is serving the affected sessions again,
// and then waits for 200 more successful refreshes. It fails the test if recovery took
// longer than maxRecovery.
func (l *load) waitRecovered(t *testing.T, o *outage) {
	t.Helper()
	var recoveredAt time.Time
	harness.Eventually(t, 90*time.Second, "every replica recovers", func() bool {
		var ok bool
		recoveredAt, ok = o.recoveredAt(len(l.replicas))
		return ok
	})
	took := recoveredAt.Sub(o.writableAt)
	l.slowestRecovery = max(l.slowestRecovery, took)
	t.Logf("kill %d: Redis accepted writes after %v; the last replica recovered %v later",
		len(l.outages), o.writableAt.Sub(o.windowClosed).Round(time.Millisecond), took.Round(time.Millisecond))
	if took > maxRecovery() {
		t.Errorf("the last replica recovered %v after Redis, want at most %v", took, maxRecovery())
	}
	before := l.refreshes.Load()
	harness.Eventually(t, 60*time.Second, "200 more refreshes succeed", func() bool { return l.refreshes.Load() >= before+200 })
}

func (c *caller) run() {
	tick := time.NewTicker(requestInterval)
	defer tick.Stop()
	for turn := 1; !c.load.stopped.Load(); turn++ {
		<-tick.C
		c.takeTurn(turn)
	}
}

// takeTurn refreshes one of the caller's sessions. On every tenth turn, a login service
// also creates a session. On every eighth turn, any other caller sends two concurrent
// refreshes instead of one.
func (c *caller) takeTurn(n int) {
	c.load.pauseMu.RLock()
	defer c.load.pauseMu.RUnlock()
	s := c.sessions[rand.IntN(len(c.sessions))]
	switch {
	case s.lost:
	case !c.isLoginService && n%8 == 0:
		c.refreshConcurrently(s)
	default:
		c.refresh(s)
	}
	if !c.isLoginService || n%10 != 0 {
		return
	}
	newSess, err := c.login()
	if err != nil {
		c.load.fail("%v", err)
		return
	}
	if newSess != nil {
		c.load.sessionsCreated.Add(1)
		c.sessions = append(c.sessions, newSess)
	}
}

// login creates a session. It returns nil, nil on a 503 or transport error.
func (c *caller) login() (*session, error) {
	requestedAt := time.Now()
	// Random subjects spread the subject indexes across the cluster.
	subject := "user:" + strconv.FormatUint(rand.Uint64(), 36)
	r, err := c.load.anyReplica().TryPostJSON("/v1/tokens", c.load.stack.Demo, map[string]any{"subject": subject, "refresh": true})
	if err != nil {
		c.load.transportErrors.Add(1)
		return nil, nil //nolint:nilerr,nilnil // no token was received, so none can be lost
	}
	switch r.Status {
	case http.StatusOK:
		token, _ := r.JSON["refresh_token"].(string)
		return newSession(token, requestedAt, time.Now())
	case http.StatusServiceUnavailable:
		c.load.unavailable.Add(1)
		return nil, checkRetryAfter(r)
	default:
		return nil, fmt.Errorf("login: unexpected response %d %s", r.Status, r.Body)
	}
}

// refresh presents the session's newest token to a random replica.
func (c *caller) refresh(s *session) {
	c.record(s, c.load.present(s, s.newest(), rand.IntN(len(c.load.replicas))))
}

// refreshConcurrently presents the session's newest token to two replicas concurrently, as
// a double click might. If both requests succeed, they must return the same successor
// token.
func (c *caller) refreshConcurrently(s *session) {
	l := c.load
	l.concurrentPairs.Add(1)
	firstReplica := rand.IntN(len(l.replicas))
	var results [2]result
	var requests sync.WaitGroup
	for i := range results {
		requests.Go(func() { results[i] = l.present(s, s.newest(), (firstReplica+i)%len(l.replicas)) })
	}
	requests.Wait()
	a, b := results[0], results[1]
	if a.successor != "" && b.successor != "" && a.successor != b.successor {
		l.fail("session forked: two different tokens for generation %d", len(s.tokens)+1)
	}
	if a.successor == "" {
		a, b = b, a // if either result has a successor, put it in a
	}
	c.record(s, a)
	if b.invalid {
		l.fail("one of two concurrent refreshes was rejected: %+v", results)
	}
}

// record applies the result of a refresh to s. A zero result leaves s unchanged, so the
// next refresh presents the same token again.
func (c *caller) record(s *session, res result) {
	switch {
	case res.successor != "":
		c.load.refreshes.Add(1)
		s.tokens = append(s.tokens, res.successor)
	case res.invalid:
		s.lost = true
	}
}

// A result is the outcome of a refresh. The zero value means a 503 or a transport error.
type result struct {
	successor string // the new refresh token
	invalid   bool   // 400 with invalid_grant
}

// present sends a refresh token to a replica and records any unexpected response as a failure.
func (l *load) present(s *session, token string, replica int) result {
	sentAt := time.Now()
	r, err := l.replicas[replica].TryPost("/oauth2/token", l.stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}})

	// Do not count a 400 toward the outage, because it indicates a lost session, not an
	// unhealthy replica. A transport error has status 0, so it counts as a replica failure.
	if o := l.current.Load(); o != nil && r.Status != http.StatusBadRequest {
		o.record(replica, s.slot, sentAt, r.Status == http.StatusOK)
	}
	if err != nil {
		l.transportErrors.Add(1)
		return result{}
	}

	switch {
	case r.Status == http.StatusOK:
		next, ok := r.JSON["refresh_token"].(string)
		if !ok {
			l.fail("got a 200 response without a refresh token; headers: %v", r.Header)
		}
		return result{successor: next}
	case r.Status == http.StatusServiceUnavailable:
		l.unavailable.Add(1)
		if err := checkRetryAfter(r); err != nil {
			l.fail("%v", err)
		}
		return result{}
	case r.Status == http.StatusBadRequest && r.JSON["error"] == "invalid_grant":
		return result{invalid: true}
	}

	l.fail("refresh: unexpected response %d %s", r.Status, r.Body)
	return result{}
}

// checkRetryAfter checks that a 503 response has a positive number of seconds in
// Retry-After.
func checkRetryAfter(r harness.Response) error {
	if n, err := strconv.Atoi(r.Header.Get("Retry-After")); err != nil || n < 1 {
		return fmt.Errorf("got a 503 with Retry-After %q, want a positive number of seconds", r.Header.Get("Retry-After"))
	}
	return nil
}

// session is a caller's view of a session.
type session struct {
	slot                   int       // Redis Cluster slot of the session record
	requestedAt, createdAt time.Time // start and end of the login request
	tokens                 []string  // oldest first
	lost                   bool      // set on invalid_grant
}

func (s *session) newest() string { return s.tokens[len(s.tokens)-1] }

// newSession returns the session that an initial refresh token belongs to. To find the
// session's slot, it derives the record's Redis key from the 16-byte family ID in the token
// (see package refresh).
func newSession(token string, requestedAt, createdAt time.Time) (*session, error) {
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token, "sgr_"))
	if err != nil {
		return nil, fmt.Errorf("malformed refresh token: %w", err)
	}
	if len(raw) < 19 {
		return nil, fmt.Errorf("refresh token of %d characters is too short", len(token))
	}
	family := raw[3:19] // skip the format version and the key version
	hash := sha256.Sum256(family)
	sid := base64.RawURLEncoding.EncodeToString(hash[:16])
	return &session{slot: slotOf("signet:s:" + sid), requestedAt: requestedAt, createdAt: createdAt, tokens: []string{token}}, nil
}

// slotOf returns the Redis Cluster slot of a key that has no hash tag. The slot is the
// key's CRC16 (XMODEM) modulo 16384. See
// https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#key-distribution-model
func slotOf(key string) int {
	crc := 0
	for _, b := range []byte(key) {
		crc ^= int(b) << 8
		for range 8 {
			crc <<= 1
			if crc&0x10000 != 0 {
				crc ^= 0x11021
			}
		}
	}
	return crc % 16384
}
