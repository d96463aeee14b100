package release_test

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/integration"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil/filetest"
)

// TestSessionsBeside compares two sessions while an installation is upgraded. The first session is
// refreshed only at a replica of an older release. The second session is refreshed at that replica
// or at a replica of this tree, by chance. As long as the first session is active, the second must
// get the same answers.
//
// The grace is the time after a refresh in which the client may repeat the refresh, because it has
// lost the answer. In the case "a client comes late", replicas before 0.4.0 have no long grace, because
// they know none.
func TestSessionsBeside(t *testing.T) {
	t.Parallel()
	const idle = 24 * time.Hour
	halfMinute := refresh.SessionPolicy{Idle: idle, Grace: 30 * time.Second}
	late := refresh.SessionPolicy{Idle: idle, Grace: idle, LostAfter: 30 * time.Second}
	for _, commit := range []string{released, "5320e2d", "f0a6354", "4740854d"} { // all releases
		oldScript := integration.FileAt(t, commit, "refresh/protocol.lua")
		lateAtOld := halfMinute
		if knowsLate(oldScript) {
			lateAtOld = late
		}
		for name, terms := range map[string]struct{ old, head refresh.SessionPolicy }{
			"30 seconds":          {old: halfMinute, head: halfMinute},
			"no grace":            {old: refresh.SessionPolicy{Idle: idle}, head: refresh.SessionPolicy{Idle: idle}},
			"a day":               {old: refresh.SessionPolicy{Idle: idle, Grace: idle}, head: refresh.SessionPolicy{Idle: idle, Grace: idle}},
			"a client comes late": {old: lateAtOld, head: late},
		} {
			t.Run(commit+", "+name, func(t *testing.T) {
				t.Parallel()
				r := newMixedReplicas(t, oldScript, terms.old, terms.head)
				const histories = 50 // random sequences of refreshes
				for seed := range uint64(histories) {
					if steps, err := r.compareSessions(t.Context(), seed); err != nil {
						t.Fatalf("history %d: %v\n%s", seed, err, strings.Join(steps, "\n"))
					}
				}
			})
		}
	}
}

// knowsLate reports whether a protocol.lua is of 0.4.0 or later. Such a script knows clients that come late.
func knowsLate(script string) bool { return strings.Contains(script, "lostafter") }

// mixedReplicas are the session stores of a replica of an older release, and of one of this
// tree. They share a Redis whose clock the test sets.
type mixedReplicas struct {
	redis     *miniredis.Miniredis
	now       time.Time
	old, head *refresh.Store
}

// newMixedReplicas opens both stores. oldScript is protocol.lua of the older release.
func newMixedReplicas(t *testing.T, oldScript string, old, head refresh.SessionPolicy) *mixedReplicas {
	t.Helper()
	r := &mixedReplicas{redis: miniredis.RunT(t), now: time.Unix(1_800_000_000, 0)}
	r.redis.SetTime(r.now)
	keys := refreshtest.NewKeys()
	open := func(terms refresh.SessionPolicy, hooks ...redis.Hook) *refresh.Store {
		// refresh.Config demands a client without retries that obeys the deadline of a context.
		client := redis.NewClient(&redis.Options{Addr: r.redis.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true})
		t.Cleanup(func() { _ = client.Close() })
		for _, hook := range hooks {
			client.AddHook(hook)
		}
		return refreshtest.New(refresh.Config{
			Redis: client, Keys: keys, PolicyFor: func(string) refresh.SessionPolicy { return terms }, Timeout: 10 * time.Second,
			Now: func() time.Time { return r.now }, Logger: slog.New(slog.DiscardHandler),
		})
	}
	r.old = open(old, newOldScriptHook(t, oldScript))
	r.head = open(head)
	return r
}

// session is one of the two sessions. A generation is the number of a refresh token in its session:
// the login gives the token of generation 1, and each refresh the token of the next generation.
type session struct {
	tokens map[uint32]string // by generation
	newest uint32            // the highest generation so far
}

// compareSessions creates two sessions, and refreshes both 30 times, after the same pauses and with
// tokens of the same generations. It refreshes the first session always at the old replica, and the
// second at either replica. It returns an error if the second session gets another answer than the
// first. steps describes the refreshes so far.
func (r *mixedReplicas) compareSessions(ctx context.Context, seed uint64) (steps []string, err error) {
	rng := rand.New(rand.NewPCG(seed, 0))
	var atOld, atBoth session
	for n, s := range []*session{&atOld, &atBoth} {
		family := refresh.Family{byte(seed), byte(seed >> 8), byte(n)} // the secret name of the session
		token, _, err := r.old.Create(ctx, family, refresh.Session{ClientID: "login", Subject: fmt.Sprint("user:", n)})
		if err != nil {
			return nil, err
		}
		*s = session{tokens: map[uint32]string{1: token}, newest: 1}
	}
	for range 30 {
		// With a grace of 30 seconds, a repeat after 29 seconds is in time, and after 30 seconds too late.
		pause := []time.Duration{time.Millisecond, time.Second, 29 * time.Second, 30 * time.Second, time.Hour}[rng.IntN(5)]
		r.now = r.now.Add(pause)
		r.redis.SetTime(r.now)
		generation := chooseGeneration(rng, atOld.newest)
		replica, name := r.old, "old"
		if rng.IntN(2) == 0 {
			replica, name = r.head, "new"
		}
		want, wantErr := atOld.refresh(ctx, r.old, generation)
		steps = append(steps, fmt.Sprintf("after %v generation %d at the %s replica: want %d, %v", pause, generation, name, want, wantErr))
		if errors.Is(wantErr, refresh.ErrInvalid) {
			return steps, nil // the first session has ended, so there is nothing more to compare
		}
		got, err := atBoth.refresh(ctx, replica, generation)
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

// chooseGeneration returns the generation of the token to present: the newest one in half of all
// cases, the one before it in three of eight, and the one before that in one of eight.
func chooseGeneration(rng *rand.Rand, newest uint32) uint32 {
	back := uint32(0) // how many generations before the newest
	switch rng.Uint32N(8) {
	case 0, 1, 2:
		back = 1
	case 3:
		back = 2
	}
	return newest - min(back, newest-1) // the first generation is 1
}

// refresh presents the token of a generation, and returns the generation of its successor. The client has a
// DPoP proof, but the session is bound to no key, because it was created by an older release.
func (s *session) refresh(ctx context.Context, store *refresh.Store, presented uint32) (successor uint32, err error) {
	attempt, err := store.Check(ctx, s.tokens[presented], "login", "a key")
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

// oldScriptHook makes a store of this tree behave like the store of an older release. In the calls
// to Redis it replaces protocol.lua of this tree by the older protocol.lua. A call contains either
// the text of the script or its hash. So the map scripts has two entries: from the text of this tree's
// script to the text of the older script, and from the one hash to the other.
type oldScriptHook struct {
	scripts   map[string]string
	knowsLate bool // of the older script
}

func newOldScriptHook(t *testing.T, old string) oldScriptHook {
	t.Helper()
	h := oldScriptHook{knowsLate: knowsLate(old)}
	if !h.knowsLate {
		// This tree sends a fourth argument, lostafter, which releases before 0.4.0 do not have. These lines
		// of Lua remove it from ARGV. They run before the old script.
		withoutFourth := "local sent = ARGV\nlocal ARGV = {}\nfor i, value in ipairs(sent) do if i ~= 4 then ARGV[#ARGV + 1] = value end end\n"
		old = withoutFourth + old
	}
	head := string(filetest.Read(t, "../../refresh/protocol.lua"))
	h.scripts = map[string]string{head: old, redis.NewScript(head).Hash(): redis.NewScript(old).Hash()}
	return h
}

func (oldScriptHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h oldScriptHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.replaceScript(cmd)
		return next(ctx, cmd)
	}
}

func (h oldScriptHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			h.replaceScript(cmd)
		}
		return next(ctx, cmds)
	}
}

// replaceScript changes a call of the script. Its arguments are
//
//	EVALSHA hash 1 key mode generation grace lostafter rollback end body attempt ...
//
// An attempt is one refresh of a token. Releases before 0.4.0 give it a random id, and this tree an id
// that contains a generation. So for these releases the hook also replaces the id of an attempt by a
// random one.
func (h oldScriptHook) replaceScript(cmd redis.Cmder) {
	const script, mode, attempt = 1, 4, 11 // indexes of arguments
	args := cmd.Args()
	if len(args) <= script {
		return
	}
	sent, _ := args[script].(string)
	old, ok := h.scripts[sent]
	if !ok {
		return
	}
	args[script] = old
	if args[mode] == "commit" && !h.knowsLate {
		args[attempt] = []byte(cryptorand.Text())[:16]
	}
}
