package upgrade_test

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/integration/harness"
	"signet/redisstate"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestMixedVersionSessions checks that a rolling upgrade does not affect sessions. A
// reference session is always refreshed at an old replica, while a second session switches
// at random between an old and a new replica. Both sessions must get the same responses for
// as long as the reference session is active.
//
// A late retry is one that arrives long after a response was lost. Releases before 0.4.0 do
// not support late retries, so in the "late retry" subtest they use the 30-second grace
// period instead.
func TestMixedVersionSessions(t *testing.T) {
	t.Parallel()
	const idle = 24 * time.Hour
	shortGrace := refresh.SessionPolicy{Idle: idle, Grace: 30 * time.Second}
	lateRetry := refresh.SessionPolicy{Idle: idle, Grace: idle, LostAfter: 30 * time.Second}

	tested := map[string]bool{} // by script
	for _, release := range harness.Releases {
		oldScript := harness.FileAt(t, release.Commit, "refresh/protocol.lua")
		if tested[oldScript] {
			continue
		}
		tested[oldScript] = true
		oldLateRetry := shortGrace
		if supportsLateRetry(oldScript) {
			oldLateRetry = lateRetry
		}

		for name, policy := range map[string]struct{ old, head refresh.SessionPolicy }{
			"30s grace":  {old: shortGrace, head: shortGrace},
			"no grace":   {old: refresh.SessionPolicy{Idle: idle}, head: refresh.SessionPolicy{Idle: idle}},
			"24h grace":  {old: refresh.SessionPolicy{Idle: idle, Grace: idle}, head: refresh.SessionPolicy{Idle: idle, Grace: idle}},
			"late retry": {old: oldLateRetry, head: lateRetry},
		} {
			t.Run(release.Version+", "+name, func(t *testing.T) {
				t.Parallel()
				r := newMixedReplicas(t, oldScript, policy.old, policy.head)
				// Each seed yields a random sequence of refreshes.
				for seed := range uint64(realtest.Cases(50)) {
					if steps, err := r.compareSessions(t.Context(), seed); err != nil {
						t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(steps, "\n"))
					}
				}
				if r.hook.swaps.Load() == 0 {
					t.Error("the old release's script never ran: the hook did not recognize the store's script")
				}
			})
		}
	}
}

// supportsLateRetry reports whether script is the protocol.lua of release 0.4.0 or later.
func supportsLateRetry(script string) bool { return strings.Contains(script, "lostafter") }

// mixedReplicas holds the session stores of an old replica and a new (HEAD) replica. The
// stores share a Redis server that has a fake clock.
type mixedReplicas struct {
	redis     *miniredis.Miniredis
	now       time.Time
	old, head *refresh.Store
	hook      *oldScriptHook // installed in the old store's Redis client
}

// newMixedReplicas opens both stores. oldScript is the old release's protocol.lua.
func newMixedReplicas(t *testing.T, oldScript string, old, head refresh.SessionPolicy) *mixedReplicas {
	t.Helper()
	r := &mixedReplicas{redis: miniredis.RunT(t), now: time.Unix(1_800_000_000, 0)}
	r.redis.SetTime(r.now)
	keys := refreshtest.NewKeys()
	open := func(policy refresh.SessionPolicy, hooks ...redis.Hook) *refresh.Store {
		// refresh.Config requires a client that honors context deadlines and does not
		// retry.
		client := redis.NewClient(&redis.Options{Addr: r.redis.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true})
		t.Cleanup(func() { _ = client.Close() })
		for _, hook := range hooks {
			client.AddHook(hook)
		}
		return refreshtest.New(refresh.Config{
			Redis: client, Keys: keys, PolicyFor: func(string) refresh.SessionPolicy { return policy }, Timeout: 10 * time.Second,
			Now: func() time.Time { return r.now }, Logger: slog.New(slog.DiscardHandler),
		})
	}
	r.hook = newOldScriptHook(t, oldScript)
	r.old = open(old, r.hook)
	r.head = open(head)
	return r
}

// A session tracks refresh tokens by generation. The first token is generation 1, and each
// refresh issues the next generation.
type session struct {
	tokens map[uint32]string // by generation
	newest uint32            // highest generation so far
}

// compareSessions refreshes two sessions 30 times each, with the same pauses and token
// generations. The reference session always uses the old replica, and the mixed session
// picks a replica at random each time. compareSessions returns a description of each
// refresh, and an error if the sessions get different responses.
func (r *mixedReplicas) compareSessions(ctx context.Context, seed uint64) (steps []string, err error) {
	rng := rand.New(rand.NewPCG(seed, 0))
	var reference, mixed session
	for n, s := range []*session{&reference, &mixed} {
		family := refresh.Family{byte(seed), byte(seed >> 8), byte(n)} // the token family ID, which is normally random
		token, _, err := r.old.Create(ctx, family, refresh.Session{ClientID: "login", Subject: fmt.Sprint("user:", n)})
		if err != nil {
			return nil, err
		}
		*s = session{tokens: map[uint32]string{1: token}, newest: 1}
	}

	for range 30 {
		// 29s and 30s fall on either side of the 30-second grace period.
		pause := []time.Duration{time.Millisecond, time.Second, 29 * time.Second, 30 * time.Second, time.Hour}[rng.IntN(5)]
		r.now = r.now.Add(pause)
		r.redis.SetTime(r.now)
		generation := chooseGeneration(rng, reference.newest)
		replica, name := r.old, "old"
		if rng.IntN(2) == 0 {
			replica, name = r.head, "new"
		}
		want, wantErr := reference.refresh(ctx, r.old, generation)
		steps = append(steps, fmt.Sprintf("after %v, generation %d at the %s replica: want %d, %v", pause, generation, name, want, wantErr))
		if errors.Is(wantErr, refresh.ErrInvalid) {
			return steps, nil // the reference session was revoked
		}
		got, err := mixed.refresh(ctx, replica, generation)
		if errors.Is(wantErr, refresh.ErrSuperseded) && errors.Is(err, refresh.ErrSuperseded) {
			continue
		}
		if wantErr != nil {
			return steps, wantErr
		}
		if err != nil {
			return steps, fmt.Errorf("got %w, want generation %d", err, want)
		}
		if got != want {
			return steps, fmt.Errorf("got generation %d, want %d", got, want)
		}
	}

	return steps, nil
}

// chooseGeneration picks the token to present: the newest (probability 1/2), its
// predecessor (3/8) or the one before that (1/8).
func chooseGeneration(rng *rand.Rand, newest uint32) uint32 {
	generationsBack := uint32(0)
	switch rng.Uint32N(8) {
	case 0, 1, 2:
		generationsBack = 1
	case 3:
		generationsBack = 2
	}
	return newest - min(generationsBack, newest-1) // the first generation is 1
}

// refresh presents the token of the given generation and returns the generation of its
// successor. The client sends a DPoP proof, but the session is not bound to the proof's
// key, because an old release created the session.
func (s *session) refresh(ctx context.Context, store *refresh.Store, generation uint32) (successor uint32, err error) {
	attempt, err := store.Check(ctx, s.tokens[generation], "login", "a key")
	if err != nil {
		return 0, err
	}
	token, refreshed, err := store.Commit(ctx, attempt)
	if err != nil {
		return 0, err
	}
	s.tokens[refreshed.Generation] = token
	s.newest = max(s.newest, refreshed.Generation)
	return refreshed.Generation, nil
}

// oldScriptHook makes a store behave as it did in an old release, by substituting that
// release's protocol.lua in calls to Redis. A call carries either the script's source or
// its hash, so the scripts field has an entry for each.
type oldScriptHook struct {
	scripts   map[string]string
	lateRetry bool         // whether the old script supports late retries
	swaps     atomic.Int64 // number of calls rewritten
}

func newOldScriptHook(t *testing.T, old string) *oldScriptHook {
	t.Helper()
	h := &oldScriptHook{lateRetry: supportsLateRetry(old)}
	if !h.lateRetry {
		// Strip the fourth argument, lostafter, which scripts older than 0.4.0 do not
		// accept.
		stripFourthArg := "local sent = ARGV\nlocal ARGV = {}\nfor i, value in ipairs(sent) do if i ~= 4 then ARGV[#ARGV + 1] = value end end\n"
		old = stripFourthArg + old
	}
	old = redisstate.SetEvenIfFull + old // the prefix defines a function that scripts from 0.7.0 onward call
	// This must match the script that the store sends, including its prefix.
	head := redisstate.SetEvenIfFull + string(testutil.ReadFile(t, "../../../refresh/protocol.lua"))
	h.scripts = map[string]string{head: old, redis.NewScript(head).Hash(): redis.NewScript(old).Hash()}
	return h
}

func (*oldScriptHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *oldScriptHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.replaceScript(cmd)
		return next(ctx, cmd)
	}
}

func (h *oldScriptHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			h.replaceScript(cmd)
		}
		return next(ctx, cmds)
	}
}

// replaceScript rewrites a call to the protocol script, which has the form
//
//	EVALSHA hash 1 key mode generation grace lostafter rollback end body attempt ...
//
// For releases before 0.4.0, it also replaces the attempt ID with a random one. Those
// releases used random IDs, whereas the current code includes a generation in the ID.
func (h *oldScriptHook) replaceScript(cmd redis.Cmder) {
	const script, mode, attempt = 1, 4, 11 // argument indexes
	args := cmd.Args()
	if len(args) <= script {
		return
	}
	sentScript, _ := args[script].(string)
	old, ok := h.scripts[sentScript]
	if !ok {
		return
	}
	args[script] = old
	h.swaps.Add(1)
	if args[mode] == "commit" && !h.lateRetry {
		args[attempt] = []byte(cryptorand.Text())[:16]
	}
}
