// Package redispipe batches the Redis commands of concurrent callers into shared round
// trips (https://redis.io/docs/latest/develop/using-commands/pipelining/). Socket reads and
// writes dominate the cost of small commands, both in this process and in Redis, so
// batching raises throughput. With a single caller, batching adds 20 µs per command.
//
// A command is sent immediately if only a few round trips are in flight. Otherwise it is
// queued, and the queued commands are sent together when a round trip completes.
//
// The package does not use go-redis's AutoPipeline, which is experimental and ignores the
// deadlines of queued callers.
package redispipe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Client batches commands sent through EvalSha and Process. The other redis.Scripter
// methods are not batched. A Client is safe for concurrent use.
//
// Batching is disabled for Redis Cluster. There, go-redis splits a pipeline by node and
// waits for every part, so a dead node would delay callers whose keys are on other nodes.
type Client struct {
	redis.Scripter

	redis    redis.UniversalClient
	batching bool
	log      *slog.Logger

	mu       sync.Mutex // guards the fields below
	queue    []*call    // oldest first
	senders  int        // number of goroutines running sendAll
	lastSent time.Time  // start of the latest round trip
}

// New returns a Client that wraps client. Commands are batched only if client has retries
// disabled (MaxRetries is -1), because go-redis would otherwise resend every caller's
// commands when a single response is lost.
func New(client redis.UniversalClient, log *slog.Logger) *Client {
	nodeClient, standalone := client.(*redis.Client)
	return &Client{
		Scripter: client,
		redis:    client,
		batching: standalone && nodeClient.Options().MaxRetries == 0, // go-redis normalizes -1 to 0
		log:      log,
	}
}

// Process sends cmds in order and waits for their results. The caller must check each
// command's error. If the connection breaks, the connection error is set on every command
// that does not already have an error, even if Redis executed the command.
//
// Process itself returns an error only if ctx is done and either the commands were not sent
// or the responses did not arrive in time. In that case it returns ctx.Err(). The commands
// may still be in use, so the caller must not read them.
//
// As in go-redis, once the commands are sent, Process ignores the cancellation of ctx and
// honors only its deadline. A caller therefore receives the responses even if the client
// that it is serving has disconnected.
func (c *Client) Process(ctx context.Context, cmds ...redis.Cmder) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !c.batching {
		roundTrip(ctx, c.redis, cmds)
		return nil
	}
	cl := &call{ctx: ctx, cmds: cmds, done: make(chan struct{})}
	c.enqueue(cl) //nolint:contextcheck // a round trip serves many callers; see batchContext
	select {
	case <-cl.done:
		return nil
	case <-ctx.Done():
		return c.waitAfterCancel(cl)
	}
}

// waitAfterCancel finishes a call whose context is done. It returns immediately if the
// call is still queued, and otherwise waits for the responses until the deadline.
func (c *Client) waitAfterCancel(cl *call) error {
	c.mu.Lock()
	sent := cl.sent
	c.mu.Unlock()
	if !sent { // dequeue drops canceled calls, so this one will never be sent
		return cl.ctx.Err()
	}

	var deadline <-chan time.Time
	if at, ok := cl.ctx.Deadline(); ok {
		deadline = time.After(time.Until(at))
	}
	select {
	case <-cl.done:
		return nil
	case <-deadline:
	}

	select {
	case <-cl.done: // prefer responses that arrived right at the deadline
		return nil
	default:
		return cl.ctx.Err()
	}
}

// EvalSha runs a script (https://redis.io/docs/latest/commands/evalsha/) in a shared round
// trip. It allows a redis.Script to be run through the Client.
func (c *Client) EvalSha(ctx context.Context, sha1 string, keys []string, args ...any) *redis.Cmd {
	cmd := c.redis.Pipeline().EvalSha(ctx, sha1, keys, args...) // builds the command without sending it
	if err := c.Process(ctx, cmd); err != nil {
		failedCmd := redis.NewCmd(ctx) // cmd may still be in use
		failedCmd.SetErr(err)
		return failedCmd
	}
	return cmd
}

const (
	// maxCommands caps the number of commands in a shared round trip. Larger batches would
	// gain little and would delay the server's other connections.
	maxCommands = 128
	// minSenders is the normal number of concurrent round trips. With two, Redis executes
	// one batch while the responses to the other are being read. More senders would only
	// make the batches smaller.
	minSenders = 2
	// A dead connection blocks its sender until the deadline. If calls are queued and no
	// round trip has started for stallTime, another sender is added, up to maxSenders.
	stallTime  = 50 * time.Millisecond
	maxSenders = 8
)

// A call is one invocation of Process.
type call struct {
	ctx  context.Context //nolint:containedctx // the sender needs the context of a queued call
	cmds []redis.Cmder
	sent bool          // guarded by Client.mu
	done chan struct{} // closed once every command has a result
}

func (c *Client) enqueue(cl *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = append(c.queue, cl)
	c.startSenderIfNeeded()
}

// checkStall runs when a round trip has been in flight for stallTime. Without this check,
// the queued calls would not get an extra sender until a new call arrived.
func (c *Client) checkStall() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startSenderIfNeeded()
}

// startSenderIfNeeded starts a sender if calls are queued and the existing senders are
// too few or have stalled. c.mu must be held.
func (c *Client) startSenderIfNeeded() {
	limit := minSenders
	if stalled := time.Since(c.lastSent) >= stallTime; stalled {
		limit = maxSenders
	}
	if len(c.queue) == 0 || c.senders >= limit {
		return
	}
	c.senders++
	c.lastSent = time.Now() // keeps the next call from starting yet another sender
	go c.sendAll()
}

// sendAll sends batches until the queue is empty.
func (c *Client) sendAll() {
	for {
		// Under load, yielding lets goroutines that are about to call Process join this
		// batch. Yielding costs nothing when the process is idle.
		runtime.Gosched()
		calls := c.dequeue()
		if len(calls) == 0 {
			return
		}
		c.send(calls)
	}
}

// dequeue removes the next batch from the queue and returns it, oldest call first. Canceled
// calls are dropped. If there is nothing to send, dequeue decrements c.senders and returns
// no calls, and the sender must exit.
func (c *Client) dequeue() (calls []*call) {
	c.mu.Lock()
	defer c.mu.Unlock()

	commands := 0
	removed := 0
	for _, next := range c.queue {
		// A call is never split, so the first one is accepted even if it exceeds maxCommands.
		full := commands > 0 && commands+len(next.cmds) > maxCommands
		if full {
			break
		}

		removed++
		if next.ctx.Err() != nil {
			continue
		}
		next.sent = true
		calls = append(calls, next)
		commands += len(next.cmds)
	}
	c.queue = slices.Delete(c.queue, 0, removed)

	if len(calls) == 0 {
		c.senders--
	} else {
		c.lastSent = time.Now()
	}
	return calls
}

// send performs one round trip, using the latest of the calls' deadlines. Calls with
// earlier deadlines time out in Process.
func (c *Client) send(calls []*call) {
	cmds := calls[0].cmds
	if len(calls) > 1 { // copy, since appending could write into a caller's slice
		cmds = make([]redis.Cmder, 0, maxCommands)
		for _, cl := range calls {
			cmds = append(cmds, cl.cmds...)
		}
	}

	ctx, cancel := batchContext(calls)
	defer cancel()
	defer time.AfterFunc(stallTime, c.checkStall).Stop()
	defer func() {
		if p := recover(); p != nil {
			c.log.Error("Redis client panicked", "panic", p, "stack", string(debug.Stack()))
			setMissingErrors(cmds, fmt.Errorf("redis client panicked: %v", p))
		}
		for _, cl := range calls {
			close(cl.done)
		}
	}()

	roundTrip(ctx, c.redis, cmds)
}

// roundTrip sends cmds together and sets the result of each.
func roundTrip(ctx context.Context, client redis.UniversalClient, cmds []redis.Cmder) {
	if len(cmds) == 1 {
		_ = client.Process(ctx, cmds[0]) // the error is also set on the command
		return
	}

	pipe := client.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // queues the commands without sending them
	_, err := pipe.Exec(ctx)
	if err == nil {
		return
	}

	// Exec returns only the first error. If Redis rejected a command, each command already has
	// its own result. If the connection broke or failed to authenticate, the error applies to
	// all commands, but go-redis may not have set it on them.
	_, fromServer := errors.AsType[redis.Error](err)
	perCommand := fromServer && slices.ContainsFunc(cmds, hasError)
	if !perCommand {
		setMissingErrors(cmds, err)
	}
}

func hasError(cmd redis.Cmder) bool { return cmd.Err() != nil }

// setMissingErrors sets err on every command that has no error yet.
func setMissingErrors(cmds []redis.Cmder, err error) {
	for _, cmd := range cmds {
		if !hasError(cmd) {
			cmd.SetErr(err)
		}
	}
}

// batchContext returns a context with the latest of the calls' deadlines, or with no deadline
// if any call lacks one. The context is shared, so it carries none of the callers' values.
func batchContext(calls []*call) (context.Context, context.CancelFunc) {
	var latest time.Time
	for _, cl := range calls {
		deadline, ok := cl.ctx.Deadline()
		if !ok {
			return context.WithCancel(context.Background())
		}
		if deadline.After(latest) {
			latest = deadline
		}
	}
	return context.WithDeadline(context.Background(), latest)
}
