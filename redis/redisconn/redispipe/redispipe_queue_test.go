package redispipe_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn/redispipe"
)

// These tests use a fake network that holds each round trip until the test completes it, so
// they can observe which calls are queued and how commands are batched. All tests except
// TestCanceledScript send ECHO commands. The Client normally allows two round trips in
// flight, so most tests start with two calls, "a" and "b", which forces later calls to
// queue.

// fakeNetwork is a Redis client hook that blocks each round trip until the test completes
// it.
type fakeNetwork struct {
	trips chan trip // in the order sent
}

// A trip is an in-flight round trip.
type trip struct {
	ctx     context.Context //nolint:containedctx // inspected by tests
	texts   []string        // each command's argument
	respond chan responder  // send a responder to complete the round trip
}

// A responder sets each command's result and returns the round trip's error.
type responder func([]redis.Cmder) error

// echoAll responds to each command with its argument.
func echoAll(cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		switch cmd := cmd.(type) {
		case *redis.StringCmd:
			cmd.SetVal(fmt.Sprint(cmd.Args()[1]))
		case *redis.Cmd:
			cmd.SetVal(cmd.Args()[1])
		}
	}
	return nil
}

var errReset = errors.New("connection reset by peer")

// resetConnection simulates a broken connection. If there are several commands, the
// connection breaks after the first one has received redis.Nil. Like go-redis,
// resetConnection leaves the other commands' errors unset, so the Client has to fill them
// in.
func resetConnection(cmds []redis.Cmder) error {
	if len(cmds) > 1 {
		cmds[0].SetErr(redis.Nil)
	} else {
		cmds[0].SetErr(errReset)
	}
	return errReset
}

// panicInClient simulates a panic in go-redis. If there are several commands, it panics
// after the first one has received redis.Nil.
func panicInClient(cmds []redis.Cmder) error {
	if len(cmds) > 1 {
		cmds[0].SetErr(redis.Nil)
	}
	panic(errReset)
}

func (*fakeNetwork) DialHook(next redis.DialHook) redis.DialHook { return next }

func (n *fakeNetwork) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return n.roundTrip(ctx, []redis.Cmder{cmd}) }
}

func (n *fakeNetwork) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return n.roundTrip
}

func (n *fakeNetwork) roundTrip(ctx context.Context, cmds []redis.Cmder) error {
	t := trip{ctx: ctx, respond: make(chan responder)}
	for _, cmd := range cmds {
		t.texts = append(t.texts, fmt.Sprint(cmd.Args()[1]))
	}
	n.trips <- t
	respond := <-t.respond
	return respond(cmds)
}

// newClient returns a client and its fake network. If log is nil, the client uses
// slog.Default().
func newClient(t *testing.T, log *slog.Logger) (*redispipe.Client, *fakeNetwork) {
	t.Helper()
	redisClient := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", MaxRetries: -1}) // never dialed, because the hook intercepts every command
	t.Cleanup(func() { _ = redisClient.Close() })
	network := &fakeNetwork{trips: make(chan trip, 100)}
	redisClient.AddHook(network)
	return redispipe.New(redisClient, cmp.Or(log, slog.Default())), network
}

// A result is the outcome of a call to Process.
type result struct {
	texts []string // the responses
	err   error    // the error from Process if any, otherwise the commands' errors
}

// echo calls Process in a new goroutine with one ECHO command for each string in texts. It
// returns once the call has blocked or finished.
func echo(ctx context.Context, c *redispipe.Client, texts ...string) <-chan result {
	results := make(chan result, 1)
	go func() { results <- process(ctx, c, texts) }()
	synctest.Wait()
	return results
}

func process(ctx context.Context, c *redispipe.Client, texts []string) result {
	echoes := make([]*redis.StringCmd, len(texts))
	// The spare capacity reveals whether Process appends to the caller's slice.
	cmds := make([]redis.Cmder, len(texts), len(texts)+1)
	for i, text := range texts {
		echoes[i] = redis.NewStringCmd(ctx, "echo", text)
		cmds[i] = echoes[i]
	}
	err := c.Process(ctx, cmds...)
	appended := cmds[:cap(cmds)][len(cmds)]
	if appended != nil {
		return result{err: errors.New("Process appended to the caller's slice")}
	}
	if err != nil {
		return result{err: err}
	}
	var r result
	for _, echo := range echoes {
		text, err := echo.Result()
		r.texts = append(r.texts, text)
		r.err = errors.Join(r.err, err)
	}
	return r
}

// tryReceive waits until all other goroutines are blocked, then does a non-blocking
// receive.
func tryReceive[T any](ch <-chan T) (value T, ok bool) {
	synctest.Wait()
	select {
	case value = <-ch:
		return value, true
	default:
		return value, false
	}
}

func wantResponses(t *testing.T, results <-chan result, texts ...string) {
	t.Helper()
	got, ok := tryReceive(results)
	if !ok {
		t.Errorf("call is still blocked, want responses %q", texts)
		return
	}
	if got.err != nil || !slices.Equal(got.texts, texts) {
		t.Errorf("got %q, %v, want %q", got.texts, got.err, texts)
	}
}

func wantError(t *testing.T, results <-chan result, want error) {
	t.Helper()
	got, ok := tryReceive(results)
	if !ok {
		t.Errorf("call is still blocked, want error %v", want)
		return
	}
	if !errors.Is(got.err, want) {
		t.Errorf("got %q, %v, want error %v", got.texts, got.err, want)
	}
}

func wantBlocked(t *testing.T, results <-chan result) {
	t.Helper()
	if got, ok := tryReceive(results); ok {
		t.Errorf("call returned %q, %v, want it to block", got.texts, got.err)
	}
}

// wantSent returns the next round trip, which must consist of the given commands.
func (n *fakeNetwork) wantSent(t *testing.T, texts ...string) trip {
	t.Helper()
	sent, ok := tryReceive(n.trips)
	if !ok {
		t.Fatalf("nothing was sent, want %q", texts)
	}
	if !slices.Equal(sent.texts, texts) {
		t.Errorf("sent %q, want %q", sent.texts, texts)
	}
	return sent
}

func (n *fakeNetwork) wantNothingSent(t *testing.T) {
	t.Helper()
	if sent, ok := tryReceive(n.trips); ok {
		t.Errorf("sent %q, want nothing", sent.texts)
	}
}

// The first two calls are each sent immediately. Calls that arrive while both are in
// flight share the next round trip, in order.
func TestQueuedCallsShareRoundTrip(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		callA := echo(t.Context(), c, "a")
		callB := echo(t.Context(), c, "b1", "b2")
		first := network.wantSent(t, "a")
		second := network.wantSent(t, "b1", "b2")

		callD := echo(t.Context(), c, "d")
		callE := echo(t.Context(), c, "e1", "e2")
		callF := echo(t.Context(), c, "f")
		network.wantNothingSent(t)

		second.respond <- echoAll
		wantResponses(t, callB, "b1", "b2")
		third := network.wantSent(t, "d", "e1", "e2", "f")

		first.respond <- echoAll
		wantResponses(t, callA, "a")
		network.wantNothingSent(t)

		third.respond <- echoAll
		wantResponses(t, callD, "d")
		wantResponses(t, callE, "e1", "e2")
		wantResponses(t, callF, "f")

		callG := echo(t.Context(), c, "g") // the client is idle again
		network.wantSent(t, "g").respond <- echoAll
		wantResponses(t, callG, "g")
	})
}

// A batch holds at most 128 commands, but a call is never split. Given four calls with 100,
// 28, 1 and 1000 commands, only the first two share a round trip.
func TestLargeCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		callA, callB := echo(t.Context(), c, "a"), echo(t.Context(), c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		makeTexts := func(name string, n int) (texts []string) {
			for i := range n {
				texts = append(texts, fmt.Sprintf("%s%d", name, i))
			}
			return texts
		}
		calls := [][]string{makeTexts("c", 100), makeTexts("d", 28), makeTexts("e", 1), makeTexts("f", 1000)}
		var results []<-chan result
		for _, texts := range calls {
			results = append(results, echo(t.Context(), c, texts...))
		}

		// Completing a round trip allows the next batch to be sent.
		first.respond <- echoAll
		third := network.wantSent(t, slices.Concat(calls[0], calls[1])...)
		second.respond <- echoAll
		fourth := network.wantSent(t, calls[2]...)
		third.respond <- echoAll
		network.wantSent(t, calls[3]...).respond <- echoAll
		fourth.respond <- echoAll

		for i, texts := range calls {
			wantResponses(t, results[i], texts...)
		}
		wantResponses(t, callA, "a")
		wantResponses(t, callB, "b")
	})
}

// If a call is canceled while it is queued, it returns immediately and is never sent. If it
// is already in flight, it keeps waiting for its responses until its deadline.
func TestCanceledCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// Keep the timeout under 50 ms. After that long, the Client would send the queued
		// calls in a third round trip.
		const timeout = 40 * time.Millisecond
		c, network := newClient(t, nil)
		cancelableCtx, cancel := context.WithCancel(t.Context())
		cancelableDeadlineCtx, cancelTimer := context.WithTimeout(cancelableCtx, timeout)
		defer cancelTimer()
		deadlineCtx, cancelDeadline := context.WithTimeout(t.Context(), timeout)
		defer cancelDeadline()

		sentWithDeadline := echo(cancelableDeadlineCtx, c, "a")
		sentCall := echo(cancelableCtx, c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		queuedWithDeadline := echo(deadlineCtx, c, "d")
		queuedCall := echo(t.Context(), c, "e")
		queuedAndCanceled := echo(cancelableCtx, c, "f")

		// Of the three canceled calls, only the queued one returns.
		cancel()
		wantError(t, queuedAndCanceled, context.Canceled)
		wantBlocked(t, sentWithDeadline)
		wantBlocked(t, sentCall)

		// The two calls that have a deadline both time out. The first reports
		// context.Canceled because it was canceled before its deadline.
		time.Sleep(timeout)
		wantError(t, sentWithDeadline, context.Canceled)
		wantError(t, queuedWithDeadline, context.DeadlineExceeded)
		wantError(t, echo(cancelableCtx, c, "g"), context.Canceled) // a new call

		// The remaining calls succeed. Of the queued calls, only "e" is sent.
		second.respond <- echoAll
		wantResponses(t, sentCall, "b")
		third := network.wantSent(t, "e")
		first.respond <- echoAll
		third.respond <- echoAll
		wantResponses(t, queuedCall, "e")
		network.wantNothingSent(t)
	})
}

// If every queued call is canceled, nothing more is sent and the client remains usable.
func TestAllQueuedCallsCanceled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		ctx, cancel := context.WithCancel(t.Context())
		sentA, sentB := echo(ctx, c, "a"), echo(ctx, c, "b")
		queuedD, queuedE := echo(ctx, c, "d"), echo(ctx, c, "e")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")

		cancel()
		wantError(t, queuedD, context.Canceled)
		wantError(t, queuedE, context.Canceled)

		first.respond <- echoAll
		second.respond <- echoAll
		wantResponses(t, sentA, "a")
		wantResponses(t, sentB, "b")
		network.wantNothingSent(t)

		next := echo(t.Context(), c, "f")
		network.wantSent(t, "f").respond <- echoAll
		wantResponses(t, next, "f")
	})
}

// A late response is written into the in-flight command, so on a timeout EvalSha must
// return a different command that holds only the error.
func TestCanceledScript(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		results := make(chan *redis.Cmd, 1)
		go func() { results <- c.EvalSha(ctx, "digest", []string{"key"}, "arg") }()
		sent := network.wantSent(t, "digest")
		time.Sleep(time.Second)
		synctest.Wait()
		timedOutCmd := <-results
		if !errors.Is(timedOutCmd.Err(), context.DeadlineExceeded) {
			t.Errorf("got %v, %v, want %v", timedOutCmd.Val(), timedOutCmd.Err(), context.DeadlineExceeded)
		}
		sent.respond <- echoAll
		synctest.Wait()
		if timedOutCmd.Val() != nil {
			t.Errorf("returned command received the late response %v", timedOutCmd.Val())
		}

		// The next call succeeds.
		go func() { results <- c.EvalSha(t.Context(), "digest", []string{"key"}, "arg") }()
		network.wantSent(t, "digest").respond <- echoAll
		got := <-results
		if got.Val() != "digest" || got.Err() != nil {
			t.Errorf("got %v, %v, want digest", got.Val(), got.Err())
		}
		if args := fmt.Sprint(got.Args()); args != "[evalsha digest 1 key arg]" {
			t.Errorf("unexpected arguments %s", args)
		}
	})
}

// When connections hang and calls are queued, the Client starts an additional round trip
// every 50 ms, until eight are in flight.
func TestStalledConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const (
			maxTrips  = 8
			stallTime = 51 * time.Millisecond // slightly longer than the Client's stallTime
		)
		c, network := newClient(t, nil)
		echo(t.Context(), c, "0")
		echo(t.Context(), c, "1")
		trips := []trip{network.wantSent(t, "0"), network.wantSent(t, "1")}
		for len(trips) < maxTrips {
			// A call that arrives after a 50 ms stall is sent immediately.
			lateText := fmt.Sprint("late", len(trips))
			time.Sleep(stallTime)
			lateCall := echo(t.Context(), c, lateText)
			trips = append(trips, network.wantSent(t, lateText))
			wantBlocked(t, lateCall)

			// A call that arrives right after a round trip starts is sent 50 ms later.
			earlyText := fmt.Sprint("early", len(trips))
			earlyCall := echo(t.Context(), c, earlyText)
			network.wantNothingSent(t)
			time.Sleep(stallTime)
			trips = append(trips, network.wantSent(t, earlyText))
			wantBlocked(t, earlyCall)
		}

		// With eight round trips in flight, further calls stay queued indefinitely.
		queued := echo(t.Context(), c, "queued")
		time.Sleep(time.Second)
		echo(t.Context(), c, "queued later")
		network.wantNothingSent(t)

		// Resetting a hung connection makes room for another round trip.
		trips[0].respond <- resetConnection
		network.wantSent(t, "queued", "queued later").respond <- echoAll
		wantResponses(t, queued, "queued")

		// synctest requires every goroutine to exit.
		for _, stalledTrip := range trips[1:] {
			stalledTrip.respond <- resetConnection
		}
	})
}

// With 20 concurrent callers, at most two round trips are in flight, and batches average
// at least four commands.
func TestRoundTripsUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const callers, commandsEach = 20, 50
		c, network := newClient(t, nil)
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				for range commandsEach {
					cmd := redis.NewStringCmd(t.Context(), "echo", fmt.Sprint(i))
					if err := c.Process(t.Context(), cmd); err != nil || cmd.Val() != fmt.Sprint(i) {
						t.Errorf("got %q, %v, want %d", cmd.Val(), err, i)
					}
				}
			})
		}

		// Complete the round trips, oldest first, until none are left.
		completed, maxInFlight := 0, 0
		inFlight := network.takeSent(nil)
		for len(inFlight) > 0 {
			maxInFlight = max(maxInFlight, len(inFlight))
			time.Sleep(10 * time.Millisecond)
			inFlight[0].respond <- echoAll
			completed++
			inFlight = network.takeSent(inFlight[1:])
		}
		wg.Wait()

		if maxInFlight != 2 {
			t.Errorf("got up to %d concurrent round trips, want 2", maxInFlight)
		}
		const commands = callers * commandsEach
		if completed > commands/4 {
			t.Errorf("got %d round trips for %d commands, want at most %d", completed, commands, commands/4)
		}
	})
}

// takeSent collects all newly sent round trips and appends them to trips.
func (n *fakeNetwork) takeSent(trips []trip) []trip {
	for {
		next, ok := tryReceive(n.trips)
		if !ok {
			return trips
		}
		trips = append(trips, next)
	}
}

// A round trip uses the latest deadline among its calls, or none if any call lacks one.
// Canceling one call does not cancel the round trip.
func TestRoundTripDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		withTimeout := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		start := time.Now()
		wantDeadline := func(sent trip, d time.Duration) {
			t.Helper()
			if deadline, ok := sent.ctx.Deadline(); !ok || deadline.Sub(start) != d {
				t.Errorf("got deadline in %v (ok = %v), want %v", deadline.Sub(start), ok, d)
			}
		}

		// Each of the first two calls has its own round trip.
		echo(withTimeout(time.Second), c, "a")
		echo(withTimeout(2*time.Second), c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		wantDeadline(first, time.Second)
		wantDeadline(second, 2*time.Second)

		// Three calls share a round trip.
		echo(withTimeout(3*time.Second), c, "d")
		echo(withTimeout(5*time.Second), c, "e")
		echo(withTimeout(4*time.Second), c, "f")
		first.respond <- echoAll
		third := network.wantSent(t, "d", "e", "f")
		wantDeadline(third, 5*time.Second)

		// Two calls share a round trip, and one of them has no deadline.
		echo(withTimeout(3*time.Second), c, "g")
		noDeadlineCtx, cancel := context.WithCancel(t.Context())
		echo(noDeadlineCtx, c, "h")
		second.respond <- echoAll
		fourth := network.wantSent(t, "g", "h")
		if deadline, ok := fourth.ctx.Deadline(); ok {
			t.Errorf("got deadline in %v, want none", deadline.Sub(start))
		}
		cancel()
		if fourth.ctx.Err() != nil {
			t.Error("canceling one call canceled the shared round trip")
		}

		// When a round trip completes, its context is canceled to release the timer.
		third.respond <- echoAll
		fourth.respond <- echoAll
		synctest.Wait()
		if third.ctx.Err() == nil || fourth.ctx.Err() == nil {
			t.Error("context was not canceled after its round trip completed")
		}
	})
}

// When a round trip fails, its error is set on every command except those that have already
// received redis.Nil. Other round trips are unaffected.
func TestFailedRoundTrips(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		respond    responder
		wantPanics int // number of panics expected in the log
	}{
		"connection reset": {respond: resetConnection, wantPanics: 0},
		"go-redis panics":  {respond: panicInClient, wantPanics: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { testFailedRoundTrips(t, c.respond, c.wantPanics) })
		})
	}
}

func testFailedRoundTrips(t *testing.T, respond responder, wantPanics int) {
	t.Helper()
	var log strings.Builder
	c, network := newClient(t, slog.New(slog.NewTextHandler(&log, nil)))
	callA, callB := echo(t.Context(), c, "a"), echo(t.Context(), c, "b")
	first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
	callD, callE := echo(t.Context(), c, "d"), echo(t.Context(), c, "e1", "e2")

	first.respond <- respond // a round trip with one command
	third := network.wantSent(t, "d", "e1", "e2")
	callF := echo(t.Context(), c, "f")
	third.respond <- respond // a round trip with three commands
	network.wantSent(t, "f").respond <- echoAll
	second.respond <- echoAll

	wantResponses(t, callB, "b")
	wantResponses(t, callF, "f")
	wantError(t, callD, redis.Nil) // this response arrived before the failure
	for _, failedCall := range []<-chan result{callA, callE} {
		got, ok := tryReceive(failedCall)
		if !ok {
			t.Fatal("the call has not returned")
		}
		if got.err == nil || !strings.Contains(got.err.Error(), errReset.Error()) {
			t.Errorf("got %q, %v, want an error containing %q", got.texts, got.err, errReset)
		}
	}
	if n := strings.Count(log.String(), "msg=\"Redis client panicked\""); n != wantPanics {
		t.Errorf("logged %d panics, want %d: %s", n, wantPanics, log.String())
	}
}
