package keeper_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/vaulttest"
)

// A pauseFixture runs a keeper in a synctest bubble and simulates process pauses. Its ring,
// "es", has two versions and a min_encryption_version of 2.
type pauseFixture struct {
	*fixture
	pausedFor atomic.Int64 // total time spent paused
}

func (p *pauseFixture) now() time.Time { return time.Now().Add(time.Duration(p.pausedFor.Load())) }

// pause advances all clocks without letting any goroutine run.
func (p *pauseFixture) pause(d time.Duration) { p.pausedFor.Add(int64(d)) }

func newPauseFixture(t *testing.T, minDecryption int) *pauseFixture {
	t.Helper()
	p := &pauseFixture{fixture: newFixture(t, nonRotatingRing("es", signer.ES256))}
	p.vault = vaulttest.New(p.now)
	p.vault.CreateKey("es", "ecdsa-p256")
	p.vault.Rotate("es")
	p.setMinimums("es", minimums{MinDec: minDecryption, MinEnc: 2})
	return p
}

func (p *pauseFixture) run(l keeper.Lease) {
	p.adjustConfig = func(c *keeper.Config) { c.Now, c.Lease, c.TrimAfter = p.now, l, time.Minute }
	k := p.newKeeper(p.vault)
	go func() { _ = k.Run(p.t.Context()) }()
}

// After a long pause, the keeper restarts the retirement or trim delay, because one of the
// key's minimum versions may have been lowered and raised again in the meantime.
func TestWaitRestartsAfterLongPause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after state }{
		"retire": {before: state{Latest: 2, MinDec: 1, MinEnc: 2}, after: state{Latest: 2, MinDec: 2, MinEnc: 2}},
		"trim":   {before: state{Latest: 2, MinDec: 2, MinEnc: 2}, after: state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				p := newPauseFixture(t, c.before.MinDec)
				p.run(&fakeLease{held: true})
				time.Sleep(time.Minute)
				p.pause(2 * retirementDelay)
				time.Sleep(retirementDelay)
				p.wantState("es", c.before)
				time.Sleep(3 * interval)
				p.wantState("es", c.after)
			})
		})
	}
}

// Repeated short pauses, such as VM snapshots, must not postpone a retirement indefinitely.
func TestShortPausesDoNotDelayRetirement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPauseFixture(t, 1)
		p.run(&fakeLease{held: true})
		for start := p.now(); p.now().Sub(start) < retirementDelay+3*interval; {
			p.pause(5 * time.Second)
			time.Sleep(time.Minute)
		}
		p.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	})
}

// pausingLease calls pause whenever the keeper renews the lease.
type pausingLease struct{ pause func() }

func (l pausingLease) Hold(context.Context) (bool, error) {
	l.pause()
	return true, nil
}

// The keeper is paused between its last read and the write that would retire version 1.
// During the pause, an operator lets version 1 sign again, so the keeper must not go ahead
// with the write.
func TestPauseDiscardsPendingWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPauseFixture(t, 1)
		readsAtLastRenewal, paused := 0, false
		p.run(pausingLease{pause: func() {
			reads := p.vault.Calls("read", "transit/keys/es")
			aboutToWrite := reads == readsAtLastRenewal+2
			readsAtLastRenewal = reads
			if aboutToWrite && !paused {
				paused = true
				p.pause(20 * time.Second)
				p.setMinimums("es", minimums{MinDec: 1})
			}
		}})
		time.Sleep(retirementDelay + 3*interval)
		synctest.Wait()
		if !paused {
			t.Fatal("the keeper was never about to write")
		}
		if s := p.state("es"); s.MinDec != 1 {
			t.Errorf("version 1 was retired although it may have just signed: %+v", s)
		}
	})
}
