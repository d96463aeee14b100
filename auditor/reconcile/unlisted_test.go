package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
)

// deleteKey adds the two requests that end the manual's change of algorithm.
func (w *world) deleteKey(name string) {
	w.configureKey(name, map[string]any{"deletion_allowed": true})
	w.request("delete", "transit/keys/"+name).sender = admin
}

func (w *world) configureKey(name string, settings map[string]any) {
	e := w.requestWith("update", "transit/keys/"+name+"/config", settings)
	e.sender = admin
	e.setResponseState(keyState{minDecryption: 1, minEncryption: 1, deletionAllowed: true})
}

// runFor lets r1 sign a canary with the configured ring every minute.
func (w *world) runFor(d time.Duration) {
	for range d / time.Minute {
		w.advance(time.Minute)
		w.issueCanary("r1", ring)
	}
}

func TestAfterChangeOfAlgorithm(t *testing.T) {
	t.Parallel()
	deleted := kinds{reconcile.KeyConfig, reconcile.KeyDeleted}
	for name, c := range map[string]struct {
		play func(w *world)
		want kinds
		note string
	}{
		"nothing": {play: noEvent, note: "also reconciled the key ring signet-old"},
		"the old key is deleted": {note: "deleted the former key ring signet-old", play: func(w *world) {
			w.deleteKey(old.Name)
		}},
		"the old key signs the probe": {play: func(w *world) {
			e := w.signWith(old)
			e.sender, e.items[0].input = admin, vaultcheck.ProbeInput(old.Algorithm)
		}},
		"a token is forged before the deletion": {want: kinds{reconcile.UndeclaredSignature}, play: func(w *world) {
			w.signWith(old).sender = admin
			w.deleteKey(old.Name)
		}},
		"the old key is exported before the deletion": {want: kinds{reconcile.KeyConfig, reconcile.Export}, play: func(w *world) {
			w.configureKey(old.Name, map[string]any{"exportable": true})
			w.request("read", "transit/export/signing-key/"+old.Name).sender = admin
			w.deleteKey(old.Name)
		}},
		"another setting hides beside deletion_allowed": {want: kinds{reconcile.KeyConfig}, play: func(w *world) {
			w.configureKey(old.Name, map[string]any{"deletion_allowed": true, "exportable": true})
		}},
		"a replica still needs the deleted key": {want: append(kinds{reconcile.NotEvaluated}, deleted...), play: func(w *world) {
			w.deleteKey(old.Name)
			w.request("read", "transit/keys/"+old.Name).err = "permission denied"
		}},
		"a listed key is deleted": {want: deleted, play: func(w *world) { w.deleteKey(hmacRing) }},
	} {
		t.Run(name, func(t *testing.T) {
			got := policyWorld(hashedLog, func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)
				c.play(w)
			}).compareNow(t)

			got.wantKinds(t, name, c.want...)
			got.wantNote(t, name, c.note)
		})
	}
}

// The nightly job also reads the days before and after the one that it evaluates.
func TestOldKeyIsDeletedOnALaterDay(t *testing.T) {
	t.Parallel()
	w := newWorld(hashedLog)
	w.now = w.now.Truncate(wholeDay).Add(wholeDay - 3*time.Minute)
	midnight := w.now.Add(3 * time.Minute)
	w.start("r1")
	w.issueWith(old)
	w.runFor(5 * time.Minute)
	w.initVault(es, hs)
	w.deleteKey(old.Name)
	w.runFor(2 * time.Minute)

	before, after := w.config(), w.config()
	before.Now, before.Until = w.now, midnight
	after.Now, after.Since = w.now, midnight
	for name, cfg := range map[string]reconcile.Config{"the last signature's day": before, "the deletion's day": after} {
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, name)
		expect.Equal(t, name+": findings on other days", len(got.summary.OutOfPeriod), 0)
	}
}

func TestChangeOfAlgorithmInShortPeriod(t *testing.T) {
	t.Parallel()
	var since, until time.Time
	cfg := worldWith(hashedLog, func(w *world) {
		since = w.now
		w.issueWith(old)
		w.initVault(es, hs, old)
		w.initVault(es, hs)
		until = w.now
	}).config()
	cfg.Since, cfg.Until = since, until

	compare(t, cfg, t.TempDir()).wantKinds(t, "a period shorter than the margin")
}

// No log here has the policy write that added the ring.
func TestUnlistedRingIsReportedWhileInUse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		play func(w *world)
		age  time.Duration // of the logs
		want kinds
	}{
		"it signs":               {play: noEvent, want: notEvaluated},
		"the job runs late":      {play: noEvent, age: 47 * time.Hour, want: notEvaluated},
		"an earlier period":      {play: noEvent, age: 49 * time.Hour},
		"its policies were lost": {play: func(w *world) { w.initVault(es, hs) }},
		"it signs without them": {want: notEvaluated, play: func(w *world) {
			w.initVault(es, hs)
			w.issueWith(old)
		}},
		"a forgery in an earlier period": {age: 49 * time.Hour, want: kinds{reconcile.UndeclaredSignature}, play: func(w *world) {
			w.signWith(old).sender = admin
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(hashedLog, func(w *world) {
				w.issueWith(old)
				c.play(w)
			})
			cfg := w.config()
			cfg.Now = w.now.Add(c.age)

			got := compare(t, cfg, t.TempDir())

			got.wantKinds(t, name, c.want...)
			for _, f := range got.findings {
				if f.Kind == reconcile.NotEvaluated && !strings.Contains(f.Description, "still use the key ring "+old.Name) {
					t.Errorf("got %q, want it to name the ring", f.Description)
				}
			}
		})
	}
}

// The steps follow each other so closely that the watch reads the first again with the last file.
func TestWatchDuringChangeOfAlgorithm(t *testing.T) {
	t.Parallel()
	both := []vaultkeys.RingConfig{es, hs, old}
	for name, c := range map[string]struct {
		play func(w *world)
		want kinds
	}{
		"the procedure": {play: noEvent},
		"a forgery":     {want: kinds{reconcile.UndeclaredSignature}, play: func(w *world) { w.signWith(old).sender = admin }},
	} {
		t.Run(name, func(t *testing.T) {
			w, h := newWorld(hashedLog), newAuditHost(t)
			h.round(w.now)
			pass := func(d time.Duration) {
				for range d / time.Minute {
					w.runFor(time.Minute)
					h.pending = append(h.pending, w.takeLines("node")...)
					h.round(w.now)
				}
			}

			w.start("r1")
			h.config.Keys, h.config.Spec = reconcile.KeysOf(both, macKey, nil), vaultspec.Spec{Rings: both}
			w.initVault(both...)
			w.issueWith(old)
			pass(time.Minute)
			w.issueWith(old)
			h.config.Keys, h.config.Spec = reconcile.KeysOf(rings, macKey, nil), vaultspec.Spec{Rings: rings}
			pass(time.Minute)
			w.initVault(es, hs)
			c.play(w)
			w.deleteKey(old.Name)
			pass(promised)

			var got kinds
			for _, a := range h.state.Alarms {
				got = append(got, a.Kind)
			}
			expect.Equal(t, "alarms", got, c.want)
		})
	}
}
