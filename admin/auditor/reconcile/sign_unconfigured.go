package reconcile

import (
	"cmp"
	"maps"
	"slices"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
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

	current  map[*replica][]string // from the last JWKS record of each running process
	inPeriod map[*replica][]string
}

// add adds any record of rep. transitKeys are those that the record names.
func (l *lackingKeys) add(rep *replica, r *records.Record, transitKeys []string) {
	if r.Event == audit.EventStart || r.Event == audit.EventJWKS {
		l.current[rep] = slices.DeleteFunc(transitKeys, func(name string) bool { return l.keys[name] != nil })
	}
	for _, name := range l.current[rep] {
		if l.cfg.inPeriod(r.Time) && !slices.Contains(l.inPeriod[rep], name) && len(l.inPeriod[rep]) < maxListed {
			l.inPeriod[rep] = append(l.inPeriod[rep], name)
		}
	}
}

// finish reports the keys, unless another finding names them. A replica that signs with none of
// the configured keys may belong to another deployment.
func (l *lackingKeys) finish(results *findings) {
	names := map[string]bool{}
	for rep, lacking := range l.inPeriod {
		for _, name := range lacking {
			if reported := rep.otherRingIntents > 0 && name == rep.otherRing; !reported && len(rep.origins) > 0 {
				names[name] = true
			}
		}
	}
	if len(names) > 0 {
		results.add(&Finding{
			Kind:  NotEvaluated,
			Facts: logscan.Facts("unconfigured_keys", slices.Sorted(maps.Keys(names))),
			Description: "replicas have keys that are not in signet.yaml, so their use was not checked: " + joinNames(slices.Sorted(maps.Keys(names))) +
				"; copy the replicas' rings, jwts and refresh.mac_key to the auditor's signet.yaml, as they were in this period",
		})
	}
}
