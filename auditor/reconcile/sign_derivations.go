package reconcile

import (
	"slices"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
)

// A derivationIntent is an intent record that can account for one derivation of the refresh token
// secret whose response was lost.
type derivationIntent struct {
	key string
	at  time.Time // by Vault's clock
}

func (rep *replica) addDeriving(r *records.Record) {
	rep.uptimes[len(rep.uptimes)-1].recordsIntents = true
	rep.deriving = append(rep.deriving, derivationIntent{key: string(r.Ring), at: r.Time})
}

// addJWKS recognizes a process that derived before its first provided record. The release that
// added intent records also added the transit keys, which are recorded daily.
func (rep *replica) addJWKS(r *audit.Record) {
	if len(r.TransitKeys) > 0 {
		rep.uptimes[len(rep.uptimes)-1].recordsIntents = true
	}
}

// settleDeriving uses up the intent record of the derivation that r records.
func (rep *replica) settleDeriving(r *records.Record) {
	for i, intent := range slices.Backward(rep.deriving) {
		if r.Time.Sub(intent.at) > matchWindow {
			return
		}
		if intent.key == string(r.Ring) {
			rep.deriving = slices.Delete(rep.deriving, i, i+1)
			return
		}
	}
}

// explainDerivation reports whether a replica may have sent r, a key derivation that no record names,
// and lost the response. If an intent record accounts for r, it accounts for no other request.
func (rs *replicas) explainDerivation(r *signRequest) bool {
	// Replicas behind one gateway can have the same address, and tokens that look the same.
	senders := slices.DeleteFunc(rs.sorted(), func(rep *replica) bool {
		return !rep.isAt(r.RemoteAddress) || (!rep.tokens[r.Token()] && !rep.omitsDerivations)
	})
	for _, rep := range senders {
		i := slices.IndexFunc(rep.deriving, func(intent derivationIntent) bool {
			delay := r.Time.Sub(intent.at)
			return intent.key == r.Key && delay > -rs.cfg.Margin && delay < matchWindow
		})
		if i >= 0 {
			rep.deriving = slices.Delete(rep.deriving, i, i+1)
			return true
		}
	}
	return slices.ContainsFunc(senders, func(rep *replica) bool { return rep.mayLackIntent(r.Time, rs.cfg.Margin) })
}

// mayLackIntent reports whether the replica may have derived without an intent record at the given
// time, by Vault's clock. Releases before 0.22.0 write none, and a process that dies can lose one,
// because its request does not wait for the record. Anyone at the replica's address can imitate
// either with its Vault token.
func (rep *replica) mayLackIntent(at time.Time, margin time.Duration) bool {
	lacks := true // before the first provided record
	for _, u := range rep.uptimes {
		from, to := rep.clock.vaultTime(u.From), rep.clock.vaultTime(u.To)
		nearEnd := at.Sub(to).Abs() < logscan.MaxSilence
		if nearEnd && (!u.stopped || !u.recordsIntents) {
			return true
		}
		if from.Before(at.Add(margin)) {
			lacks = !u.recordsIntents || (!u.started && at.Sub(from) < margin)
		}
	}
	return lacks
}
