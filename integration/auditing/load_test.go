package auditing_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"

	"signet/integration"
)

// issuedToken is an access token that a caller got.
type issuedToken struct {
	token   string
	grant   string
	session int // the number of the token's session, or noSession
}

const noSession = -1

// load has callers ask the replicas for tokens of all kinds, and collects the tokens.
type load struct {
	stack *integration.Stack

	mu       sync.Mutex
	tokens   []issuedToken
	failed   int            // the number of requests that brought no token
	sessions int            // the number of sessions that were begun, which is also the number of the last one
	versions map[string]int // key versions, by kid; see versionSigns
}

// runUntil has several callers ask at the same time. Each stops when isEnough returns true for the
// number of all tokens so far.
func (l *load) runUntil(t *testing.T, callers int, isEnough func(tokens int) bool) {
	t.Helper()
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			c := caller{load: l, subject: fmt.Sprint("user:", i)}
			for !isEnough(l.count()) {
				c.ask()
			}
		})
	}
	running.Wait()
}

// count returns the number of tokens so far.
func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tokens)
}

// failures returns the number of failed requests so far.
func (l *load) failures() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// all returns the tokens so far.
func (l *load) all() []issuedToken {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.tokens)
}

// add adds a token.
func (l *load) add(issued issuedToken) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tokens = append(l.tokens, issued)
}

// addFailure counts a request that brought no token.
func (l *load) addFailure() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed++
}

// newSession returns the number of a new session.
func (l *load) newSession() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sessions++
	return l.sessions
}

// caller asks for tokens. It has at most one session at a time, which it refreshes three times.
type caller struct {
	load    *load
	subject string

	session      int    // the number of the session
	refreshToken string // the latest one of the session
	refreshes    int    // how many more times the caller will refresh the session; 0 = it has no session
}

// ask makes one request to a random replica. About half of all requests refresh a session, because each
// session is refreshed three times. About a third of all requests are for a single token without a
// session.
func (c *caller) ask() {
	replica := c.load.stack.Signet(rand.IntN(c.load.stack.Replicas()))
	switch {
	case c.refreshes > 0:
		c.refresh(replica)
	case rand.IntN(20) == 0:
		c.askForMany(replica)
	case rand.IntN(3) == 0:
		c.beginSession(replica)
	default:
		reply, err := replica.TryPost("/oauth2/token", c.load.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
		c.take(reply, err, issuedToken{grant: "client_credentials", session: noSession})
	}
}

// take adds the token in the answer to a request, and remembers the refresh token if there is one. It
// returns false if the request failed. reply and err are the results of the request. issued has the grant
// and the session of the token, and take adds the token itself.
func (c *caller) take(reply integration.Response, err error, issued issuedToken) bool {
	if err != nil || reply.Status != http.StatusOK {
		c.load.addFailure()
		return false
	}
	issued.token, _ = reply.JSON["access_token"].(string)
	if next, ok := reply.JSON["refresh_token"].(string); ok {
		c.refreshToken = next
	}
	c.load.add(issued)
	return true
}

// beginSession asks for the first token of a new session.
func (c *caller) beginSession(replica *integration.Signet) {
	session := c.load.newSession()
	reply, err := replica.TryPostJSON("/v1/tokens", c.load.stack.Demo, map[string]any{"subject": c.subject, "refresh": true})
	if c.take(reply, err, issuedToken{grant: "issue", session: session}) {
		c.session = session
		c.refreshes = 3
	}
}

// refresh refreshes the caller's session.
func (c *caller) refresh(replica *integration.Signet) {
	c.refreshes-- // even if the request fails, so that the caller does not keep a session that has ended
	reply, err := replica.TryPost("/oauth2/token", c.load.stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {c.refreshToken}})
	c.take(reply, err, issuedToken{grant: "refresh_token", session: c.session})
}

// askForMany asks for 50 tokens in one request.
func (c *caller) askForMany(replica *integration.Signet) {
	const many = 50
	reply, err := replica.TryPostJSON("/v1/tokens", c.load.stack.Demo, map[string]any{
		"tokens": slices.Repeat([]map[string]any{{"subject": c.subject}}, many),
	})
	items, _ := reply.JSON["tokens"].([]any)
	for _, item := range items {
		answer, _ := item.(map[string]any)
		if token, ok := answer["access_token"].(string); ok {
			c.load.add(issuedToken{token: token, grant: "issue", session: noSession})
		}
	}
	if err != nil || len(items) != many {
		c.load.addFailure()
	}
}
