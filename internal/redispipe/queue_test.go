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

	"signet/internal/redispipe"
)

// A redispipe.Client sends the commands of several callers to Redis in one round trip. While two round
// trips are under way, further calls wait in a queue. When one of the two ends, the waiting calls
// share the next round trip.
//
// The tests in this file use a fake network, which holds each round trip until the test ends it. So a
// test can check at any time which calls wait, and which commands share a round trip. Every command is
// an ECHO with a text, except in TestCanceledScript. Most tests begin with two calls, "a" and "b", which
// occupy both round trips, so that all later calls wait in the queue.

// heldNetwork is a hook for a Redis client, which holds each round trip.
type heldNetwork struct {
	trips chan trip // the round trips that the client has sent, in their order
}

// trip is a round trip that is under way.
type trip struct {
	ctx   context.Context //nolint:containedctx // the context of the round trip, which tests check
	texts []string        // the arguments of its commands
	end   chan ending     // to end the round trip, the test sends an ending
}

// ending says how a round trip ends. It sets the answer or the error of each command, and returns the
// error of the round trip.
type ending func([]redis.Cmder) error

// answerAll is the usual ending: the answer to each command is its argument.
func answerAll(cmds []redis.Cmder) error {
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

var errCut = errors.New("connection reset by peer")

// cutConnection is an ending in which the connection breaks. If there are several commands, the first
// one had already been answered with redis.Nil. The other commands have no error, as with go-redis, so
// the redispipe.Client must set their errors.
func cutConnection(cmds []redis.Cmder) error {
	if len(cmds) > 1 {
		cmds[0].SetErr(redis.Nil)
	} else {
		cmds[0].SetErr(errCut)
	}
	return errCut
}

// panicInClient is an ending in which go-redis panics, as it could because of a bug. If there are
// several commands, the first one had already been answered with redis.Nil.
func panicInClient(cmds []redis.Cmder) error {
	if len(cmds) > 1 {
		cmds[0].SetErr(redis.Nil)
	}
	panic(errCut)
}

func (*heldNetwork) DialHook(next redis.DialHook) redis.DialHook { return next }

func (n *heldNetwork) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return n.exchange(ctx, []redis.Cmder{cmd}) }
}

func (n *heldNetwork) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return n.exchange
}

func (n *heldNetwork) exchange(ctx context.Context, cmds []redis.Cmder) error {
	t := trip{ctx: ctx, end: make(chan ending)}
	for _, cmd := range cmds {
		t.texts = append(t.texts, fmt.Sprint(cmd.Args()[1]))
	}
	n.trips <- t
	end := <-t.end
	return end(cmds)
}

// newClient returns a client and its fake network. A log of nil is the default logger.
func newClient(t *testing.T, log *slog.Logger) (*redispipe.Client, *heldNetwork) {
	t.Helper()
	server := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", MaxRetries: -1}) // never connects: the hook sends nothing
	t.Cleanup(func() { _ = server.Close() })
	network := &heldNetwork{trips: make(chan trip, 100)}
	server.AddHook(network)
	return redispipe.New(server, cmp.Or(log, slog.Default())), network
}

// result is what a call of Process returned.
type result struct {
	texts []string // the answers
	err   error    // of Process, or else of the commands
}

// echo starts a call of Process in another goroutine, with an ECHO for each text. It returns when the
// call waits for its answers, or has ended. The result of the call comes through the channel.
func echo(ctx context.Context, c *redispipe.Client, texts ...string) <-chan result {
	results := make(chan result, 1)
	go func() { results <- process(ctx, c, texts) }()
	synctest.Wait()
	return results
}

func process(ctx context.Context, c *redispipe.Client, texts []string) result {
	echoes := make([]*redis.StringCmd, len(texts))
	// The slice has room for one more command. If Process appended a command of another caller to it,
	// that command would be there afterwards.
	cmds := make([]redis.Cmder, len(texts), len(texts)+1)
	for i, text := range texts {
		echoes[i] = redis.NewStringCmd(ctx, "echo", text)
		cmds[i] = echoes[i]
	}
	err := c.Process(ctx, cmds...)
	appended := cmds[:cap(cmds)][len(cmds)]
	if appended != nil {
		return result{err: errors.New("Process appended other callers' commands to the slice of this one")}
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

// received waits until all goroutines are blocked, and then receives from the channel. ok is false if
// there is no value.
func received[T any](from <-chan T) (value T, ok bool) {
	synctest.Wait()
	select {
	case value = <-from:
		return value, true
	default:
		return value, false
	}
}

// wantAnswers fails the test unless the call has returned with these answers.
func wantAnswers(t *testing.T, results <-chan result, texts ...string) {
	t.Helper()
	got, ok := received(results)
	if !ok {
		t.Errorf("the call still waits, want the answers %q", texts)
		return
	}
	if got.err != nil || !slices.Equal(got.texts, texts) {
		t.Errorf("answers %q, %v, want %q", got.texts, got.err, texts)
	}
}

// wantError fails the test unless the call has returned with this error.
func wantError(t *testing.T, results <-chan result, want error) {
	t.Helper()
	got, ok := received(results)
	if !ok {
		t.Errorf("the call still waits, want the error %v", want)
		return
	}
	if !errors.Is(got.err, want) {
		t.Errorf("answers %q, %v, want the error %v", got.texts, got.err, want)
	}
}

// wantWaiting fails the test if the call has returned.
func wantWaiting(t *testing.T, results <-chan result) {
	t.Helper()
	if got, ok := received(results); ok {
		t.Errorf("the call has returned %q, %v, want that it waits", got.texts, got.err)
	}
}

// wantSent returns the next round trip. It fails the test unless the round trip was sent and consists
// of these commands.
func (n *heldNetwork) wantSent(t *testing.T, texts ...string) trip {
	t.Helper()
	sent, ok := received(n.trips)
	if !ok {
		t.Fatalf("nothing was sent, want %q", texts)
	}
	if !slices.Equal(sent.texts, texts) {
		t.Errorf("sent %q, want %q", sent.texts, texts)
	}
	return sent
}

// wantNothingSent fails the test if there is another round trip.
func (n *heldNetwork) wantNothingSent(t *testing.T) {
	t.Helper()
	if sent, ok := received(n.trips); ok {
		t.Errorf("%q was sent, want nothing", sent.texts)
	}
}

// TestSharing: two calls come one after the other, and each is sent at once in a round trip of its own.
// Three more calls come while both round trips are under way. They share the next round trip, in their
// order.
func TestSharing(t *testing.T) {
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

		second.end <- answerAll
		wantAnswers(t, callB, "b1", "b2")
		third := network.wantSent(t, "d", "e1", "e2", "f")

		first.end <- answerAll
		wantAnswers(t, callA, "a")
		network.wantNothingSent(t)

		third.end <- answerAll
		wantAnswers(t, callD, "d")
		wantAnswers(t, callE, "e1", "e2")
		wantAnswers(t, callF, "f")

		callG := echo(t.Context(), c, "g") // after all others have ended
		network.wantSent(t, "g").end <- answerAll
		wantAnswers(t, callG, "g")
	})
}

// TestLargeCalls: a round trip has at most 128 commands, except that the commands of one call always
// stay together. Four calls wait, with 100, 28, 1 and 1000 commands. The first two fill one round trip,
// and each of the others gets a round trip of its own.
func TestLargeCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		callA, callB := echo(t.Context(), c, "a"), echo(t.Context(), c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		textsOf := func(name string, n int) (texts []string) {
			for i := range n {
				texts = append(texts, fmt.Sprintf("%s%d", name, i))
			}
			return texts
		}
		calls := [][]string{textsOf("c", 100), textsOf("d", 28), textsOf("e", 1), textsOf("f", 1000)}
		var results []<-chan result
		for _, texts := range calls {
			results = append(results, echo(t.Context(), c, texts...))
		}

		// Whenever a round trip ends, the next one is sent.
		first.end <- answerAll
		third := network.wantSent(t, slices.Concat(calls[0], calls[1])...)
		second.end <- answerAll
		fourth := network.wantSent(t, calls[2]...)
		third.end <- answerAll
		network.wantSent(t, calls[3]...).end <- answerAll
		fourth.end <- answerAll

		for i, texts := range calls {
			wantAnswers(t, results[i], texts...)
		}
		wantAnswers(t, callA, "a")
		wantAnswers(t, callB, "b")
	})
}

// TestCanceledCalls: if the context of a call ends while the call is in the queue, the call returns at
// once, and its commands are never sent. If the context is canceled when the commands are already under
// way, the call still waits for the answers, until its deadline.
func TestCanceledCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// Less than 50 ms: after that time the Client would begin a third round trip, with the queued calls.
		const timeout = 40 * time.Millisecond
		c, network := newClient(t, nil)
		canceled, cancel := context.WithCancel(t.Context())
		canceledWithDeadline, cancelTimer := context.WithTimeout(canceled, timeout)
		defer cancelTimer()
		withDeadline, cancelDeadline := context.WithTimeout(t.Context(), timeout)
		defer cancelDeadline()

		sentWithDeadline := echo(canceledWithDeadline, c, "a")
		sent := echo(canceled, c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		queuedWithDeadline := echo(withDeadline, c, "d")
		queued := echo(t.Context(), c, "e")
		queuedAndCanceled := echo(canceled, c, "f")

		// The cancellation ends only the queued call.
		cancel()
		wantError(t, queuedAndCanceled, context.Canceled)
		wantWaiting(t, sentWithDeadline)
		wantWaiting(t, sent)

		// The deadline ends both calls that have one. The first of them still gets context.Canceled, because
		// its context was canceled before the deadline.
		time.Sleep(timeout)
		wantError(t, sentWithDeadline, context.Canceled)
		wantError(t, queuedWithDeadline, context.DeadlineExceeded)
		wantError(t, echo(canceled, c, "g"), context.Canceled) // a new call with the canceled context

		// The other calls are answered, and of the queued ones only "e" is sent.
		second.end <- answerAll
		wantAnswers(t, sent, "b")
		third := network.wantSent(t, "e")
		first.end <- answerAll
		third.end <- answerAll
		wantAnswers(t, queued, "e")
		network.wantNothingSent(t)
	})
}

// TestAllQueuedCallsCanceled: all calls in the queue are canceled, and then both round trips end.
// Nothing more is sent, and the next call works.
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

		first.end <- answerAll
		second.end <- answerAll
		wantAnswers(t, sentA, "a")
		wantAnswers(t, sentB, "b")
		network.wantNothingSent(t)

		next := echo(t.Context(), c, "f")
		network.wantSent(t, "f").end <- answerAll
		wantAnswers(t, next, "f")
	})
}

// TestCanceledScript: a call of EvalSha times out while its command is still under way. The late answer
// is then written into this command. So EvalSha must return another command, which only contains the
// error.
func TestCanceledScript(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		answers := make(chan *redis.Cmd, 1)
		go func() { answers <- c.EvalSha(ctx, "digest", []string{"key"}, "arg") }()
		sent := network.wantSent(t, "digest")
		time.Sleep(time.Second)
		synctest.Wait()
		timedOut := <-answers
		if !errors.Is(timedOut.Err(), context.DeadlineExceeded) {
			t.Errorf("answer %v, %v, want %v", timedOut.Val(), timedOut.Err(), context.DeadlineExceeded)
		}
		sent.end <- answerAll
		synctest.Wait()
		if timedOut.Val() != nil {
			t.Errorf("the returned command has got the late answer %v", timedOut.Val())
		}

		// The next call is answered as usual.
		go func() { answers <- c.EvalSha(t.Context(), "digest", []string{"key"}, "arg") }()
		network.wantSent(t, "digest").end <- answerAll
		got := <-answers
		if got.Val() != "digest" || got.Err() != nil {
			t.Errorf("answer %v, %v, want digest", got.Val(), got.Err())
		}
		if args := fmt.Sprint(got.Args()); args != "[evalsha digest 1 key arg]" {
			t.Errorf("arguments %s", args)
		}
	})
}

// TestStalledConnections: the two usual round trips do not end, because their connections are dead. If
// a call waits, and no round trip has begun for 50 ms, the Client begins another one. This happens until
// eight round trips are under way. After that, calls wait until one of them ends.
func TestStalledConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const (
			maxTrips  = 8
			stallTime = 51 * time.Millisecond // just longer than that of the Client
		)
		c, network := newClient(t, nil)
		echo(t.Context(), c, "0")
		echo(t.Context(), c, "1")
		trips := []trip{network.wantSent(t, "0"), network.wantSent(t, "1")}
		for len(trips) < maxTrips {
			// This call comes when no round trip has begun for 50 ms. It is sent at once.
			late := fmt.Sprint("late", len(trips))
			time.Sleep(stallTime)
			lateCall := echo(t.Context(), c, late)
			trips = append(trips, network.wantSent(t, late))
			wantWaiting(t, lateCall)

			// This call comes directly after the last round trip has begun. It is sent 50 ms later.
			early := fmt.Sprint("early", len(trips))
			earlyCall := echo(t.Context(), c, early)
			network.wantNothingSent(t)
			time.Sleep(stallTime)
			trips = append(trips, network.wantSent(t, early))
			wantWaiting(t, earlyCall)
		}

		// Eight round trips are under way, so further calls are not sent, however long they wait.
		queued := echo(t.Context(), c, "queued")
		time.Sleep(time.Second)
		echo(t.Context(), c, "queued later")
		network.wantNothingSent(t)

		// One of the dead connections breaks, and the queued calls are sent.
		trips[0].end <- cutConnection
		network.wantSent(t, "queued", "queued later").end <- answerAll
		wantAnswers(t, queued, "queued")

		// synctest demands that all goroutines end, so the other round trips must end too.
		for _, dead := range trips[1:] {
			dead.end <- cutConnection
		}
	})
}

// TestRoundTripsUnderLoad: 20 callers send 50 commands each, one after the other. At no time are
// more than two round trips under way. Each has four commands or more on average; without sharing, it
// would have one.
func TestRoundTripsUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const callers, commandsEach = 20, 50
		c, network := newClient(t, nil)
		var running sync.WaitGroup
		for i := range callers {
			running.Go(func() {
				for range commandsEach {
					cmd := redis.NewStringCmd(t.Context(), "echo", fmt.Sprint(i))
					if err := c.Process(t.Context(), cmd); err != nil || cmd.Val() != fmt.Sprint(i) {
						t.Errorf("answer %q, %v, want %d", cmd.Val(), err, i)
					}
				}
			})
		}

		// End one round trip after the other, the oldest first, until no more are sent.
		answered, mostAtOnce := 0, 0
		underWay := network.takeSent(nil)
		for len(underWay) > 0 {
			mostAtOnce = max(mostAtOnce, len(underWay))
			time.Sleep(10 * time.Millisecond)
			underWay[0].end <- answerAll
			answered++
			underWay = network.takeSent(underWay[1:])
		}
		running.Wait()

		if mostAtOnce != 2 {
			t.Errorf("up to %d round trips at once, want 2", mostAtOnce)
		}
		const commands = callers * commandsEach
		if answered > commands/4 {
			t.Errorf("%d round trips for %d commands, want %d at most", answered, commands, commands/4)
		}
	})
}

// takeSent appends all round trips that were sent since the last call to a list, and returns the list.
func (n *heldNetwork) takeSent(trips []trip) []trip {
	for {
		next, ok := received(n.trips)
		if !ok {
			return trips
		}
		trips = append(trips, next)
	}
}

// TestDeadlineOfRoundTrip: a round trip has the latest deadline of its calls. If one of the calls has no
// deadline, the round trip has none either. The cancellation of one call does not end a round trip.
func TestDeadlineOfRoundTrip(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, network := newClient(t, nil)
		withTimeout := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		began := time.Now()
		wantDeadline := func(sent trip, d time.Duration) {
			t.Helper()
			if deadline, ok := sent.ctx.Deadline(); !ok || deadline.Sub(began) != d {
				t.Errorf("deadline after %v (%v), want %v", deadline.Sub(began), ok, d)
			}
		}

		// One call in each round trip: the deadline is that of the call.
		echo(withTimeout(time.Second), c, "a")
		echo(withTimeout(2*time.Second), c, "b")
		first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
		wantDeadline(first, time.Second)
		wantDeadline(second, 2*time.Second)

		// Three calls share a round trip: it has the latest of their deadlines.
		echo(withTimeout(3*time.Second), c, "d")
		echo(withTimeout(5*time.Second), c, "e")
		echo(withTimeout(4*time.Second), c, "f")
		first.end <- answerAll
		third := network.wantSent(t, "d", "e", "f")
		wantDeadline(third, 5*time.Second)

		// One of two calls has no deadline: the round trip has none.
		echo(withTimeout(3*time.Second), c, "g")
		withoutDeadline, cancel := context.WithCancel(t.Context())
		echo(withoutDeadline, c, "h")
		second.end <- answerAll
		fourth := network.wantSent(t, "g", "h")
		if deadline, ok := fourth.ctx.Deadline(); ok {
			t.Errorf("deadline after %v, want none", deadline.Sub(began))
		}
		cancel()
		if fourth.ctx.Err() != nil {
			t.Error("the cancellation of one call has ended the round trip of all")
		}

		// When a round trip has ended, its context is canceled, to release the timer.
		third.end <- answerAll
		fourth.end <- answerAll
		synctest.Wait()
		if third.ctx.Err() == nil || fourth.ctx.Err() == nil {
			t.Error("the context of a round trip goes on after its end")
		}
	})
}

// TestFailedRoundTrips: two round trips fail, one with a single command, and one with three commands of
// two calls. All these commands get the error, except the first of the three: it had already been
// answered, and keeps its answer, redis.Nil. Calls in other round trips are answered as usual.
func TestFailedRoundTrips(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end    ending
		panics int // the number of panics in the log
	}{
		"the connection breaks": {end: cutConnection, panics: 0},
		"go-redis panics":       {end: panicInClient, panics: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { testFailedRoundTrips(t, c.end, c.panics) })
		})
	}
}

func testFailedRoundTrips(t *testing.T, end ending, panics int) {
	t.Helper()
	var log strings.Builder
	c, network := newClient(t, slog.New(slog.NewTextHandler(&log, nil)))
	callA, callB := echo(t.Context(), c, "a"), echo(t.Context(), c, "b")
	first, second := network.wantSent(t, "a"), network.wantSent(t, "b")
	callD, callE := echo(t.Context(), c, "d"), echo(t.Context(), c, "e1", "e2")

	first.end <- end // fails with a single command
	third := network.wantSent(t, "d", "e1", "e2")
	callF := echo(t.Context(), c, "f")
	third.end <- end // fails with three commands
	network.wantSent(t, "f").end <- answerAll
	second.end <- answerAll

	wantAnswers(t, callB, "b")
	wantAnswers(t, callF, "f")
	wantError(t, callD, redis.Nil) // the answer that it had before the failure
	for _, failed := range []<-chan result{callA, callE} {
		got, ok := received(failed)
		if !ok || got.err == nil || !strings.Contains(got.err.Error(), errCut.Error()) {
			t.Errorf("answers %q, %v, want an error with %q", got.texts, got.err, errCut)
		}
	}
	if n := strings.Count(log.String(), "msg=\"the redis client panicked\""); n != panics {
		t.Errorf("%d panics are logged, want %d: %s", n, panics, log.String())
	}
}
