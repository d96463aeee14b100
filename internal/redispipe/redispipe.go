// Package redispipe lets concurrent callers share round trips to Redis
// (https://redis.io/docs/latest/develop/using-commands/pipelining/). Every round trip costs a write
// and a read of a socket, both here and in Redis. For small commands that is most of the cost, so
// sharing it raises the throughput. If there is only one caller, each command takes 20 µs longer.
//
// A command is sent at once if few round trips are under way. Otherwise it waits until one of them
// ends, and is then sent together with all other commands that wait.
//
// (go-redis has an AutoPipeline of its own, but that is experimental. It also ignores the deadline of
// a caller whose command is in its queue.)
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

// Client sends commands to Redis. The commands of EvalSha and Process share round trips. The other
// methods of redis.Scripter send each command alone. A Client is safe for concurrent use.
//
// On a cluster callers never share round trips. There go-redis divides a pipeline by nodes and waits
// for all of them. So a dead node would delay callers whose keys are on other nodes.
type Client struct {
	redis.Scripter

	redis  redis.UniversalClient
	shares bool // callers share round trips
	log    *slog.Logger

	mu       sync.Mutex // guards the fields below
	waiting  []*call    // the queue of calls that are not sent yet, the oldest first
	senders  int        // the number of goroutines that run sendAll
	lastSent time.Time  // when the latest round trip began
}

// New returns a Client that sends its commands by a client of go-redis. The MaxRetries of that client should
// be -1, which means no retries. Otherwise callers share no round trips, because go-redis would repeat the
// commands of all callers when a single answer is lost.
func New(client redis.UniversalClient, log *slog.Logger) *Client {
	single, isSingle := client.(*redis.Client) // and no cluster
	return &Client{
		Scripter: client,
		redis:    client,
		shares:   isSingle && single.Options().MaxRetries == 0, // go-redis has changed -1 to 0
		log:      log,
	}
}

// Process sends commands in this order, and waits until each has its answer or its error. The caller
// must check the error of each command. If the connection breaks during a round trip, all its commands
// get the error of the connection, even those that Redis has executed. Only a command that Redis has
// already answered with an error keeps that error.
//
// Process itself only returns the error of ctx. In that case the commands were not sent, or the
// answers did not arrive in time. The caller must not read the commands then, because they may still
// be in use.
//
// If ctx is canceled after the commands were sent, Process still waits for the answers, until the
// deadline of ctx. go-redis does the same. So a caller gets the answers even if its own client has
// hung up.
func (c *Client) Process(ctx context.Context, cmds ...redis.Cmder) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !c.shares {
		exchange(ctx, c.redis, cmds)
		return nil
	}
	own := &call{ctx: ctx, cmds: cmds, done: make(chan struct{})}
	c.enqueue(own) //nolint:contextcheck // a round trip serves many callers, see untilLast
	select {
	case <-own.done:
		return nil
	case <-ctx.Done():
		return c.waitAfterCancel(own)
	}
}

// waitAfterCancel continues a call whose context has ended. If the commands were not sent yet, it
// returns at once. Otherwise it waits for the answers until the deadline of the context.
func (c *Client) waitAfterCancel(own *call) error {
	c.mu.Lock()
	sent := own.sent
	c.mu.Unlock()
	if !sent { // and never will be, because take removes calls whose context has ended
		return own.ctx.Err()
	}
	var deadline <-chan time.Time
	if at, ok := own.ctx.Deadline(); ok {
		deadline = time.After(time.Until(at))
	}
	select {
	case <-own.done:
		return nil
	case <-deadline:
	}
	select {
	case <-own.done: // the answers came just at the deadline
		return nil
	default:
		return own.ctx.Err()
	}
}

// EvalSha runs a script (https://redis.io/docs/latest/commands/evalsha/) in a shared round trip.
// With this method a redis.Script can use the Client.
func (c *Client) EvalSha(ctx context.Context, sha1 string, keys []string, args ...any) *redis.Cmd {
	cmd := c.redis.Pipeline().EvalSha(ctx, sha1, keys, args...) // only creates the command
	if err := c.Process(ctx, cmd); err != nil {
		failed := redis.NewCmd(ctx) // a new command, because cmd may still be in use
		failed.SetErr(err)
		return failed
	}
	return cmd
}

const (
	// maxCommands is the largest number of commands of several calls that share a round trip. More
	// commands would save little, and would delay the other connections of the Redis server.
	maxCommands = 128
	// usualSenders is the number of round trips that are usually under way at the same time. With two
	// of them, Redis executes one while the answers of the other are read. With more, each would have
	// fewer commands.
	usualSenders = 2
	// A dead connection blocks its sender until the deadline of the round trip. So if calls wait, and
	// no round trip has begun for stallTime, another sender starts, up to maxSenders.
	stallTime  = 50 * time.Millisecond
	maxSenders = 8
)

// call is one call of Process.
type call struct {
	ctx  context.Context //nolint:containedctx // the sender needs the context of a queued call
	cmds []redis.Cmder
	sent bool          // the commands are or were under way; guarded by Client.mu
	done chan struct{} // closed when every command has its answer or error
}

// enqueue adds a call to the queue, and starts a sender if one is needed.
func (c *Client) enqueue(own *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, own)
	c.startSenderIfNeeded()
}

// helpWaiting starts a sender if one is needed. enqueue does the same, but only when a new call comes. So a
// timer calls helpWaiting when a round trip has lasted for stallTime.
func (c *Client) helpWaiting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startSenderIfNeeded()
}

// startSenderIfNeeded starts a sender if calls wait, and there are fewer senders than usual, or the present
// ones have stalled. The caller must hold Client.mu.
func (c *Client) startSenderIfNeeded() {
	limit := usualSenders
	if haveStalled := time.Since(c.lastSent) >= stallTime; haveStalled {
		limit = maxSenders
	}
	if len(c.waiting) == 0 || c.senders >= limit {
		return
	}
	c.senders++
	c.lastSent = time.Now() // the sender begins a round trip at once, so the next call must not start another
	go c.sendAll()
}

// sendAll is the goroutine of a sender. It makes one round trip after the other until no call waits.
func (c *Client) sendAll() {
	for {
		// Let other goroutines run first. Under load some of them are about to call Process, and their
		// commands can share this round trip. Without load this takes no time.
		runtime.Gosched()
		calls := c.take()
		if len(calls) == 0 {
			return
		}
		c.send(calls)
	}
}

// take removes the calls for the next round trip from the queue, the oldest first, and returns them.
// It also removes calls whose context has ended, but does not return them. If there is no call to
// return, take reduces the number of senders, and the calling sender must end.
func (c *Client) take() (calls []*call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commands := 0 // in the calls to return
	removed := 0  // calls to remove from the queue
	for _, next := range c.waiting {
		// The commands of one call always stay together. So the first call is taken even if it has more
		// than maxCommands.
		isFull := commands > 0 && commands+len(next.cmds) > maxCommands
		if isFull {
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
	c.waiting = slices.Delete(c.waiting, 0, removed)
	if len(calls) == 0 {
		c.senders--
	} else {
		c.lastSent = time.Now()
	}
	return calls
}

// send makes one round trip with the commands of some calls. The round trip has the latest deadline of
// the calls. Process returns earlier for a call whose own deadline is earlier.
func (c *Client) send(calls []*call) {
	cmds := calls[0].cmds
	if len(calls) > 1 { // a new slice, because appending could write into the slice of a caller
		cmds = make([]redis.Cmder, 0, maxCommands)
		for _, own := range calls {
			cmds = append(cmds, own.cmds...)
		}
	}
	ctx, cancel := untilLast(calls)
	defer cancel()
	defer time.AfterFunc(stallTime, c.helpWaiting).Stop()
	defer func() {
		if p := recover(); p != nil {
			c.log.Error("the redis client panicked", "panic", p, "stack", string(debug.Stack()))
			setMissingErrors(cmds, fmt.Errorf("the redis client panicked: %v", p))
		}
		for _, own := range calls {
			close(own.done)
		}
	}()
	exchange(ctx, c.redis, cmds)
}

// exchange sends commands in one round trip, and sets the answer or the error of each command.
func exchange(ctx context.Context, client redis.UniversalClient, cmds []redis.Cmder) {
	if len(cmds) == 1 {
		_ = client.Process(ctx, cmds[0]) // this also sets the error of the command
		return
	}
	pipe := client.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // only adds the commands to the pipeline
	_, err := pipe.Exec(ctx)
	if err == nil {
		return
	}
	// Exec returns the first error. There are two cases. Either Redis answered a command with an error:
	// then this command already has the error, and the others have their answers. Or the connection
	// broke, or Redis refused the login on a new connection: then the error applies to all commands, and
	// go-redis may not have set it.
	_, isAnswer := errors.AsType[redis.Error](err)
	isOfCommand := isAnswer && slices.ContainsFunc(cmds, hasError)
	if !isOfCommand {
		setMissingErrors(cmds, err)
	}
}

func hasError(cmd redis.Cmder) bool { return cmd.Err() != nil }

// setMissingErrors sets err as the error of all commands that have no error yet.
func setMissingErrors(cmds []redis.Cmder, err error) {
	for _, cmd := range cmds {
		if !hasError(cmd) {
			cmd.SetErr(err)
		}
	}
}

// untilLast returns a context with the latest deadline of the calls. If a call has no deadline, the
// context has none either. It contains no values of the calls' contexts, because it serves all calls.
func untilLast(calls []*call) (context.Context, context.CancelFunc) {
	var latest time.Time
	for _, own := range calls {
		deadline, ok := own.ctx.Deadline()
		if !ok {
			return context.WithCancel(context.Background())
		}
		if deadline.After(latest) {
			latest = deadline
		}
	}
	return context.WithDeadline(context.Background(), latest)
}
