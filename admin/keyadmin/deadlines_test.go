package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/wait"
	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

// timeWrites returns a map that receives the time of the first write to each Vault path, and
// of each kid's listing. It must be called in a synctest bubble.
func (f *fixture) timeWrites() map[string]time.Duration {
	f.allowTimeouts()
	start, times := time.Now(), map[string]time.Duration{}
	f.cfg.OnWrite = func(s keyadmin.Step) {
		for _, name := range []string{s.Path, s.Data} {
			if _, ok := times[name]; !ok {
				times[name] = time.Since(start)
			}
		}
	}
	return times
}

func TestForcedRevocationDoesNotWaitForVault(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stalled     string // prefix of the requests that get no response
		byKID, full bool
		wantLog     string
	}{
		"frozen":           {byKID: true, wantLog: "Vault to read transit/keys/es"},
		"another ring":     {stalled: "read transit/keys/first", wantLog: "Vault to read transit/keys/first"},
		"rotation":         {stalled: "write " + rotatePath, wantLog: "Vault to add a version to ring es"},
		"minimum versions": {stalled: "write " + configPath, wantLog: "Vault to write " + configPath},
		"every write":      {stalled: "write", wantLog: "Vault to derive a kid"},
		"freeing storage":  {stalled: "write " + trimPath, full: true, wantLog: "Vault to add a version to ring es"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, ringConfig("first", signer.ES256), ringConfig("es", signer.ES256), ringConfig("hs", signer.HS256))
				f.vault.Rotate("es")
				f.vault.Retire("es", 2)
				kids := []string{f.kid("es", 2), f.firstHMACKID()}
				if c.full {
					f.failWrites(rotatePath, vaultError(vaultapi.ErrUnavailable, http.StatusInternalServerError, "value too large"))
				}

				var inFlight atomic.Int32
				f.vault.Hook(func(ctx context.Context, op, path string) {
					switch request := op + " " + path; {
					case !strings.HasPrefix(request, c.stalled):
					case strings.HasPrefix(request, "write transit/keys/"): // cannot be canceled
						inFlight.Add(1)
						time.Sleep(30 * time.Second)
						inFlight.Add(-1)
					default:
						wait.Sleep(ctx, time.Hour)
					}
				})

				opts := keyadmin.RevokeOptions{All: true, Force: true}
				if c.byKID {
					opts = keyadmin.RevokeOptions{KIDs: kids, Force: true}
				}

				times := f.timeWrites()
				if _, _, err := f.revoke(opts); err == nil || c.byKID && errors.Is(err, context.Canceled) {
					t.Errorf("got %v, want a timeout", err)
				}
				for _, kid := range kids { // the command needs the rest of the 15 seconds
					if after, ok := times[kid]; !ok || after > 13*time.Second {
						t.Errorf("kid %s: got listed = %t after %v, want at most 13s", kid, ok, after)
					}
				}
				if inFlight.Load() > 0 {
					t.Error("Revoke returned with a key write in flight")
				}
				if !strings.Contains(f.log.String(), "waiting for "+c.wantLog) {
					t.Errorf("the log does not mention %s:\n%s", c.wantLog, f.log)
				}
			})
		})
	}
}

// A revocation hurries only if it is forced and knows a kid.
func TestRevocationWaitsForSlowVault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, ringConfig("hs", signer.HS256))
		kid := f.firstHMACKID()
		f.vault.Hook(func(ctx context.Context, _, _ string) { wait.Sleep(ctx, 8*time.Second) })
		for recorded, opts := range map[string]keyadmin.RevokeOptions{"": {All: true, Force: true}, unknownKID: {KIDs: []string{kid}}} {
			f.redis.KIDs.Set("hs", 1, recorded)
			p, err := f.operator().PlanRevoke(t.Context(), opts)
			if err != nil {
				t.Fatalf("%+v: %v", opts, err)
			}
			expect.Equal(t, fmt.Sprintf("%+v: rings", opts), len(p.Rings), 1)
			expect.Equal(t, fmt.Sprintf("%+v: AllKIDs", opts), p.AllKIDs, []string{kid})
		}
	})
}

// A slowList delays every request but the first few.
type slowList struct {
	keyadmin.RevocationList
	prompt int
	delay  time.Duration
}

func (l *slowList) wait(ctx context.Context) error {
	if l.prompt--; l.prompt < 0 {
		wait.Sleep(ctx, l.delay)
	}
	return ctx.Err()
}

func (l *slowList) List(ctx context.Context) (map[string]redisstate.Revocation, error) {
	if err := l.wait(ctx); err != nil {
		return nil, err
	}
	return l.RevocationList.List(ctx)
}

func (l *slowList) Revoke(ctx context.Context, kid string, entry redisstate.Revocation) error {
	if err := l.wait(ctx); err != nil {
		return err
	}
	return l.RevocationList.Revoke(ctx, kid, entry)
}

// Redis becomes slow or freezes at each request in turn. That must neither delay the steps in
// Vault by more than ten seconds, nor count toward their deadlines, nor affect another site.
func TestRedisBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, delay := range []time.Duration{1500 * time.Millisecond, 6 * time.Second, time.Hour} {
			for prompt := range 4 {
				f := newFixture(t, ringConfig("es", signer.HS256))
				kid := f.redis.KIDs.Get("es")[1]
				f.cfg.Revoked = &slowList{RevocationList: f.redis.Revoked, prompt: prompt, delay: delay}
				times := f.timeWrites()
				f.cfg.Timeout = time.Second
				f.cfg.RevokeAtOtherSites = func(ctx context.Context, _ []string) error {
					if ctx.Err() != nil {
						t.Errorf("delay %v after %d requests: no time is left for the other sites", delay, prompt)
					}
					return nil
				}
				_, _, err := f.revoke(keyadmin.RevokeOptions{KIDs: []string{kid}, Force: true})
				f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
				if frozen := delay == time.Hour; (err != nil) != frozen || times[trimPath] > 10*time.Second {
					t.Errorf("delay %v after %d requests: trimmed after %v, with error %v", delay, prompt, times[trimPath], err)
				}
			}
		}
	})
}

// Other commands allow ten seconds for each request, but wait for a frozen Redis only once.
func TestListWithSlowRedis(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for delay, want := range map[time.Duration]time.Duration{9 * time.Second: 18 * time.Second, time.Hour: 10 * time.Second} {
			f := newFixture(t)
			f.cfg.Revoked = &slowList{RevocationList: f.redis.Revoked, delay: delay}
			start := time.Now()
			f.list()
			if got := time.Since(start); got != want || !strings.Contains(f.log.String(), "waiting for Redis") {
				t.Errorf("delay %v: took %v, want %v and a message:\n%s", delay, got, want, f.log)
			}
		}
	})
}

func TestTimeoutSuggestsRedisWithoutTLS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, useTLS := range []bool{false, true} {
			f := newFixture(t)
			f.cfg.Revoked, f.cfg.RedisTLS = &slowList{RevocationList: f.redis.Revoked, delay: time.Hour}, useTLS
			if got := fmt.Sprint(f.list().Notes); strings.Contains(got, "redis.tls") != useTLS {
				t.Errorf("got %q, want a mention of redis.tls = %t", got, useTLS)
			}
		}
	})
}

func TestUnreachableSiteDoesNotDelayThisSite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		kid := f.kid("es", 1)
		f.cfg.RevokeAtOtherSites = func(ctx context.Context, _ []string) error {
			wait.Sleep(ctx, time.Hour)
			return errDown
		}
		times := f.timeWrites()
		if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true}); !errors.Is(err, errDown) {
			t.Errorf("got %v, want %v", err, errDown)
		}
		expect.Equal(t, "time until the kid was listed", times[kid], 0)
		expect.Equal(t, "time until the trim", times[trimPath], 10*time.Second)
		f.wantRevokedKIDs(kid)
	})
}
