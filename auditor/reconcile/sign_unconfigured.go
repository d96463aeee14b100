package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"signet/audit"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// unconfiguredKeys reports signatures that Signet's role made with keys that are not in the
// configuration. APIs may still trust such a key, but its use is not reconciled.
type unconfiguredKeys struct {
	cfg      *Config
	keys     map[string]*Key
	findings *findings

	signatures *Finding // aggregates the requests in the audit period; nil if there are none
}

// add adds a transit request that Vault did not reject.
func (u *unconfiguredKeys) add(e *vaultlog.Entry) {
	configured := e.Mount == "" && u.keys[e.Key] != nil
	n := countSignatures(e)
	if configured || n == 0 || e.Duplicate || !u.isFromSignet(e) {
		return
	}
	f := newFinding(NotEvaluated, e, "Signet's role signed with keys that are not in signet.yaml, such as "+e.Mount+e.Key+"; "+addNewKeys+
		"; if you removed it, reconcile this period with a signet.yaml that lists it, and run `signet vault init --narrow-policies`")
	f.Key = e.Mount + e.Key
	if !u.cfg.inPeriod(e.Time) || u.cfg.mayAccept(e.ID) {
		u.findings.add(f)
		return
	}
	u.signatures = cmp.Or(u.signatures, f)
	u.signatures.addRequest(requestOf(e), n)
}

func (u *unconfiguredKeys) isFromSignet(e *vaultlog.Entry) bool {
	if u.cfg.OwnRoles == nil { // isOwn would include every other team
		return e.HasSignetPolicy
	}
	return u.cfg.isOwn(&e.Principal)
}

func (u *unconfiguredKeys) finish() {
	if u.signatures != nil {
		u.findings.add(u.signatures)
	}
}

// lackingKeys reports the keys that a replica has and the configuration lacks. Anyone could sign
// with such a key unnoticed, even in a period in which the replica never uses it.
type lackingKeys struct {
	cfg  *Config
	keys map[string]*Key

	current map[*replica][]string // from the last JWKS record of each running process
	// inPeriod holds, by replica and name, the first time on each day at which the replica had a key.
	inPeriod map[*replica]map[string][]time.Time
}

// keysPrefix and a name form the ID of a key that the configuration lacks. Accept files hold it.
const keysPrefix = "keys:"

// add adds any record of rep. transitKeys are those that the record names.
func (l *lackingKeys) add(rep *replica, r *records.Record, transitKeys []string) {
	if r.Event == audit.EventStart || r.Event == audit.EventJWKS {
		l.current[rep] = slices.DeleteFunc(transitKeys, func(name string) bool { return l.keys[name] != nil })
	}
	if !l.cfg.inPeriod(r.Time) {
		return
	}

	for _, name := range l.current[rep] {
		if l.inPeriod[rep] == nil {
			l.inPeriod[rep] = map[string][]time.Time{}
		}
		if days := l.inPeriod[rep]; days[name] != nil || len(days) < maxListed {
			days[name] = addDay(days[name], r.Time)
		}
	}
}

// addDay adds at to times, which holds the earliest time of each day, in order.
func addDay(times []time.Time, at time.Time) []time.Time {
	i, found := slices.BinarySearchFunc(times, at, func(a, b time.Time) int { return a.Truncate(oneDay).Compare(b.Truncate(oneDay)) })
	if !found {
		return slices.Insert(times, i, at)
	}
	times[i] = earlier(times[i], at)
	return times
}

// finish reports each key once a day, unless another finding names it. A replica that signs with
// none of the configured keys may belong to another deployment.
func (l *lackingKeys) finish(results *findings) {
	days := map[string][]time.Time{}
	for rep, lacking := range l.inPeriod {
		for name, times := range lacking {
			if reported := rep.otherRingIntents > 0 && name == rep.otherRing; reported || len(rep.origins) == 0 {
				continue
			}
			for _, at := range times {
				days[name] = addDay(days[name], at)
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(days)) {
		for _, at := range days[name] {
			results.keep(&Finding{
				Kind:      NotEvaluated,
				Time:      at,
				RequestID: keysPrefix + name,
				Description: "replicas have a key that is not in signet.yaml, so its use was not checked: " + name +
					"; copy the replicas' rings, jwts and refresh.mac_key to the auditor's signet.yaml, as they were in this period",
			})
		}
	}
}
