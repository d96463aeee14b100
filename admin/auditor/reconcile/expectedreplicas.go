package reconcile

import (
	"slices"
)

// evaluateChains reports each hash chain whose time span lies entirely within that of another
// chain of the same replica, if its records explain any requests or tokens. Chains may overlap
// during a restart, but never nest. Commands are exempt, because they can run concurrently.
func (rs *replicas) evaluateChains() {
	for _, rep := range rs.byName {
		if rep.isCommand() {
			continue
		}
		for _, c := range rep.chains {
			within := func(other *chain) bool { return other.From.Before(c.From) && other.To.After(c.To) }
			explainsNothing := c.explains.From.IsZero()
			if explainsNothing || !slices.ContainsFunc(rep.chains, within) {
				continue
			}
			verb := "claims signatures"
			if c.intents == 0 {
				verb = "explains requests or tokens"
			}
			rs.findings.add(&Finding{
				Kind: BrokenChain, Time: c.explains.From, Last: c.explains.To, Count: c.intents, Record: c.location.String(), Replica: rep.name, Seq: c.seq,
				Description: "a second chain of records " + verb + " in the name of " + rep.name + ", whose own chain continued; it is forged, or two replicas share a name",
			})
		}
	}
}

// evaluateNames compares the replicas that wrote records with [Config.Replicas]. A mismatch does
// not indicate misuse, because a replica may be new or may not have run.
func (rs *replicas) evaluateNames() {
	seen := rs.seen()
	if rs.cfg.Replicas == nil {
		rs.notes.addList("the records come from %s; list all replicas with --replicas to check that none is missing", seen)
		return
	}
	for _, name := range rs.notProvided() {
		rs.findings.add(&Finding{
			Kind: NotEvaluated, Replica: name,
			Description: "--replicas lists " + name + ", which has no records in the audit period; include its records, or remove it if it did not run",
		})
	}
	for _, name := range seen {
		if !slices.Contains(rs.cfg.Replicas, name) {
			rs.findings.add(&Finding{
				Kind: NotEvaluated, Replica: name,
				Description: "found records of " + name + ", which --replicas does not list; add it if it is yours, otherwise the records are forged",
			})
		}
	}
}

// seen returns the replicas that wrote records in the audit period.
func (rs *replicas) seen() (names []string) {
	for _, rep := range rs.sorted() {
		if !rep.isCommand() && rs.cfg.overlapsPeriod(rep.begin(), rep.end()) {
			names = append(names, rep.name)
		}
	}
	return names
}

// notProvided returns the names in [Config.Replicas] without records in the audit period.
func (rs *replicas) notProvided() []string {
	seen := rs.seen()
	return slices.DeleteFunc(slices.Clone(rs.cfg.Replicas), func(name string) bool { return slices.Contains(seen, name) })
}

// evaluateOtherRings handles intent records for rings not in the configuration. If the replica
// also uses Signet's keys, the ring was removed from the configuration. Otherwise the replica may
// belong to another deployment.
func (rs *replicas) evaluateOtherRings() {
	foreignIntents := 0
	for _, rep := range rs.sorted() {
		switch {
		case rep.otherRings == 0:
		case len(rep.origins) == 0:
			foreignIntents += rep.otherRings
		default:
			rs.findings.add(&Finding{
				Kind: NotEvaluated, Count: rep.otherRings, Replica: rep.name,
				Description: "signatures use rings that are not in signet.yaml, such as " + rep.otherRing + "; reconcile this period with the signet.yaml in effect then",
			})
		}
	}
	rs.notes.addCount("skipped %s for rings that are not in this configuration", foreignIntents, "intent record", "intent records")
}
