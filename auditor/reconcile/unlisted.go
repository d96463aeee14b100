package reconcile

import (
	"maps"
	"slices"
	"time"

	"signet/auditor/keychange"
	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
	"signet/signer"
)

// unlistedRings returns the rings that this pass skipped, although Vault's log shows Signet signing
// with them and the records call them rings. Reconciling them too lets today's signet.yaml audit
// the time before a change of algorithm.
//
// The records alone add no ring, because evidence must not decide how it is checked. And only
// signet.yaml decides which keys a policy may name.
func (r *run) unlistedRings() (rings []Key) {
	for _, name := range slices.Sorted(maps.Keys(r.keyUses.byName)) {
		if r.keys[name] != nil || !r.replicas.removedKeys[name] {
			continue
		}

		use := r.keyUses.byName[name]
		var inputs []string
		for _, algorithm := range signer.Algorithms() { // a hashed log does not show which one
			if algorithm.Symmetric() == use.hmac {
				inputs = append(inputs, ringKey(name, algorithm).FixedInputs...)
			}
		}
		slices.Sort(inputs)
		rings = append(rings, Key{Name: name, HMAC: use.hmac, FixedInputs: slices.Compact(inputs), unlisted: true, lastRequest: use.lastRequest})
	}
	return rings
}

// stillInUse is how long an unlisted ring counts as in use after Signet's last request for it,
// unless the log shows that Signet has lost access. The logs of an earlier period end before the
// ring's removal, so only their age tells that ring from one that signet.yaml should list. The
// nightly job's newest day always began less than two days ago.
const stillInUse = 48 * time.Hour

// evaluateUnlistedRings reports the unlisted rings that may still be in use. Such a ring is reconciled
// only where the logs happen to show its use, so it belongs in signet.yaml.
func (r *run) evaluateUnlistedRings() {
	for _, key := range r.cfg.Keys {
		use := r.keyUses.byName[key.Name]
		if !key.unlisted || use == nil || !r.cfg.overlapsPeriod(use.From, use.lastRequest) {
			continue
		}

		if use.droppedAt.After(use.lastRequest) || r.cfg.Now.Sub(use.lastRequest) > stillInUse {
			r.notes.add("also reconciled the key ring " + key.Name + ", which is not in signet.yaml, apart from its age and origin; its last signature in the log is from " + humanize.Time(use.To))
			continue
		}
		r.findings.keep(&Finding{
			Kind:  NotEvaluated,
			Facts: logscan.Facts("unlisted_ring", key.Name),
			Description: "Signet may still use the key ring " + key.Name + ", which is not in signet.yaml; " + addNewKeys +
				"; if you removed it, run `signet vault init --narrow-policies`, and provide Vault's log up to that time",
		})
	}
}

// deletesFormerRing reports whether e deletes an unlisted ring that Signet no longer asks for, or
// does nothing but allow that. Those requests end a change of algorithm.
func deletesFormerRing(keys map[string]*Key, e *vaultlog.Entry) bool {
	key := keys[e.Key]
	if key == nil || !key.unlisted || e.Mount != "" || !e.Time.After(key.lastRequest) {
		return false
	}
	r, ok := keychange.FromEntry(e)
	return ok && (r.Action == keychange.Delete || slices.Equal(r.Set, []string{"deletion_allowed"}))
}

// describeDeletion returns a verb phrase for a request that [deletesFormerRing] accepts.
func describeDeletion(r *keychange.Request) string {
	if r.Action == keychange.Delete {
		return "deleted the former key ring " + r.Key
	}
	return "set deletion_allowed of the former key ring " + r.Key
}
