package keys_test

import (
	"context"
	"encoding/json"
	"errors"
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

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"signet/integration/harness"
)

// traffic is a closed-loop load generator for token requests. It verifies each token at a
// random time before the token expires.
type traffic struct {
	stack    *harness.Stack
	replicas []*harness.Signet
	// checkKID returns an error if kid is not the expected signing key for a token, given
	// the times at which the request was sent and the response was received.
	checkKID func(kid string, sent, received time.Time) error
	// checkRejection is called for each response without a token, and returns an error if
	// the response is unacceptable. If checkRejection is nil, every request must succeed.
	checkRejection func(replica int, r harness.Response) error
	// ignoreTimeouts keeps a 503 from checkRejection if a timeout may be the cause, as happens
	// on a busy machine; see [traffic.stalled].
	ignoreTimeouts bool
	// interval, if set, paces each connection's requests. A test that waits for key
	// rotations sets it, so that it leaves the CPU to other tests.
	interval time.Duration
	// skipVerification disables token verification.
	skipVerification bool
	// otherAlgorithms lists the algorithms that the verifiers accept in addition to ES256.
	otherAlgorithms []string

	verifiers []*verifier
	stopped   atomic.Bool
	callers   sync.WaitGroup
	pending   sync.WaitGroup // tokens awaiting verification
	lastSlow  sync.Map       // by replica, when its last slow response arrived

	// Token counts.
	issued       atomic.Int64
	verified     atomic.Int64 // accepted by a verifier
	late         atomic.Int64 // expired before verification, on a slow machine
	introspected atomic.Int64 // reported active
	unavailable  atomic.Int64 // introspection returned 503

	failures failures
}

// failures counts errors and keeps the first ten.
type failures struct {
	mu    sync.Mutex
	count int
	first []string
}

func (f *failures) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	if len(f.first) < 10 {
		f.first = append(f.first, time.Now().Format(time.StampMicro)+" "+err.Error())
	}
}

func (f *failures) report() (count int, first string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count, strings.Join(f.first, "\n")
}

// start begins sending requests to each replica over the given number of connections. The
// traffic continues until stop is called or the test ends.
func (tr *traffic) start(t *testing.T, connections int) {
	t.Helper()
	const numVerifiers = 8 // use several, so that their JWKS caches differ in age
	for i := range numVerifiers {
		tr.verifiers = append(tr.verifiers, &verifier{replicas: tr.replicas, useStale: i%2 == 1, otherAlgorithms: tr.otherAlgorithms})
	}
	for replica := range tr.replicas {
		for range connections {
			tr.callers.Go(func() {
				tick := time.Tick(tr.interval)
				for !tr.stopped.Load() {
					tr.requestToken(replica)
					if tr.interval > 0 {
						<-tick
					}
				}
			})
		}
	}
	t.Cleanup(tr.stop)
}

// stop ends the traffic and waits for pending verifications.
func (tr *traffic) stop() {
	tr.stopped.Store(true)
	tr.callers.Wait()
	tr.pending.Wait()
}

// requestToken sends a token request to a replica and checks the response.
func (tr *traffic) requestToken(replica int) {
	sent := time.Now()
	r, err := tr.replicas[replica].TryPost("/oauth2/token", tr.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
	received := time.Now()
	if err != nil {
		tr.failures.add(fmt.Errorf("requesting a token from replica %d: %w", replica, err))
		return
	}
	stalled := tr.stalled(replica, sent, received)
	token, ok := r.JSON["access_token"].(string)
	switch {
	case r.Status == http.StatusOK && ok:
		tr.issued.Add(1)
		tr.checkToken(replica, token, sent, received)
	case tr.ignoreTimeouts && r.Status == http.StatusServiceUnavailable && stalled:
	case tr.checkRejection == nil:
		tr.failures.add(fmt.Errorf("replica %d: status %d after %v: %s", replica, r.Status, received.Sub(sent), r.Body))
	default:
		if err := tr.checkRejection(replica, r); err != nil {
			tr.failures.add(err)
		}
	}
}

// stalled reports whether this response or a recent one of the replica was slow. A stall also
// makes the canary time out, and the replica then rejects requests at once until one succeeds.
func (tr *traffic) stalled(replica int, sent, received time.Time) bool {
	if received.Sub(sent) >= time.Second {
		tr.lastSlow.Store(replica, received)
	}
	last, _ := tr.lastSlow.Load(replica)
	at, _ := last.(time.Time)
	return received.Sub(at) < 5*time.Second
}

// checkToken checks a new token's kid and schedules its verification.
func (tr *traffic) checkToken(replica int, token string, sent, received time.Time) {
	parsed, _, err := jwt.NewParser().ParseUnverified(token, &jwt.RegisteredClaims{})
	if err != nil {
		tr.failures.add(err)
		return
	}
	kid, _ := parsed.Header["kid"].(string)
	if err := tr.checkKID(kid, sent, received); err != nil {
		tr.failures.add(fmt.Errorf("replica %d: %w", replica, err))
	}
	if tr.skipVerification {
		return
	}
	exp, err := parsed.Claims.GetExpirationTime()
	if err != nil || exp == nil {
		tr.failures.add(fmt.Errorf("token has no exp claim: %v", parsed.Claims))
		return
	}
	tr.verifyLater(token, exp.Time)
}

// verifyLater verifies a token at a random time before exp. One token in four is instead
// verified 10 ms before exp, when a key that was retired too early is most likely to be
// missing from the JWKS. One token in twenty is also introspected.
func (tr *traffic) verifyLater(token string, exp time.Time) {
	wait := rand.N(max(time.Until(exp), 1))
	if rand.N(4) == 0 {
		wait = time.Until(exp) - 10*time.Millisecond
	}
	tr.pending.Add(1)
	time.AfterFunc(wait, func() {
		defer tr.pending.Done()
		err := tr.verifiers[rand.N(len(tr.verifiers))].verify(token)
		switch {
		case err == nil:
			tr.verified.Add(1)
		case errors.Is(err, jwt.ErrTokenExpired) && time.Now().After(exp):
			tr.late.Add(1) // the timer fired late
		default:
			tr.failures.add(fmt.Errorf("verifying a token %v before its exp: %w", time.Until(exp), err))
		}
		if rand.N(20) == 0 {
			tr.introspect(token, exp)
		}
	})
}

// introspect checks that a random replica reports the token as active. It tolerates a 503,
// which a slow Redis can cause, and it ignores any response that arrives after exp.
func (tr *traffic) introspect(token string, exp time.Time) {
	r, err := tr.replicas[rand.N(len(tr.replicas))].TryPost("/oauth2/introspect", tr.stack.Demo, url.Values{"token": {token}})
	switch {
	case time.Now().After(exp): // the token has expired, so any result is acceptable
	case err != nil:
		tr.failures.add(fmt.Errorf("introspecting: %w", err))
	case r.Status == http.StatusServiceUnavailable:
		tr.unavailable.Add(1)
	case r.Status != http.StatusOK || r.JSON["active"] != true:
		tr.failures.add(fmt.Errorf("introspecting a token %v before its exp: %d %s", time.Until(exp), r.Status, r.Body))
	default:
		tr.introspected.Add(1)
	}
}

// A verifier models an API that caches the JWKS for as long as Cache-Control allows and never
// refetches early, even for an unknown kid. It therefore rejects a valid token if a replica
// signs with a new key too soon.
type verifier struct {
	replicas []*harness.Signet // each JWKS fetch uses a random replica
	// useStale extends the cache lifetime by the stale-if-error period, as if every refresh
	// failed.
	useStale        bool
	otherAlgorithms []string // accepted in addition to ES256

	mu        sync.Mutex
	jwks      jose.JSONWebKeySet
	expiresAt time.Time // when the cached JWKS expires
}

func (v *verifier) verify(token string) error {
	algorithms := append([]string{"ES256"}, v.otherAlgorithms...)
	parser := jwt.NewParser(jwt.WithValidMethods(algorithms), jwt.WithAudience("https://api.example.com"),
		jwt.WithExpirationRequired(), jwt.WithLeeway(time.Second)) // verifyLater's timers may fire late
	_, err := parser.Parse(token, func(parsed *jwt.Token) (any, error) {
		kid, _ := parsed.Header["kid"].(string)
		return v.key(kid)
	})
	return err
}

// key returns the key with the given kid, refreshing the JWKS first if it has expired.
func (v *verifier) key(kid string) (any, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !time.Now().Before(v.expiresAt) {
		if err := v.fetch(); err != nil {
			return nil, err
		}
	}
	keys := v.jwks.Key(kid)
	if len(keys) != 1 {
		return nil, fmt.Errorf("got %d keys for kid %s in a JWKS of %d keys, cached for another %v", len(keys), kid, len(v.jwks.Keys), time.Until(v.expiresAt))
	}
	return keys[0].Key, nil
}

// fetch refreshes the cached JWKS.
func (v *verifier) fetch() error {
	s := v.replicas[rand.N(len(v.replicas))]
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, s.URL+"/.well-known/jwks.json", http.NoBody)
	if err != nil {
		return err
	}
	r, err := s.Send(req)
	if err != nil {
		return fmt.Errorf("fetching JWKS: %w", err)
	}
	if r.Status != http.StatusOK {
		return fmt.Errorf("fetching JWKS: %d %s", r.Status, r.Body)
	}
	received := time.Now() // start of the freshness lifetime (RFC 9111 section 4.2)
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(r.Body, &set); err != nil {
		return err
	}
	lifetime, err := cacheDirective(r.Header, "max-age")
	if err != nil {
		return err
	}

	if v.useStale {
		staleIfError, err := cacheDirective(r.Header, "stale-if-error")
		if err != nil {
			return err
		}
		lifetime += staleIfError
	}

	v.jwks = set
	v.expiresAt = received.Add(lifetime)
	return nil
}

// cacheDirective returns the value of a Cache-Control directive that is expressed in
// seconds, such as max-age (RFC 9111 section 5.2).
func cacheDirective(header http.Header, name string) (time.Duration, error) {
	cacheControl := header.Get("Cache-Control")
	for directive := range strings.SplitSeq(cacheControl, ",") {
		if value, ok := strings.CutPrefix(strings.TrimSpace(directive), name+"="); ok {
			seconds, err := strconv.Atoi(value)
			return time.Duration(seconds) * time.Second, err
		}
	}
	return 0, fmt.Errorf("no %s in Cache-Control %q", name, cacheControl)
}
