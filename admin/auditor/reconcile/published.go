package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/audit"
)

// publishedKeys finds out which keys verifiers trusted in the judged time. Replicas write a record when they begin to
// publish a set of keys. The set is in force until the next such record, or until the replica's last record of any kind.
type publishedKeys struct {
	*shared

	current map[string]audit.Record // by replica
	kids    map[string]bool
	former  map[string]bool // the keys that are not from Vault, each with its replica
}

func (p *publishedKeys) add(r *audit.Record) {
	p.end(r.Replica, r.Time)
	p.current[r.Replica] = *r
}

func (p *publishedKeys) end(replica string, at time.Time) {
	r := p.current[replica]
	if !p.cfg.isPartlyJudged(r.Time, at) {
		return
	}
	for _, kid := range r.KIDs {
		p.kids[kid] = true
	}
	for _, thumbprint := range r.Former {
		p.former[fmt.Sprintf("%s (published by %s)", thumbprint, replica)] = true
	}
}

// finish is called after the last record.
func (p *publishedKeys) finish() {
	for replica := range p.current {
		p.end(replica, p.replicas.byName[replica].last)
	}
	p.notes.addList("verifiers trusted the keys %s", slices.Sorted(maps.Keys(p.kids)))
	p.notes.addList("verifiers also trusted keys of keys.former, by which somebody may sign without Vault, with the thumbprints (RFC 7638) %s", slices.Sorted(maps.Keys(p.former)))
}
