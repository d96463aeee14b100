package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"signet/auditor/logscan"
)

// evaluateChains reports nested hash chains. A chain is nested if its time span lies
// entirely within the span of another chain from the same replica. Legitimate chains can
// overlap during a restart, but they never nest. A nested chain is reported only if its
// records account for requests or tokens. Records written by CLI commands are exempt,
// because commands can run concurrently.
func (rs *replicas) evaluateChains(results *findings) {
	for _, rep := range rs.byName {
		if rep.isCommand() {
			continue
		}
		for _, c := range rep.nestedChains() {
			if explainsNothing := c.explained.From.IsZero(); explainsNothing {
				continue
			}

			verb := "claimed signatures"
			if c.intents == 0 {
				verb = "accounted for requests or tokens"
			}
			results.add(&Finding{
				Kind:        BrokenChain,
				Time:        c.explained.From,
				Last:        c.explained.To,
				Count:       c.intents,
				Record:      c.location.String(),
				Replica:     rep.name,
				Seq:         c.seq,
				Description: "a second chain of records " + verb + " in the name of " + rep.name + " while that replica's own chain was still active; either the second chain is forged or two replicas share a name",
			})
		}
	}
}

// nestedChains returns the chains that begin after another one and end before it.
func (rep *replica) nestedChains() (nested []*chain) {
	// Of two chains that begin together, the shorter comes first, because it is not nested.
	bySpan := func(a, b *chain) int { return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To)) }
	var end time.Time
	for _, c := range slices.SortedFunc(maps.Values(rep.chains), bySpan) {
		if end.After(c.To) {
			nested = append(nested, c)
		}
		end = later(end, c.To)
	}
	return nested
}

// evaluateNames compares [Config.Replicas] with the replicas that wrote records. A mismatch
// does not prove misuse, because a replica may be new or may not have run.
func (rs *replicas) evaluateNames(results *findings, notes *notes) {
	active := rs.activeNames()
	if rs.cfg.Replicas == nil {
		notes.addList("the records come from %s; list all replicas with --replicas or auditor.replicas to check that none is missing", active)
		return
	}

	for _, name := range rs.namesWithoutRecords() {
		results.add(&Finding{
			Kind:        NotEvaluated,
			Replica:     name,
			Facts:       "absent_replica",
			Description: "--replicas lists " + name + ", which has no records in the audit period; provide its records, or remove it from the list if it did not run",
		})
	}

	for _, name := range active {
		if !slices.Contains(rs.cfg.Replicas, name) {
			results.add(&Finding{
				Kind:        NotEvaluated,
				Replica:     name,
				Facts:       "unlisted_replica",
				Description: "found records from " + name + ", which --replicas does not list; if the replica is yours, add it to the list; if not, the records are forged",
			})
		}
	}
}

// activeNames returns the names of the replicas that wrote records in the audit period.
func (rs *replicas) activeNames() (names []string) {
	for _, rep := range rs.sorted() {
		if !rep.isCommand() && rs.cfg.overlapsPeriod(rep.begin(), rep.end()) {
			names = append(names, rep.name)
		}
	}
	return names
}

// namesWithoutRecords returns the replicas in [Config.Replicas] that have no records in the audit
// period.
func (rs *replicas) namesWithoutRecords() []string {
	if rs.cfg.Replicas == nil {
		return nil
	}
	active := rs.activeNames()
	return slices.DeleteFunc(slices.Clone(rs.cfg.Replicas), func(name string) bool { return slices.Contains(active, name) })
}

// evaluateOtherRings handles intent records for key rings that are not in the
// configuration. If the replica that wrote them also signed with Signet's keys, those rings
// were removed from the configuration, or never added to the auditor's copy. Otherwise the
// replica may belong to another deployment. It reports whether it added a finding.
func (rs *replicas) evaluateOtherRings(results *findings, notes *notes) (reported bool) {
	foreignIntents := 0
	for _, rep := range rs.sorted() {
		switch {
		case rep.otherRingIntents == 0:
		case len(rep.origins) == 0:
			foreignIntents += rep.otherRingIntents
		default:
			reported = true
			results.add(&Finding{
				Kind:    NotEvaluated,
				Count:   rep.otherRingIntents,
				Replica: rep.name,
				Facts:   logscan.Facts("other_ring", rep.otherRing),
				Description: "the records refer to key rings that are not in signet.yaml, such as " + rep.otherRing + "; " + addNewKeys +
					"; if you removed it, reconcile this period with the signet.yaml that was in effect at the time",
			})
		}
	}

	notes.addCount("skipped %s for rings that are not in this configuration", foreignIntents, "intent record", "intent records")
	return reported
}
