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
	"signet/internal/redisstate"
	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// These constants are for the argument force of Do. With force, Do carries out a plan in spite of its
// refusals.
//
// The field Force of [keyadmin.RetireOptions] is something else: it asks for a plan that retires versions in one run
// and not in two. Live tokens die then, so such a plan always has a refusal, and Do needs force as well.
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

func (f *fixture) planRetire(r keyadmin.RetireOptions) *keyadmin.Plan {
	f.t.Helper()
	p, err := f.operator().PlanRetire(f.t.Context(), r)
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

// carryOut carries out a plan without force, which must succeed. Afterwards f.steps has the writes of this
// plan only.
func (f *fixture) carryOut(p *keyadmin.Plan) {
	f.t.Helper()
	f.steps = nil
	if err := f.operator().Apply(f.t.Context(), p, withoutForce); err != nil {
		f.t.Fatal(err)
	}
}

// carryOutWithForce carries out a plan in spite of its refusals, which must succeed. It does not clear
// f.steps, because no test checks the writes of such a plan.
func (f *fixture) carryOutWithForce(p *keyadmin.Plan) {
	f.t.Helper()
	if err := f.operator().Apply(f.t.Context(), p, withForce); err != nil {
		f.t.Fatal(err)
	}
}

// wantRefusals fails the test unless the plan has one refusal with each of the texts, and no other. It also
// calls Do without force. Do must refuse the plan, and name all refusals.
func (f *fixture) wantRefusals(p *keyadmin.Plan, texts ...string) {
	f.t.Helper()
	all := strings.Join(p.Blockers, "\n")
	for _, text := range texts {
		if !strings.Contains(all, text) {
			f.t.Errorf("no refusal says %q: %q", text, all)
		}
	}
	if len(p.Blockers) != len(texts) {
		f.t.Fatalf("refused %q, want %q", p.Blockers, texts)
	}
	err := f.operator().Apply(f.t.Context(), p, withoutForce)
	if !errors.Is(err, keyadmin.ErrRejected) {
		f.t.Fatalf("Do returns %v, want %v", err, keyadmin.ErrRejected)
	}
	for _, refusal := range p.Blockers {
		if !strings.Contains(err.Error(), refusal) {
			f.t.Errorf("the error of Do does not say %q: %v", refusal, err)
		}
	}
}

// wantNoRefusals fails the test if the plan has refusals, so that it needs force.
func (f *fixture) wantNoRefusals(p *keyadmin.Plan) {
	f.t.Helper()
	if len(p.Blockers) > 0 {
		f.t.Errorf("refused %q, want no refusal", p.Blockers)
	}
}

// wantGone fails the test unless the plan says that exactly these versions will be gone.
func wantGone(t *testing.T, p *keyadmin.Plan, versions ...int) {
	t.Helper()
	var got []int
	for _, v := range p.Removed {
		got = append(got, v.Version)
	}
	if !slices.Equal(got, versions) {
		t.Errorf("the plan says that versions %v will be gone, want %v", got, versions)
	}
}

// TestRotate adds versions to a ring (a transit key). Without force, a rotation must be refused while
// version 2 waits to sign, and while three versions are live, which means not retired.
func TestRotate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	// Version 1 is alone: version 2 can be added. Version 2 signs after delay, the publish_delay.
	p := f.planRotate()
	if signs := f.now.Add(delay).Format("2006-01-02 15:04:05"); !strings.Contains(p.Steps[0].Effect, signs) {
		t.Fatalf("the step does not say that the version signs from %s: %+v", signs, p)
	}
	f.carryOut(p)
	f.wantState("es", state{Latest: 2, MinDec: 1})

	// Version 2 waits to sign: version 3 can only be added with force.
	p = f.planRotate()
	f.wantRefusals(p, "version 2 is published")
	f.carryOutWithForce(p)
	f.wantState("es", state{Latest: 3, MinDec: 1})

	// No version waits to sign, but three are live until version 1 has retired.
	f.advance(delay)
	f.wantRefusals(f.planRotate(), "3 versions are live")
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.carryOut(f.planRotate())
	f.wantState("es", state{Latest: 4, MinDec: 2, MinEnc: 2})
}

// TestRotateSymmetric rotates an HS256 ring twice in a row. Its new versions sign at once, so no
// version waits to sign, and neither rotation is refused.
func TestRotateSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("hs", signer.HS256))
	f.carryOut(f.planRotate())
	f.carryOut(f.planRotate())
	f.wantState("hs", state{Latest: 3, MinDec: 1})
}

// TestRetire retires version 1, which takes two runs of the command. The first run only raises
// min_encryption_version. The second run must be refused until max_ttl and the margin have passed
// since then.
func TestRetire(t *testing.T) {
	t.Parallel()
	f := twoVersions(t)

	// A retirement in one run would end live tokens, so Do refuses it without force.
	f.wantRefusals(f.planRetire(keyadmin.RetireOptions{Force: true}), "live tokens of version 1 die")

	// The first run.
	p := f.planRetire(keyadmin.RetireOptions{})
	f.wantNoRefusals(p)
	wantGone(t, p)
	if p.RetryAt.IsZero() {
		t.Error("the plan does not say when to run the command again")
	}
	f.carryOut(p)
	f.wantState("es", state{Latest: 2, MinDec: 1, MinEnc: 2})
	// due is when the second run may retire version 1. The wait is retireWait, which is max_ttl and the margin.
	// The wait begins at the time at which min_encryption_version rose according to Redis. Redis notes this
	// time too late, by noteDelay.
	due := f.now.Add(noteDelay + retireWait)

	// The second run comes too early, by noteDelay.
	f.advance(retireWait)
	p = f.planRetire(keyadmin.RetireOptions{})
	f.wantRefusals(p, "live tokens of version 1 die: the last of them is over at "+due.Format("2006-01-02 15:04:05"))
	if !p.RetryAt.Equal(due) {
		t.Errorf("the plan says to run the command again at %v, want %v", p.RetryAt, due)
	}

	// The second run comes in time.
	f.advance(noteDelay)
	kid := f.kid("es", 1)
	p = f.planRetire(keyadmin.RetireOptions{To: 2})
	f.wantNoRefusals(p)
	wantGone(t, p, 1)
	if p.Removed[0].KID != kid || len(p.Removed[0].JWK()) == 0 {
		t.Errorf("the plan has %+v, want kid %s and a public key", p.Removed[0], kid)
	}
	f.carryOut(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	if log := f.log.String(); !strings.Contains(log, "public_key") || !strings.Contains(log, kid) {
		t.Errorf("the public key is not in the log:\n%s", log)
	}

	// A third run has nothing to do.
	p = f.planRetire(keyadmin.RetireOptions{})
	f.carryOut(p)
	if len(p.Steps) > 0 || len(f.steps) > 0 {
		t.Errorf("nothing is left to retire, but %v was planned and %v written", p.Steps, f.steps)
	}
}

// retireByForce retires the versions of the ring es that do not sign, in one run. It needs both kinds of
// force: the field Force asks for the plan with one run, and withForce has Do carry out this plan although
// live tokens die.
func (f *fixture) retireByForce() error {
	p, err := f.operator().PlanRetire(f.t.Context(), keyadmin.RetireOptions{Force: true})
	if err != nil {
		return err
	}
	return f.operator().Apply(f.t.Context(), p, withForce)
}

// TestRetirementIsRemembered retires version 1 by force. Redis must remember the new
// min_decryption_version, so that keepers raise it again if somebody lowers it. A retirement in
// another Vault than that of the replicas must not be remembered.
func TestRetirementIsRemembered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare    func(f *fixture)
		remembered int    // the min_decryption_version in Redis afterwards; 0 = none
		log        string // what the log must contain
	}{
		"in the replicas' Vault": {
			prepare: func(*fixture) {}, remembered: 2, log: "public_key",
		},
		"in another Vault": {
			prepare: func(f *fixture) { f.cfg.OtherVault = true }, log: "public_key",
		},
		"while Redis does not answer": {
			prepare: func(f *fixture) { f.retired.Err = errDown }, log: "Redis does not remember the retirement",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := twoVersions(t)
			c.prepare(f)
			if err := f.retireByForce(); err != nil {
				t.Fatal(err)
			}
			f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
			version, kid, _ := f.retired.Load(t.Context(), "es")
			if version != c.remembered {
				t.Errorf("remembered %d, want %d\n%s", version, c.remembered, f.log)
			}
			if version > 0 && kid != f.kid("es", version) {
				t.Errorf("remembered kid %q, want %q", kid, f.kid("es", version))
			}
			if !strings.Contains(f.log.String(), c.log) {
				t.Errorf("the log does not say %q:\n%s", c.log, f.log)
			}
		})
	}
}

// twoVersions returns a fixture whose ring has version 1, retiring, and version 2, active.
func twoVersions(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(delay)
	return f
}

// TestRetireWaitsForWhatReplicasReport retires version 1 with different reports of the replicas'
// max_ttl. The wait must be the larger one of the report and the operator's own max_ttl, or 12
// hours if there is no report. The margin is added.
func TestRetireWaitsForWhatReplicasReport(t *testing.T) {
	t.Parallel()
	const noReport = time.Duration(0)
	for reported, wait := range map[time.Duration]time.Duration{
		noReport:    12 * time.Hour,
		time.Minute: maxTTL,
		time.Hour:   time.Hour,
	} {
		f := twoVersions(t)
		f.redis.largest = reported
		f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
		f.noteInRedis()
		f.advance(wait + margin)
		f.wantRefusals(f.planRetire(keyadmin.RetireOptions{}), "live tokens of version 1 die")
		f.advance(noteDelay)
		f.wantNoRefusals(f.planRetire(keyadmin.RetireOptions{}))
	}
}

// TestRetireNeverBeyondTheSigner plans to retire the version that signs. That must be refused
// even with force. The test also tries versions that do not exist, and a ring whose versions are
// all revoked.
func TestRetireNeverBeyondTheSigner(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	planError := func(r keyadmin.RetireOptions) error {
		_, err := f.operator().PlanRetire(t.Context(), r)
		return err
	}
	if err := planError(keyadmin.RetireOptions{To: 2, Force: true}); !errors.Is(err, keyadmin.ErrRejected) || !strings.Contains(err.Error(), "signs with version 1") {
		t.Errorf("retiring the version that signs: %v", err)
	}
	for _, to := range []int{-1, 3} {
		if err := planError(keyadmin.RetireOptions{To: to}); !errors.Is(err, keyadmin.ErrInvalidArgument) {
			t.Errorf("retiring up to version %d, which does not exist: %v", to, err)
		}
	}
	f.redis.revoked[f.kid("es", 1)] = redisstate.Revocation{}
	f.redis.revoked[f.kid("es", 2)] = redisstate.Revocation{}
	if err := planError(keyadmin.RetireOptions{}); !errors.Is(err, keyadmin.ErrRejected) {
		t.Errorf("retiring while all versions are revoked: %v", err)
	}
}

// TestRetireWithoutRedis retires version 1 while Redis does not answer. Then it is not known when
// min_encryption_version rose, so both runs need force.
func TestRetireWithoutRedis(t *testing.T) {
	t.Parallel()
	f := twoVersions(t)
	f.redis.err = errDown
	f.wantRefusals(f.planRetire(keyadmin.RetireOptions{}), "without Redis it is not remembered")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	p := f.planRetire(keyadmin.RetireOptions{})
	f.wantRefusals(p, "live tokens of version 1 may die: unknown when min_encryption_version was raised (redis is down)")
	f.carryOutWithForce(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
}

// TestTrim trims a ring without a retired version, where nothing is done. Then version 1 retires.
// A trim must be refused at first, and delete version 1 after max_ttl and the margin.
func TestTrim(t *testing.T) {
	t.Parallel()
	f := twoVersions(t)
	p := f.planTrim()
	f.carryOut(p)
	if len(p.Steps) > 0 {
		t.Fatalf("nothing is retired, but the plan is %+v", p)
	}

	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 0})
	// This plan notes in Redis when version 1 retired. The wait has no noteDelay, because Redis notes only a
	// rise of min_encryption_version too late, and not a retirement.
	f.wantRefusals(f.planTrim(), "version 1: first seen retired at")
	f.advance(retireWait)
	p = f.planTrim()
	f.wantNoRefusals(p)
	wantGone(t, p, 1)
	f.carryOut(p)
	// Vault trims no version that min_encryption_version allows to sign, so that minimum has risen too.
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}

// TestTrimWithoutRedis trims version 1 while Redis does not answer. Then it is not known when the
// version retired, so the trim needs force.
func TestTrimWithoutRedis(t *testing.T) {
	t.Parallel()
	f := twoVersions(t)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.redis.err = errDown
	p := f.planTrim()
	f.wantRefusals(p, "when version 1 retired is not known")
	f.carryOutWithForce(p)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}

// TestTrimSymmetric trims version 1 of an HS256 ring. Vault does not tell the kid of a retired
// version, so the plan must have the kid that replicas noted in Redis.
func TestTrimSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("hs", signer.HS256))
	kid := f.firstHMACKID()
	f.redis.kids["hs"][1] = kid
	f.vault.Rotate("hs")
	f.setMinimums("hs", minimums{MinDec: 2, MinEnc: 2})
	f.noteInRedis()
	f.advance(retireWait)
	p := f.planTrim()
	f.wantNoRefusals(p)
	wantGone(t, p, 1)
	if p.Removed[0].KID != kid {
		t.Errorf("the plan has kid %q, want %q", p.Removed[0].KID, kid)
	}
	f.carryOut(p)
}

// TestPlansOfAChangedRing makes a plan, and has somebody else change the ring before the plan is
// carried out. If the same plan would be made for the changed ring, it must be carried out.
// Otherwise nothing may be written. In no case may a minimum be lowered.
//
// The plan stays the same in five of the twelve cases:
//
//   - rotate, while somebody retires version 2 or lowers min_encryption to 2
//   - retire, while somebody rotates
//   - trim, while somebody rotates or lowers min_encryption to 2
func TestPlansOfAChangedRing(t *testing.T) {
	t.Parallel()
	plans := map[string]func(f *fixture) (*keyadmin.Plan, error){
		"rotate": func(f *fixture) (*keyadmin.Plan, error) { return f.operator().PlanRotate(f.t.Context(), "") },
		"retire": func(f *fixture) (*keyadmin.Plan, error) {
			return f.operator().PlanRetire(f.t.Context(), keyadmin.RetireOptions{})
		},
		"trim": func(f *fixture) (*keyadmin.Plan, error) { return f.operator().PlanTrim(f.t.Context(), "") },
	}
	changes := map[string]func(f *fixture){
		"somebody rotates":                    func(f *fixture) { f.vault.Rotate("es") },
		"somebody retires version 2":          func(f *fixture) { f.setMinimums("es", minimums{MinDec: 3, MinEnc: 3}) },
		"somebody lowers min_encryption to 2": func(f *fixture) { f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2}) },
		"somebody lowers both minimums to 1":  func(f *fixture) { f.setMinimums("es", minimums{MinDec: 1, MinEnc: 1}) },
	}
	for command, plan := range plans {
		for event, change := range changes {
			t.Run(command+" while "+event, func(t *testing.T) {
				t.Parallel()
				f := readyForAnyPlan(t)
				p, err := plan(f)
				if err != nil {
					t.Fatal(err)
				}
				f.wantNoRefusals(p)

				// Somebody changes the ring. newPlan is the plan that would be made for the changed ring. From
				// here on, err is the error of newPlan.
				change(f)
				changed := f.state("es")
				newPlan, err := plan(f)
				isSamePlan := err == nil && stepsOf(newPlan) == stepsOf(p) && len(newPlan.Blockers) == 0

				// Do carries out the first plan, or refuses to. From here on, err is the error of Do.
				f.steps = nil
				err = f.operator().Apply(t.Context(), p, withoutForce)
				if isSamePlan && err != nil {
					t.Errorf("the same plan would be made again, but it is not carried out: %v", err)
				}
				if !isSamePlan && (err == nil || len(f.steps) > 0) {
					t.Errorf("the plan was %s and would be %s: wrote %v, error %v", stepsOf(p), stepsOf(newPlan), f.steps, err)
				}
				after := f.state("es")
				if after.MinDec < changed.MinDec || after.MinEnc < changed.MinEnc {
					t.Errorf("a minimum was lowered: %+v became %+v", changed, after)
				}
				if after.MinDec > 3 {
					t.Errorf("version 3, which signs, was retired: %+v", after)
				}
			})
		}
	}
}

// readyForAnyPlan returns a ring that can be rotated, retired and trimmed at once: version 1 is
// retired, version 2 retiring and version 3 active, each for long enough.
func readyForAnyPlan(t *testing.T) *fixture {
	t.Helper()
	f := threeVersions(t)

	// Version 1 retires, and Redis notes when.
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.noteRetirement()

	// Version 3 is activated, Vault does not sign with version 2 any more, and Redis notes when.
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 3})
	f.noteInRedis()

	// The last tokens of versions 1 and 2 expire.
	f.advance(2 * retireWait)
	return f
}

// stepsOf returns the steps of a plan as text; "" if there is no plan.
func stepsOf(p *keyadmin.Plan) string {
	if p == nil {
		return ""
	}
	var steps []string
	for _, s := range p.Steps {
		steps = append(steps, s.String())
	}
	return strings.Join(steps, "; ")
}

// noteRetirement has Redis note since when the older versions are retired. An Operator notes this time whenever
// it reads a ring, and it reads the ring for each plan.
func (f *fixture) noteRetirement() {
	f.t.Helper()
	f.planTrim()
}

// TestPlansAtAnyRequest retires version 1 by force while the n-th request to Vault fails, for
// every n. The request is either not carried out, or only its answer is lost. When the same
// command runs again, it must finish the retirement.
func TestPlansAtAnyRequest(t *testing.T) {
	t.Parallel()
	for _, answerLost := range []bool{false, true} {
		for _, failure := range []error{vaultapi.ErrUnavailable, vaultapi.ErrPermissionDenied} {
			t.Run(fmt.Sprintf("answerLost=%v %v", answerLost, failure), func(t *testing.T) {
				t.Parallel()
				n := 1
				for retireWithFailure(t, n, answerLost, failure) {
					n++
				}
			})
		}
	}
}

// retireWithFailure retires version 1 while the n-th request fails, and then runs the same command
// again. It reports false if the first run had fewer than n requests, so that none failed.
func retireWithFailure(t *testing.T, n int, answerLost bool, failure error) bool {
	t.Helper()
	f := twoVersions(t)
	connection := f.failRequest(n, answerLost, failure)
	f.cfg.Vault = connection
	if err := f.retireByForce(); err != nil && !errors.Is(err, failure) {
		t.Fatalf("request %d: %v", n, err)
	}
	hasFailed := connection.Count >= n
	if hasFailed {
		f.cfg.Vault = f.vault
		if err := f.retireByForce(); err != nil {
			t.Fatalf("the second run, after a failure of request %d: %v", n, err)
		}
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	return hasFailed
}

// TestLostAnswerOfLaggingStandby loses the answer to the write of a rotation, while Vault shows the new
// version only some reads later. The rotation must not be reported as failed: whoever repeats the command
// would add another version.
func TestLostAnswerOfLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.planRotate()
	f.cfg.Vault = &laggingVault{ReadWriter: f.vault, loseAnswers: true}
	f.carryOut(p)
	f.wantState("es", state{Latest: 2, MinDec: 1})
}

// laggingVault answers like a standby that lags behind: after a write, the next reads show the
// ring as it was before.
type laggingVault struct {
	transit.ReadWriter
	staleReads  int             // the number of reads that still show the key as it was before the last write
	old         transit.KeyData // the key before the last write
	loseAnswers bool            // Vault carries out each write, but its answer does not arrive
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
	v.staleReads = 3 // any number of reads that takes less than Config.WriteTimeout
	meta, err := v.ReadWriter.Write(ctx, path, in, out)
	if v.loseAnswers {
		return vaultapi.Meta{}, vaultapi.ErrUnavailable
	}
	return meta, err
}

// TestLaggingStandby rotates a ring, and then revokes all its versions, which adds a third version.
// Each time, Vault shows the new version only some reads later. Neither command may add another
// version because of that. The revocation writes some steps twice, but its outcome must have each version
// only once.
func TestLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Vault = &laggingVault{ReadWriter: f.vault}
	f.carryOut(f.planRotate())
	f.wantState("es", state{Latest: 2, MinDec: 1})
	_, out, err := f.revoke(keyadmin.Suspects{All: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigns(t, out, "es", 3)
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
	wantOutcomeGone(t, out, 1, 2)
}

// TestRevokeBehindALaggingStandby revokes all versions of a ring while the standby that answers does not
// know the latest version yet, and learns of it only after the revocation has added another one. The
// version that was added must sign, and not the one that the standby did not show.
func TestRevokeBehindALaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	lagging := &laggingVault{ReadWriter: f.vault, staleReads: 2} // those of the plan and of the first step
	if _, err := f.vault.Read(t.Context(), "transit/keys/es", &lagging.old); err != nil {
		t.Fatal(err)
	}
	f.vault.Rotate("es")
	f.cfg.Vault = lagging
	_, out, err := f.revoke(keyadmin.Suspects{All: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigns(t, out, "es", 3)
	f.wantState("es", state{Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3})
}

// silentVault answers a rotation with 204, as Vault did before version 1.14: without the number of the new
// version.
type silentVault struct{ transit.ReadWriter }

func (v silentVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	meta, err := v.ReadWriter.Write(ctx, path, in, nil)
	if err == nil && out != nil {
		err = fmt.Errorf("%w: %w", vaultapi.ErrMalformed, &vaultapi.Error{Status: http.StatusNoContent})
	}
	return meta, err
}

// TestRevokeWithoutTheNumber revokes all versions in a Vault that does not tell the number of the new one.
// Exactly one version must be added.
func TestRevokeWithoutTheNumber(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Vault = silentVault{f.vault}
	if _, _, err := f.revoke(keyadmin.Suspects{All: true}); err != nil {
		t.Fatal(err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2})
}
