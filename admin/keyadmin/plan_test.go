package keyadmin_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Values for Apply's force argument. RetireOptions.Force is a separate setting, which plans
// a whole retirement as a single run. Such a plan always has a blocker, so Apply also needs
// withForce.
const (
	withForce    = true
	withoutForce = false
)

func (f *fixture) planRotate() *keyadmin.Plan {
	f.t.Helper()
	p, err := f.operator().PlanRotate(f.t.Context(), "")
	if err != nil {
		f.t.Fatal(err)
	}
	return p
}

func (f *fixture) planRetire(opts keyadmin.RetireOptions) *keyadmin.Plan {
	f.t.Helper()
	p, err := f.operator().PlanRetire(f.t.Context(), opts)
	if err != nil {
		f.t.Fatal(err)
	}
	return p
}

func (f *fixture) planTrim() *keyadmin.Plan {
	f.t.Helper()
	p, err := f.operator().PlanTrim(f.t.Context(), "")
	if err != nil {
		f.t.Fatal(err)
	}
	return p
}

// apply applies p without forcing it. Afterward, f.steps holds only the writes made for p.
func (f *fixture) apply(p *keyadmin.Plan) {
	f.t.Helper()
	f.steps = nil
	if err := f.operator().Apply(f.t.Context(), p, withoutForce); err != nil {
		f.t.Fatal(err)
	}
}

// applyWithForce applies p despite its blockers. It does not reset f.steps.
func (f *fixture) applyWithForce(p *keyadmin.Plan) {
	f.t.Helper()
	if err := f.operator().Apply(f.t.Context(), p, withForce); err != nil {
		f.t.Fatal(err)
	}
}

// wantBlockers checks that p has exactly one blocker for each of the given texts. It also
// checks that an unforced Apply rejects p with an error that includes every blocker.
func (f *fixture) wantBlockers(p *keyadmin.Plan, texts ...string) {
	f.t.Helper()
	all := strings.Join(p.Blockers, "\n")
	for _, text := range texts {
		if !strings.Contains(all, text) {
			f.t.Errorf("no blocker contains %q: %q", text, all)
		}
	}
	if len(p.Blockers) != len(texts) {
		f.t.Fatalf("got blockers %q, want %q", p.Blockers, texts)
	}
	err := f.operator().Apply(f.t.Context(), p, withoutForce)
	if !errors.Is(err, keyadmin.ErrRejected) {
		f.t.Fatalf("Apply returned %v, want %v", err, keyadmin.ErrRejected)
	}
	for _, blocker := range p.Blockers {
		if !strings.Contains(err.Error(), blocker) {
			f.t.Errorf("Apply's error does not contain %q: %v", blocker, err)
		}
	}
}

func (f *fixture) wantNoBlockers(p *keyadmin.Plan) {
	f.t.Helper()
	if len(p.Blockers) > 0 {
		f.t.Errorf("got blockers %q, want none", p.Blockers)
	}
}

func wantRemoved(t *testing.T, p *keyadmin.Plan, versions ...int) {
	t.Helper()
	var got []int
	for _, v := range p.Removed {
		got = append(got, v.Version)
	}
	if !slices.Equal(got, versions) {
		t.Errorf("the plan removes versions %v, want %v", got, versions)
	}
}

func TestRotate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	// A rotation is allowed while version 1 is the only version.
	p := f.planRotate()
	if activation := f.now.Add(delay).Format("2006-01-02 15:04:05"); !strings.Contains(p.Steps[0].Effect, activation) {
		t.Fatalf("the step does not mention the activation time %s: %+v", activation, p)
	}
	f.apply(p)
	f.wantState("es", state{Latest: 2, MinDec: 1})

	// While version 2 is waiting to start signing, another rotation is allowed only with
	// force.
	p = f.planRotate()
	f.wantBlockers(p, "version 2 is published")
	f.applyWithForce(p)
	f.wantState("es", state{Latest: 3, MinDec: 1})

	// No version is waiting to sign anymore, but three versions are live, which blocks
	// rotation until version 1 is retired.
	f.advance(delay)
	f.wantBlockers(f.planRotate(), "3 versions are live")
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.apply(f.planRotate())
	f.wantState("es", state{Latest: 4, MinDec: 2, MinEnc: 2})
}

// New HS256 versions sign immediately, so back-to-back rotations are allowed.
func TestRotateSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256))
	f.apply(f.planRotate())

	p := f.planRotate()
	f.apply(p)

	expect.Equal(t, "effect", p.Steps[0].Effect, "creates version 3, which starts signing as soon as a replica has read it; no tokens are invalidated")
	f.wantState("hs", state{Latest: 3, MinDec: 1})
}

// Replicas do not wait for publish_delay if no other version can sign.
func TestRotateWithoutSigningVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.RevokedKIDs = []string{f.kid("es", 1)}

	p := f.planRotate()
	f.apply(p)

	expect.Equal(t, "effect", p.Steps[0].Effect, "creates version 2, which starts signing as soon as a replica has read it; no tokens are invalidated")
	expect.Equal(t, "state of version 2", findVersion(t, f.list(), "es", 2).State, lifecycle.Active)
}

// A retirement requires two runs of the command. The first run deactivates the version, and
// the second is blocked until max_ttl plus the margin has passed.
func TestRetire(t *testing.T) {
	t.Parallel()
	f := newTwoVersionFixture(t)

	// Retiring the version in a single run would invalidate live tokens.
	f.wantBlockers(f.planRetire(keyadmin.RetireOptions{Force: true}), "live tokens signed by version 1 would be invalidated")

	// The first run only deactivates version 1.
	p := f.planRetire(keyadmin.RetireOptions{})
	f.wantNoBlockers(p)
	wantRemoved(t, p)
	if p.RetryAt.IsZero() {
		t.Error("the plan has no RetryAt")
	}
	f.apply(p)
	f.wantState("es", state{Latest: 2, MinDec: 1, MinEnc: 2})
	// The wait starts at the deactivation time recorded in Redis, which is recordDelay
	// later than now.
	due := f.now.Add(recordDelay + retireWait)

	// Attempt the second run too early, when the retirement is still recordDelay away.
	f.advance(retireWait)
	p = f.planRetire(keyadmin.RetireOptions{})
	f.wantBlockers(p, "live tokens signed by version 1 would be invalidated: the last one expires at "+due.Format("2006-01-02 15:04:05"))
	if !p.RetryAt.Equal(due) {
		t.Errorf("got RetryAt %v, want %v", p.RetryAt, due)
	}

	// Repeat the second run once the retirement is due.
	f.advance(recordDelay)
	kid := f.kid("es", 1)
	p = f.planRetire(keyadmin.RetireOptions{To: 2})
	f.wantNoBlockers(p)
	wantRemoved(t, p, 1)
	if p.Removed[0].KID != kid || len(p.Removed[0].JWK()) == 0 {
		t.Errorf("got %+v, want kid %s and a public key", p.Removed[0], kid)
	}
	f.apply(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	if log := f.log.String(); !strings.Contains(log, "public_key") || !strings.Contains(log, kid) {
		t.Errorf("the public key is not in the log:\n%s", log)
	}

	// A third run has nothing to do.
	p = f.planRetire(keyadmin.RetireOptions{})
	f.apply(p)
	if len(p.Steps) > 0 || len(f.steps) > 0 {
		t.Errorf("got steps %v and writes %v, want none", p.Steps, f.steps)
	}
}

func TestRetireWaitsForReportedPublishDelay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reported, waited time.Duration
		err              error
		want             []string
	}{
		"same":       {reported: delay},
		"longer":     {reported: 3 * delay, want: []string{"a replica has reported a publish_delay of 30m"}},
		"has passed": {reported: 3 * delay, waited: 3 * delay},
		"unreadable": {err: errDown, want: []string{"the replicas' publish_delay is unknown"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newTwoVersionFixture(t)
			f.redis.PublishDelays.Set("es", c.reported)
			f.redis.PublishDelays.Fail(c.err)
			f.advance(c.waited)

			p := f.planRetire(keyadmin.RetireOptions{})

			if c.want == nil {
				f.wantNoBlockers(p)
			} else {
				f.wantBlockers(p, c.want...)
			}
		})
	}
}

// forceRetire retires, in a single run, the versions of the "es" ring that no longer sign.
func (f *fixture) forceRetire() error {
	p, err := f.operator().PlanRetire(f.t.Context(), keyadmin.RetireOptions{Force: true})
	if err != nil {
		return err
	}
	return f.operator().Apply(f.t.Context(), p, withForce)
}

// The new min_decryption_version must be recorded in Redis, so that keepers can restore it
// if it is lowered. It is not recorded if the command targets a Vault that the replicas do
// not use.
func TestRetirementIsRecorded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare      func(f *fixture)
		wantRecorded int    // the min_decryption_version expected in Redis, if any
		wantLog      string // text that the log must contain
	}{
		"Redis available": {
			prepare: func(*fixture) {}, wantRecorded: 2, wantLog: "public_key",
		},
		"Redis unavailable": {
			prepare: func(f *fixture) { f.redis.Retirements.Fail(errDown) }, wantLog: "cannot record the retirement in Redis",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newTwoVersionFixture(t)
			c.prepare(f)
			if err := f.forceRetire(); err != nil {
				t.Fatal(err)
			}
			f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})

			version, kid, _ := f.redis.Retirements.Load(t.Context(), "es")
			if version != c.wantRecorded {
				t.Errorf("got recorded version %d, want %d\n%s", version, c.wantRecorded, f.log)
			}
			if version > 0 && kid != f.kid("es", version) {
				t.Errorf("got recorded kid %q, want %q", kid, f.kid("es", version))
			}
			if !strings.Contains(f.log.String(), c.wantLog) {
				t.Errorf("the log does not contain %q:\n%s", c.wantLog, f.log)
			}
		})
	}
}

// After a restore, version 1 of an HS256 ring signs again. Redis still has the retirement below the
// lost version 2, which a keeper would repeat as soon as the ring has a version 2 again.
func TestRotationForgetsRetirementOfLostVersion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		recorded, want int
	}{
		"Vault has lost the version": {recorded: 2},
		"Vault has the version":      {recorded: 1, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, ringConfig("hs", signer.HS256))
			if err := f.redis.Retirements.Save(t.Context(), "hs", c.recorded, "kid"); err != nil {
				t.Fatal(err)
			}
			p, err := f.operator().PlanRotate(t.Context(), "hs")
			if err != nil {
				t.Fatal(err)
			}

			f.apply(p)

			got, _, _ := f.redis.Retirements.Load(t.Context(), "hs")
			expect.Equal(t, "recorded version", got, c.want)
		})
	}
}

// newTwoVersionFixture returns a fixture in which version 1 is retiring and version 2 is
// active.
func newTwoVersionFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(delay)
	return f
}

// The wait before a retirement is the margin plus the larger of the configured max_ttl and
// the max_ttl that replicas report. If no replica has reported a max_ttl, the wait is the
// margin plus 12 hours.
func TestRetireWaitsForReportedTTL(t *testing.T) {
	t.Parallel()
	const noReport = time.Duration(0)
	for reported, wait := range map[time.Duration]time.Duration{
		noReport:    12 * time.Hour,
		time.Minute: maxTTL,
		time.Hour:   time.Hour,
	} {
		f := newTwoVersionFixture(t)
		f.redis.MaxTTLs.Set("es", reported)
		f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
		f.syncRedis()
		f.advance(wait + margin)
		f.wantBlockers(f.planRetire(keyadmin.RetireOptions{}), "live tokens signed by version 1 would be invalidated")
		f.advance(recordDelay)
		f.wantNoBlockers(f.planRetire(keyadmin.RetireOptions{}))
	}
}

// Even with Force set, PlanRetire refuses to retire the signing version. It also rejects
// nonexistent versions, and rings in which every version is revoked.
func TestRetireRejectsInvalidTargets(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	planError := func(opts keyadmin.RetireOptions) error {
		_, err := f.operator().PlanRetire(t.Context(), opts)
		return err
	}
	if err := planError(keyadmin.RetireOptions{To: 2, Force: true}); !errors.Is(err, keyadmin.ErrRejected) || !strings.Contains(err.Error(), "signs with version 1") {
		t.Errorf("retiring the signing version: got %v, want ErrRejected", err)
	}
	for _, to := range []int{-1, 3} {
		if err := planError(keyadmin.RetireOptions{To: to}); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("nonexistent version %d: got %v, want ErrInvalidArgument", to, err)
		}
	}
	f.redis.Revoked.Add(f.kid("es", 1))
	f.redis.Revoked.Add(f.kid("es", 2))
	if err := planError(keyadmin.RetireOptions{}); !errors.Is(err, keyadmin.ErrRejected) {
		t.Errorf("all versions revoked: got %v, want ErrRejected", err)
	}
}

// Without Redis, the deactivation time is unknown, so both runs of the retirement must be
// forced.
func TestRetireWithoutRedis(t *testing.T) {
	t.Parallel()
	f := newTwoVersionFixture(t)
	f.redis.Fail(errDown)
	f.wantBlockers(f.planRetire(keyadmin.RetireOptions{}), "cannot be recorded without Redis")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	p := f.planRetire(keyadmin.RetireOptions{})
	f.wantBlockers(p, "live tokens signed by version 1 may be invalidated: the deactivation time is unknown (redis is down)")
	f.applyWithForce(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
}

func TestTrim(t *testing.T) {
	t.Parallel()
	f := newTwoVersionFixture(t)
	p := f.planTrim()
	f.apply(p)
	if len(p.Steps) > 0 {
		t.Fatalf("got plan %+v, want no steps while nothing is retired", p)
	}

	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 0})
	// Planning records the retirement time. The wait does not include recordDelay, which
	// applies only to deactivations.
	f.wantBlockers(f.planTrim(), "the retirement of version 1 was first observed at")
	f.advance(retireWait)
	p = f.planTrim()
	f.wantNoBlockers(p)
	wantRemoved(t, p, 1)
	f.apply(p)
	// Vault cannot trim a version that can still sign, so min_encryption_version was raised
	// too.
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}

// Without Redis, the retirement time is unknown, so the trim must be forced.
func TestTrimWithoutRedis(t *testing.T) {
	t.Parallel()
	f := newTwoVersionFixture(t)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.redis.Fail(errDown)
	p := f.planTrim()
	f.wantBlockers(p, "the retirement time of version 1 is unknown")
	f.applyWithForce(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}

// Vault cannot derive the kid of a retired HS256 version, so the plan must use the kid
// recorded in Redis.
func TestTrimSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256))
	kid := f.firstHMACKID()
	f.redis.KIDs.Set("hs", 1, kid)
	f.vault.Rotate("hs")
	f.setMinimums("hs", minimums{MinDec: 2, MinEnc: 2})
	f.syncRedis()
	f.advance(retireWait)
	p := f.planTrim()
	f.wantNoBlockers(p)
	wantRemoved(t, p, 1)
	if p.Removed[0].KID != kid {
		t.Errorf("got kid %q, want %q", p.Removed[0].KID, kid)
	}
	f.apply(p)
}

// If the ring changes after a plan is built, Apply may proceed only if replanning
// yields the same steps. In addition, a minimum version must never be lowered. The plan is
// unchanged in five of the twelve cases:
//
//   - rotate, after version 2 is retired or min_encryption_version is lowered to 2
//   - retire, after a rotation
//   - trim, after a rotation or after min_encryption_version is lowered to 2
func TestApplyAfterConcurrentChange(t *testing.T) {
	t.Parallel()
	plans := map[string]func(f *fixture) (*keyadmin.Plan, error){
		"rotate": func(f *fixture) (*keyadmin.Plan, error) { return f.operator().PlanRotate(f.t.Context(), "") },
		"retire": func(f *fixture) (*keyadmin.Plan, error) {
			return f.operator().PlanRetire(f.t.Context(), keyadmin.RetireOptions{})
		},
		"trim": func(f *fixture) (*keyadmin.Plan, error) { return f.operator().PlanTrim(f.t.Context(), "") },
	}
	changes := map[string]func(f *fixture){
		"rotation":                             func(f *fixture) { f.vault.Rotate("es") },
		"retiring version 2":                   func(f *fixture) { f.setMinimums("es", minimums{MinDec: 3, MinEnc: 3}) },
		"lowering min_encryption_version to 2": func(f *fixture) { f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2}) },
		"lowering both minimums to 1":          func(f *fixture) { f.setMinimums("es", minimums{MinDec: 1, MinEnc: 1}) },
	}
	for command, plan := range plans {
		for event, change := range changes {
			t.Run(command+" after "+event, func(t *testing.T) {
				t.Parallel()
				f := newPlannableFixture(t)
				p, err := plan(f)
				if err != nil {
					t.Fatal(err)
				}
				f.wantNoBlockers(p)

				change(f)
				before := f.state("es")
				newPlan, err := plan(f)
				unchanged := err == nil && formatSteps(newPlan) == formatSteps(p) && len(newPlan.Blockers) == 0

				f.steps = nil
				err = f.operator().Apply(t.Context(), p, withoutForce)
				if unchanged && err != nil {
					t.Errorf("the plan is unchanged, but Apply failed: %v", err)
				}
				if !unchanged && (err == nil || len(f.steps) > 0) {
					t.Errorf("the plan changed from %s to %s: got writes %v and error %v, want only an error", formatSteps(p), formatSteps(newPlan), f.steps, err)
				}
				after := f.state("es")
				if after.MinDec < before.MinDec || after.MinEnc < before.MinEnc {
					t.Errorf("a minimum version was lowered: %+v became %+v", before, after)
				}
				if after.MinDec > 3 {
					t.Errorf("version 3 was retired, but it is the signing version: %+v", after)
				}
			})
		}
	}
}

// newPlannableFixture returns a fixture whose ring is ready to be rotated, retired and
// trimmed. Version 1 is retired, version 2 is retiring and version 3 is active.
func newPlannableFixture(t *testing.T) *fixture {
	t.Helper()
	f := newThreeVersionFixture(t)

	// Retire version 1.
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.recordRetirement()

	// Activate version 3 and deactivate version 2.
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 3})
	f.syncRedis()

	// Let the last tokens signed by versions 1 and 2 expire.
	f.advance(2 * retireWait)
	return f
}

// formatSteps returns the steps of p as a string. p may be nil.
func formatSteps(p *keyadmin.Plan) string {
	if p == nil {
		return ""
	}
	var steps []string
	for _, s := range p.Steps {
		steps = append(steps, s.String())
	}
	return strings.Join(steps, "; ")
}

// recordRetirement records the retirement time in Redis, as a side effect of planning.
func (f *fixture) recordRetirement() {
	f.t.Helper()
	f.planTrim()
}

// If any request fails during a forced retirement, or its response is lost, a rerun must
// complete the retirement.
func TestRetireResumesAfterAnyFailure(t *testing.T) {
	t.Parallel()
	for _, responseLost := range []bool{false, true} {
		for _, failure := range []error{vaultapi.ErrUnavailable, vaultapi.ErrPermissionDenied} {
			t.Run(fmt.Sprintf("responseLost=%v %v", responseLost, failure), func(t *testing.T) {
				t.Parallel()
				n := 1
				for retireWithFailure(t, n, responseLost, failure) {
					n++
				}
			})
		}
	}
}

// retireWithFailure attempts to retire version 1, makes the nth request fail, and then
// reruns the retirement. It returns false if the first run made fewer than n requests.
func retireWithFailure(t *testing.T, n int, responseLost bool, failure error) bool {
	t.Helper()
	f := newTwoVersionFixture(t)
	conn := f.failRequest(n, responseLost, failure)
	f.cfg.Vault = conn
	if err := f.forceRetire(); err != nil && !errors.Is(err, failure) {
		t.Fatalf("request %d: %v", n, err)
	}
	failed := conn.Count >= n
	if failed {
		f.cfg.Vault = f.vault
		if err := f.forceRetire(); err != nil {
			t.Fatalf("request %d: the rerun failed: %v", n, err)
		}
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	return failed
}

// The response to a rotation is lost, and a lagging standby does not show the new version
// at first. The rotation must not be reported as failed, because a rerun would add another
// version.
func TestLostResponseWithLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.planRotate()
	f.cfg.Vault = &laggingVault{ReadWriter: f.vault, loseResponses: true}
	f.apply(p)
	f.wantState("es", state{Latest: 2, MinDec: 1})
}

// laggingVault simulates a standby that serves a few stale reads after each write.
type laggingVault struct {
	transit.ReadWriter
	staleReads    int             // number of stale reads remaining
	old           transit.KeyData // the key as it was before the last write
	loseResponses bool            // whether to apply writes but drop their responses
}

func (v *laggingVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	meta, err := v.ReadWriter.Read(ctx, path, out)
	if d, ok := out.(*transit.KeyData); ok && v.staleReads > 0 {
		v.staleReads--
		*d = v.old
	}
	return meta, err
}

func (v *laggingVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	v.old = transit.KeyData{}
	if _, err := v.ReadWriter.Read(ctx, "transit/keys/es", &v.old); err != nil {
		return vaultapi.Meta{}, err
	}
	v.staleReads = 3 // any number works if the reads finish within Config.Timeout
	meta, err := v.ReadWriter.Write(ctx, path, in, out)
	if v.loseResponses {
		return vaultapi.Meta{}, vaultapi.ErrUnavailable
	}
	return meta, err
}

// Stale reads must not cause a rotation or revocation to add an extra version. The
// revocation repeats some writes, but its outcome must list each removed version only once.
func TestLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Vault = &laggingVault{ReadWriter: f.vault}
	f.apply(f.planRotate())
	f.wantState("es", state{Latest: 2, MinDec: 1})
	_, out, err := f.revoke(keyadmin.RevokeOptions{All: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigningVersion(t, out, "es", 3)
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
	wantOutcomeRemoved(t, out, 1, 2)
}

// A lagging standby omits the latest version (2) until the revocation has added another
// (3). Version 3 must become the signing version, not version 2.
func TestRevokeWithLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	lagging := &laggingVault{ReadWriter: f.vault, staleReads: 2} // one read for planning, one for the first step
	if _, err := f.vault.Read(t.Context(), "transit/keys/es", &lagging.old); err != nil {
		t.Fatal(err)
	}
	f.vault.Rotate("es")
	f.cfg.Vault = lagging
	_, out, err := f.revoke(keyadmin.RevokeOptions{All: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigningVersion(t, out, "es", 3)
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
}

// noContentVault responds to a rotation with 204 and no version number, as Vault releases
// before 1.14 do.
type noContentVault struct{ transit.ReadWriter }

func (v noContentVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	meta, err := v.ReadWriter.Write(ctx, path, in, nil)
	if err == nil && out != nil {
		err = fmt.Errorf("%w: %w", vaultapi.ErrMalformed, &vaultapi.Error{Status: http.StatusNoContent})
	}
	return meta, err
}

// Exactly one version must be added even if Vault does not return its number.
func TestRevokeWithEmptyRotateResponse(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Vault = noContentVault{f.vault}
	if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}
