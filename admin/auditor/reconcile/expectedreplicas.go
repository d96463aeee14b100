package reconcile

import (
	"slices"
)

// judgeChains adds a finding for each chain of records that explains something, and begins and ends while another chain
// of the same replica goes on. A new process may begin a chain before the old one ends its own, but no replica writes two
// chains throughout. Commands do, because several may run at once.
func (rs *replicas) judgeChains() {
	for _, by := range rs.byName {
		if by.isCommand() {
			continue
		}
		for _, c := range by.chains {
			isWithin := func(other *chain) bool { return other.From.Before(c.From) && other.To.After(c.To) }
			explainsNothing := c.explains.From.IsZero()
			if explainsNothing || !slices.ContainsFunc(by.chains, isWithin) {
				continue
			}
			says := "declares signatures"
			if c.declarations == 0 {
				says = "explains requests or tokens"
			}
			rs.findings.add(&Finding{
				Kind: BrokenChain, Time: c.explains.From, Last: c.explains.To, Count: c.declarations, Record: c.place.String(), Replica: by.name, Seq: c.seq,
				Description: "a second chain of records " + says + " in the name of " + by.name + ", which went on with its own chain: it is forged, or two replicas have one name",
			})
		}
	}
}

// judgeNames compares the replicas that wrote records with those of [Config.Replicas]. Neither a missing nor a further
// replica accuses anybody: it may not have run, or be new.
func (rs *replicas) judgeNames() {
	seen := rs.seen()
	if rs.cfg.Replicas == nil {
		rs.notes.addList("the records are those of %s: whether others ran is not known, unless --replicas names all", seen)
		return
	}
	for _, name := range rs.notGiven() {
		rs.findings.add(&Finding{
			Kind: NotEvaluated, Replica: name,
			Description: "--replicas names " + name + ", and no given record is of it in this time: give its records or, if it did not run, leave it out",
		})
	}
	for _, name := range seen {
		if !slices.Contains(rs.cfg.Replicas, name) {
			rs.findings.add(&Finding{
				Kind: NotEvaluated, Replica: name,
				Description: "there are records of " + name + ", which --replicas does not name: name it if it is yours; if not, somebody made them up",
			})
		}
	}
}

// seen returns the names of the replicas that wrote records in the judged time.
func (rs *replicas) seen() (names []string) {
	for _, by := range rs.sorted() {
		if !by.isCommand() && rs.cfg.isPartlyJudged(by.begin(), by.end()) {
			names = append(names, by.name)
		}
	}
	return names
}

// notGiven returns the names in [Config.Replicas] of which no record of the judged time was given.
func (rs *replicas) notGiven() []string {
	seen := rs.seen()
	return slices.DeleteFunc(slices.Clone(rs.cfg.Replicas), func(name string) bool { return slices.Contains(seen, name) })
}

// judgeOtherRings judges the declarations of rings that the configuration does not have. If the same replica also signs
// with Signet's keys, the ring has left the configuration. Other replicas may be those of another deployment.
func (rs *replicas) judgeOtherRings() {
	ofOthers := 0
	for _, by := range rs.sorted() {
		switch {
		case by.otherRings == 0:
		case len(by.places) == 0:
			ofOthers += by.otherRings
		default:
			rs.findings.add(&Finding{
				Kind: NotEvaluated, Count: by.otherRings, Replica: by.name,
				Description: "so many signatures are of rings that signet.yaml does not have, such as " + by.otherRing + ": compare this time once more with the signet.yaml of that day",
			})
		}
	}
	rs.notes.addCount("%d declarations are of rings that this configuration does not have: they were not looked at", ofOthers)
}
