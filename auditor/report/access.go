package report

import (
	"cmp"
	"slices"
	"time"

	"signet/audit"
)

// Access sums up all changes to the client configuration, including those that
// [ClientsChanges] does not list.
type Access struct {
	// Clients holds the sorted IDs of the clients that were "added", "edited" and
	// "removed". Partial is set if some were not named.
	Clients map[string][]string `json:"clients,omitempty"`
	Partial bool                `json:"partial,omitempty"`
	// Unnamed is the number of changes for which no replica recorded a client's name.
	Unnamed int `json:"unnamed,omitempty"`
	// Since is when the first configuration was loaded, if that was in the period. Nothing
	// is known about the configuration that it replaced.
	Since time.Time `json:"since,omitzero"`
}

// maxChangedClients limits the IDs that [Access.Clients] holds for each verb.
const maxChangedClients = 10_000

// An accessTally counts each change once, however many replicas load it.
type accessTally struct {
	Access
	latest  *uint32                   // the fingerprint that any replica changed to last
	changes map[[2]uint32]*seenChange // the latest change between each pair of fingerprints
	changed bool                      // a replica's own records show a change in the period
}

// result returns the totals. Matching the replicas' changes to each other is a heuristic, so
// it must not have the last word on whether anything changed.
func (a *accessTally) result() Access {
	if a.changed && len(a.Clients) == 0 {
		a.Unnamed = max(a.Unnamed, 1)
	}
	return a.Access
}

type seenChange struct {
	replicas []string
	named    bool
}

// add adds the first record of a replica's change. from is the replica's previous
// fingerprint, or nil if its records have none. running is set if the replica started before
// its records begin, in which case r can only be a reload.
func (a *accessTally) add(r *audit.Record, from *uint32, running bool) {
	reload := running && r.Kind == "loaded"
	a.changed = a.changed || reload || (from != nil && *from != r.Fingerprint)
	isNew, latest := from == nil, a.latest
	from, a.latest = cmp.Or(from, latest), new(r.Fingerprint) // a new replica is compared with the others
	byVerb, partial := r.ChangedClients()
	a.addClients(byVerb, partial)

	switch {
	case from == nil:
		a.Since = r.Time.UTC()
		if reload && len(byVerb) == 0 {
			a.Unnamed++
		}
		return
	case *from == r.Fingerprint && (isNew || r.Kind != "loaded"):
		return
	}

	if a.changes == nil || len(a.changes) == maxClientsChanges {
		a.changes = map[[2]uint32]*seenChange{}
	}
	key := [2]uint32{*from, r.Fingerprint}
	c := a.changes[key]
	if c == nil || isNew || slices.Contains(c.replicas, r.Replica) {
		// A replica that was down may catch up on several changes at once.
		if len(byVerb) == 0 && *from != r.Fingerprint && *latest == r.Fingerprint {
			return
		}
		c = &seenChange{}
		a.changes[key] = c
		a.Unnamed++
	}

	c.replicas = append(c.replicas, r.Replica)
	if len(byVerb) > 0 && !c.named {
		c.named = true
		a.Unnamed--
	}
}

func (a *accessTally) addClients(byVerb map[string][]string, partial bool) {
	a.Partial = a.Partial || partial
	for _, verb := range []string{"added", "edited", "removed"} {
		for _, id := range byVerb[verb] {
			id = truncate(id)
			i, found := slices.BinarySearch(a.Clients[verb], id)
			if !found && len(a.Clients[verb]) == maxChangedClients {
				a.Partial = true
			} else if !found {
				a.Clients[verb] = slices.Insert(a.Clients[verb], i, id)
			}
		}
	}
}
