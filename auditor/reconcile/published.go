package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/audit"
)

// publishedKeys determines which keys the JWKS listed during the audit period.
// Each JWKS record lists the keys that a replica published. The list remains in effect
// until the replica's next JWKS record or, if there is none, until its last record of any
// kind.
type publishedKeys struct {
	cfg      *Config
	replicas *replicas

	current map[string]audit.Record // latest JWKS record of each replica
	kids    map[string]bool
	former  map[string]bool // keys from keys.former, each labeled with the replica that published it
}

func (p *publishedKeys) add(r *audit.Record) {
	p.end(r.Replica, r.Time)
	p.current[r.Replica] = *r
}

func (p *publishedKeys) end(replica string, at time.Time) {
	r := p.current[replica]
	if !p.cfg.overlapsPeriod(r.Time, at) {
		return
	}
	for _, kid := range r.KIDs {
		p.kids[kid] = true
	}
	for _, thumbprint := range r.Former {
		p.former[fmt.Sprintf("%s (published by %s)", thumbprint, replica)] = true
	}
}

// finish adds notes that list the published keys. It must be called after the last record
// has been read.
func (p *publishedKeys) finish(notes *notes) {
	for replica := range p.current {
		p.end(replica, p.replicas.byName[replica].last)
	}
	notes.addListAs(RoutineNote, "the JWKS listed the keys %s", slices.Sorted(maps.Keys(p.kids)))
	notes.addList("the JWKS also listed keys from keys.former, whose holders can sign without Vault; thumbprints (RFC 7638): %s", slices.Sorted(maps.Keys(p.former)))
}
