package auditing_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// issuedToken is an access token that a caller received.
type issuedToken struct {
	token   string
	grant   string
	session int // session number, or noSession
}

const noSession = -1

// A loadGenerator requests tokens of every kind from the replicas and collects them.
type loadGenerator struct {
	stack   *harness.Stack
	unpaced atomic.Bool // see runUntil

	mu       sync.Mutex
	tokens   []issuedToken
	failed   int            // number of requests that returned no token
	sessions int            // the last session number assigned
	versions map[string]int // key version by kid; see versionIsSigning
}

// runUntil runs concurrent callers until shouldStop returns true. It passes shouldStop the
// number of tokens collected so far.
//
// By default the callers are paced, so that the logs do not grow with the machine's speed while
// a test waits for a key. Their ticks coincide, so their signatures are still batched.
func (l *loadGenerator) runUntil(t *testing.T, callers int, shouldStop func(tokens int) bool) {
	t.Helper()
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			c := caller{load: l, subject: fmt.Sprint("user:", i)}
			for tick := time.Tick(250 * time.Millisecond); !shouldStop(l.count()); {
				c.request()
				if !l.unpaced.Load() && !realtest.Soak() {
					<-tick
				}
			}
		})
	}
	wg.Wait()
}

// start runs the load in the background until stop is called.
func (l *loadGenerator) start(t *testing.T) (stop func()) {
	const callers = 12
	var stopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		l.runUntil(t, callers, func(int) bool { return stopped.Load() })
	})
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

// waitFor waits until at least the given number of tokens has been collected.
func (l *loadGenerator) waitFor(t *testing.T, tokens int) {
	t.Helper()
	harness.Eventually(t, time.Minute, fmt.Sprint(tokens, " tokens"), func() bool { return l.count() >= tokens })
}

// count returns the number of tokens collected so far.
func (l *loadGenerator) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tokens)
}

// failures returns the number of failed requests so far.
func (l *loadGenerator) failures() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// all returns the tokens collected so far.
func (l *loadGenerator) all() []issuedToken {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.tokens)
}

func (l *loadGenerator) add(tok issuedToken) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tokens = append(l.tokens, tok)
}

func (l *loadGenerator) addFailure() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed++
}

// newSession allocates a session number.
func (l *loadGenerator) newSession() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sessions++
	return l.sessions
}

// A caller requests tokens. It holds at most one session, which it refreshes three times.
type caller struct {
	load    *loadGenerator
	subject string

	session      int
	refreshToken string
	refreshes    int // refreshes remaining; zero if there is no session
}

// request sends one request to a random replica. About half of all requests are refreshes,
// and about a third ask for a single token without a session.
func (c *caller) request() {
	replica := c.load.stack.Signet(rand.IntN(c.load.stack.Replicas()))
	switch {
	case c.refreshes > 0:
		c.refresh(replica)
	case rand.IntN(20) == 0:
		c.requestBatch(replica)
	case rand.IntN(3) == 0:
		c.beginSession(replica)
	default:
		resp, err := replica.TryPost("/oauth2/token", c.load.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
		c.collect(resp, err, issuedToken{grant: "client_credentials", session: noSession})
	}
}

// collect saves the tokens in a response and reports whether the request succeeded. The
// grant and session are taken from tok.
func (c *caller) collect(resp harness.Response, err error, tok issuedToken) bool {
	if err != nil || resp.Status != http.StatusOK {
		c.load.addFailure()
		return false
	}
	tok.token, _ = resp.JSON["access_token"].(string)
	if next, ok := resp.JSON["refresh_token"].(string); ok {
		c.refreshToken = next
	}
	c.load.add(tok)
	return true
}

func (c *caller) beginSession(replica *harness.Signet) {
	session := c.load.newSession()
	resp, err := replica.TryPostJSON("/v1/tokens", c.load.stack.Demo, map[string]any{"subject": c.subject, "refresh": true})
	if c.collect(resp, err, issuedToken{grant: "issue", session: session}) {
		c.session = session
		c.refreshes = 3
	}
}

func (c *caller) refresh(replica *harness.Signet) {
	c.refreshes-- // decrement even on failure, so that an invalid session is eventually dropped
	resp, err := replica.TryPost("/oauth2/token", c.load.stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {c.refreshToken}})
	c.collect(resp, err, issuedToken{grant: "refresh_token", session: c.session})
}

// requestBatch requests 50 tokens in a single call.
func (c *caller) requestBatch(replica *harness.Signet) {
	const batchSize = 50
	resp, err := replica.TryPostJSON("/v1/tokens", c.load.stack.Demo, map[string]any{
		"tokens": slices.Repeat([]map[string]any{{"subject": c.subject}}, batchSize),
	})
	items, _ := resp.JSON["tokens"].([]any)
	for _, item := range items {
		fields, _ := item.(map[string]any)
		if token, ok := fields["access_token"].(string); ok {
			c.load.add(issuedToken{token: token, grant: "issue", session: noSession})
		}
	}
	if err != nil || len(items) != batchSize {
		c.load.addFailure()
	}
}
