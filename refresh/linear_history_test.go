package refresh_test

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

// history is a test of the store under concurrency. Several callers use the one or two sessions of a
// subject at the same time, through several replicas of Signet. The history records what each caller
// did and which answer it got. Afterwards isLinearizable checks whether the answers can be explained.
// It uses porcupine, a checker for linearizability.
type history struct {
	deployment *deployment
	seed       uint64
	subject    string
	repeatRule repeatRule // how the stores treat repeated refreshes
	bias       actionBias // which actions are more frequent than usual
	clock      logicalClock

	// tombstones is the number of tombstones that the stores sent, without those of RevokeAll. A
	// tombstone replaces the record of a revoked session. The faultyNetwork counts the tombstones for
	// caller.revokeAll.
	tombstones atomic.Int64

	mu         sync.Mutex // guards the fields below, and those of the sessions
	operations []porcupine.Operation
	sessions   []*testSession
	delayed    [][]any // the arguments of commands that the network has not delivered yet
	failures   []error
}

// testSession is a session of a history. Its refresh tokens are numbered from 1. The number of a token
// is called its generation.
type testSession struct {
	sid       string
	tokens    map[uint32]string // the tokens that the callers got, by generation
	newest    uint32            // the newest generation in tokens
	snapshots []snapshot        // older states of the record
}

// snapshot is a copy of a record, which a failover may restore.
type snapshot struct {
	record string
	state  sessionModel
}

// logicalClock counts the times in a history. They only say which of two events was earlier.
type logicalClock struct{ ticks atomic.Int64 }

// now returns a new time, which is later than all others.
func (c *logicalClock) now() int64 { return c.ticks.Add(1) }

// boundary divides a request into two steps: the first step ends at the time before, and the second
// one begins at the time after. The zero value means that the request was not divided there.
type boundary struct{ before, after int64 }

// boundary returns a new boundary, which is later than all other times.
func (c *logicalClock) boundary() boundary {
	after := c.ticks.Add(2)
	return boundary{before: after - 1, after: after}
}

// The number of callers in a history. Their ids are the numbers from 0.
const (
	minCallers = 3
	maxCallers = 5
)

// runHistory runs a random history. The seed determines what each caller does, but not the order in
// which Redis gets the commands.
func (d *deployment) runHistory(ctx context.Context, seed uint64) *history {
	rng := mathrand.New(mathrand.NewPCG(seed, 0))
	h := &history{
		deployment: d, seed: seed, subject: "user:" + rand.Text(),
		repeatRule: repeatRule(rng.IntN(int(repeatRuleCount))), bias: actionBias(rng.IntN(int(biasCount))),
	}
	for range 1 + rng.IntN(2) {
		h.createSession(ctx)
	}
	const maxActions = 6 // of each caller; the checker needs much more time for longer histories
	var callers []*caller
	for id := range minCallers + rng.IntN(maxCallers-minCallers+1) {
		c := &caller{h: h, id: id, rng: mathrand.New(mathrand.NewPCG(seed, uint64(id+1)))}
		c.actionsLeft = maxActions - c.rng.IntN(4)
		callers = append(callers, c)
	}
	if rng.IntN(2) == 0 {
		// All callers begin each action at the same time, so that many requests overlap.
		for range maxActions {
			runCallers(ctx, callers, 1)
		}
	} else {
		// Each caller begins its next action as soon as the last one is finished.
		runCallers(ctx, callers, maxActions)
	}
	h.finish(ctx, rng)
	return h
}

// finish delivers the delayed commands. Then it reads and refreshes each session without faults, so
// that the checker also judges the state in which the history left the sessions.
func (h *history) finish(ctx context.Context, rng *mathrand.Rand) {
	last := &caller{h: h, id: maxCallers, rng: rng, noFaults: true} // no other caller has this id
	h.deliverDelayed(ctx, len(h.delayed))
	for i := range h.sessions {
		last.read(ctx, i)
		last.refresh(ctx, i, h.newest(i))
		last.refresh(ctx, i, 1) // an old token: unless the repeatRule allows the repeat, this is a reuse
		last.read(ctx, i)
	}
}

// runCallers lets all callers act at the same time. Each caller performs n actions, or those that it
// has left.
func runCallers(ctx context.Context, callers []*caller, n int) {
	start := make(chan struct{})
	var running sync.WaitGroup
	for _, c := range callers {
		running.Go(func() {
			<-start
			for range min(n, c.actionsLeft) {
				c.act(ctx)
				c.actionsLeft--
			}
		})
	}
	close(start)
	running.Wait()
}

// createSession adds a new session to the history, with a snapshot of its first record.
func (h *history) createSession(ctx context.Context) {
	token, session, err := createFor(ctx, h.store(0), h.subject)
	if err != nil {
		h.fail(err)
		return
	}
	s := &testSession{sid: session.SID, tokens: map[uint32]string{1: token}, newest: 1}
	h.sessions = append(h.sessions, s)
	index := len(h.sessions) - 1
	first, err := h.readRecord(ctx, index)
	if err != nil {
		h.fail(err)
		return
	}
	h.addSnapshot(index, first)
}

// createFor creates a session of a subject at the client "login".
func createFor(ctx context.Context, store *refresh.Store, subject string) (string, refresh.Session, error) {
	family := refresh.NewFamily()
	return store.Create(ctx, family, refresh.Session{ClientID: "login", Subject: subject})
}

// store returns the store that a caller uses. If there are more callers than replicas, some callers
// share a store.
func (h *history) store(callerID int) *refresh.Store {
	return h.deployment.stores[h.repeatRule][callerID%replicas]
}

// fail adds an error that a correct store cannot cause. isLinearizable returns these errors.
func (h *history) fail(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = append(h.failures, err)
}

func (h *history) record(o porcupine.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, o)
}

// newest returns the newest generation of a session for which a caller got a token.
func (h *history) newest(session int) uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sessions[session].newest
}

// token returns the token of a generation, and the generation. If no caller got this token, because
// the answer was lost, it returns the next older token that a caller got, and its generation.
func (h *history) token(session int, generation uint32) (string, uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.sessions[session]
	for g := generation; g > 1; g-- {
		if token, ok := s.tokens[g]; ok {
			return token, g
		}
	}
	return s.tokens[1], 1
}

// addToken adds a token that a caller got. If there is already another token of the same generation,
// this is a failure.
func (h *history) addToken(session int, generation uint32, token string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.sessions[session]
	if known, ok := s.tokens[generation]; ok && known != token {
		h.failures = append(h.failures, fmt.Errorf("generation %d of session %d has two tokens", generation, session))
	}
	s.tokens[generation] = token
	s.newest = max(s.newest, generation)
}

// delay keeps a command, which deliverDelayed sends later.
func (h *history) delay(cmd redis.Cmder) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.delayed = append(h.delayed, cmd.Args())
}

// deliverDelayed sends up to n delayed commands to Redis, the oldest first.
func (h *history) deliverDelayed(ctx context.Context, n int) {
	for range n {
		args := h.takeDelayed()
		if args == nil {
			return
		}
		if err := h.deployment.direct.Do(ctx, args...).Err(); err != nil && !redis.HasErrorPrefix(err, "NOSCRIPT") {
			h.fail(err)
		}
	}
}

// takeDelayed returns the arguments of the oldest delayed command, or nil if there is none.
func (h *history) takeDelayed() []any {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.delayed) == 0 {
		return nil
	}
	args := h.delayed[0]
	h.delayed = h.delayed[1:]
	return args
}

// recordPrefix is the beginning of the key under which Redis has the record of a session. The sid
// follows.
const recordPrefix = "signet:s:"

// readRecord reads the record of a session directly from Redis.
func (h *history) readRecord(ctx context.Context, session int) (snapshot, error) {
	record, err := h.deployment.direct.Get(ctx, recordPrefix+h.sessions[session].sid).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return snapshot{}, err
	}
	state, err := parseState(record)
	return snapshot{record: record, state: state}, err
}

// addSnapshot keeps a record of a session for later failovers, if the session was active.
func (h *history) addSnapshot(session int, found snapshot) {
	if found.state.status != active {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.sessions[session]
	s.snapshots = append(s.snapshots, found)
}

// longAgo is the idle end that caller.expire writes into a record, in the format of records.
const longAgo = "\x00\x00\x00\x00\x00\x01"

// parseState returns the state of a session with this record. "" means that there is no record. The
// format is described in session.go.
func parseState(record string) (sessionModel, error) {
	const headLen = 45
	if record == "" {
		return sessionModel{status: absent}, nil
	}
	if len(record) < headLen {
		return sessionModel{}, fmt.Errorf("a record that no store writes: %q", record)
	}
	switch record[:2] {
	case "1r":
		return sessionModel{status: revoked}, nil
	case "1a":
		generation := record[2:6]
		attempt := record[8:24]
		presented := attempt[12:] // the id of an attempt ends with the generation that was presented
		idleEnd := record[30:36]
		m := sessionModel{
			status:  active,
			newest:  binary.BigEndian.Uint32([]byte(generation)),
			parent:  binary.BigEndian.Uint32([]byte(presented)),
			attempt: attempt,
		}
		if idleEnd == longAgo {
			m.status = expired
		}
		return m, nil
	default:
		return sessionModel{}, fmt.Errorf("a record that no store writes: %.45q", record)
	}
}

// isLinearizable reports whether the history can be explained by an order of its operations: if they
// are executed on the model one after the other in this order, the model gives the same answers. An
// operation that ended before another one began must also come first in this order.
func (h *history) isLinearizable() (bool, error) {
	if err := errors.Join(h.failures...); err != nil {
		return false, err
	}
	switch porcupine.CheckOperationsTimeout(porcupineModel, h.operations, 2*time.Minute) {
	case porcupine.Ok:
		return true, nil
	case porcupine.Illegal:
		return false, nil
	case porcupine.Unknown:
	}
	return false, errors.New("the checker found no answer within two minutes")
}

// overlapping returns the number of operations that took place at the same time as a later one of
// another caller.
func (h *history) overlapping() (n int64) {
	for i, a := range h.operations {
		if slices.ContainsFunc(h.operations[i+1:], func(b porcupine.Operation) bool {
			return a.ClientId != b.ClientId && a.Call < b.Return && b.Call < a.Return
		}) {
			n++
		}
	}
	return n
}

// checkEvents checks how many reuses and rollbacks the stores have reported for each session:
//
//   - at least one, if a caller was refused for a reuse or a rollback. The stores need not report
//     the refusals of further callers.
//   - at most refused + unanswered: the callers that were refused for a reuse or a rollback, and those
//     that got no answer. The lost answer may have been such a refusal.
func (h *history) checkEvents() error {
	var errs []error
	for i, s := range h.sessions {
		refused, unanswered := 0, 0
		for _, o := range h.operations {
			done, _ := o.Input.(step)
			if done.session != i {
				continue
			}
			switch done.kind { //nolint:exhaustive // the others cause no such event
			case stepMisuse:
				refused++
			case lostRefresh, lostEnd:
				unanswered++
			}
		}
		counter := &h.deployment.events
		events := counter.count(s.sid, refresh.EventReuse) + counter.count(s.sid, refresh.EventRolledBack)
		if events > refused+unanswered {
			errs = append(errs, fmt.Errorf("session %d: %d events of reuse and rollback, but only %d callers were refused for one, and %d got no answer", i, events, refused, unanswered))
		}
		if events == 0 && refused > 0 {
			errs = append(errs, fmt.Errorf("session %d: no event of reuse or rollback, but %d callers were refused for one", i, refused))
		}
	}
	return errors.Join(errs...)
}

// logFailure fails the test and logs all operations of the history.
func (h *history) logFailure(t *testing.T, linearizable bool, err error) {
	t.Helper()
	t.Errorf("history of seed %d: linearizable: %v, error: %v", h.seed, linearizable, err)
	for _, line := range describe(h.operations) {
		t.Log(line)
	}
}
