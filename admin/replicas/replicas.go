// Package replicas compares the clients and keys that the running replicas report with this host's
// files, for the commands that confirm a change.
package replicas

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"signet/clients"
	"signet/internal/wait"
	"signet/redis/redisstate"
)

// Files holds this host's clients files. The zero value stands for a host that has none.
type Files struct {
	digests map[string]clients.Digest
	invalid bool // a file is unreadable or has an error
}

// NewFiles takes the configured path, and the results of [clients.Open] for it. Files that cannot
// be opened hold no clients, so every replica with a client differs from them.
func NewFiles(path string, registry *clients.Registry, openErr error) Files {
	if openErr == nil {
		digester := clients.Digester{Registry: registry}
		return Files{digests: digester.Digests(), invalid: len(registry.Errors()) > 0}
	}

	_, listErr := os.ReadDir(path) // to Open, an unreadable directory is an empty one
	if errors.Is(openErr, fs.ErrNotExist) && !errors.Is(listErr, fs.ErrPermission) {
		return Files{}
	}
	return Files{digests: map[string]clients.Digest{}, invalid: true}
}

// contradict reports whether the files show that r has another version of a client, which either
// side may lack.
func (f Files) contradict(r *Replica, id string) bool {
	own, theirs := f.digests[id], r.Clients[id]
	if own.Files == clients.DigestInvalid { // the key or CA file may exist only on the replicas' hosts
		return own.Settings != theirs.Settings
	}
	return f.digests != nil && own != theirs
}

// A Replica is a replica's report and the result of comparing it.
type Replica struct {
	redisstate.Report

	// Differing holds the sorted IDs of the clients that differ from this host's files, or, where
	// those cannot tell, from another replica's clients.
	Differing []string
}

// Differs reports whether the replica's clients differ or are unknown.
func (r *Replica) Differs() bool { return r.Clients == nil || len(r.Differing) > 0 }

// A Comparison is the result of comparing the reports at one moment.
type Comparison struct {
	Replicas []*Replica

	files    Files
	complete bool // see [redisstate.Replicas.Read]
}

// Differing returns the replicas that differ.
func (c *Comparison) Differing() []*Replica {
	return slices.DeleteFunc(slices.Clone(c.Replicas), func(r *Replica) bool { return !r.Differs() })
}

// Agreed reports whether there are reports, none seems to be missing, and none differs.
func (c *Comparison) Agreed() bool {
	return c.complete && len(c.Replicas) > 0 && len(c.Differing()) == 0
}

// A Source provides the reports, as [redisstate.Replicas] does.
type Source interface {
	Read(ctx context.Context) (reports []redisstate.Report, complete bool, err error)
}

// Compare reads the reports once, and compares them.
func Compare(ctx context.Context, source Source, files Files) (*Comparison, error) {
	reports, complete, err := source.Read(ctx)
	if err != nil {
		return nil, err
	}

	c := &Comparison{files: files, complete: complete}
	ids := map[string]clients.Digest{}
	maps.Copy(ids, files.digests)
	for _, report := range reports {
		c.Replicas = append(c.Replicas, &Replica{Report: report})
		maps.Copy(ids, report.Clients)
	}

	known := slices.DeleteFunc(slices.Clone(c.Replicas), func(r *Replica) bool { return r.Clients == nil })
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		for _, r := range files.differing(known, id) {
			r.Differing = append(r.Differing, id)
		}
	}
	return c, nil
}

// differing returns the replicas that differ in one client. If they differ only from one another,
// it returns all of them, because nothing says which is right.
func (f Files) differing(replicas []*Replica, id string) (differing []*Replica) {
	for _, r := range replicas {
		if f.contradict(r, id) {
			differing = append(differing, r)
		}
	}
	if len(differing) > 0 {
		return differing
	}

	if slices.ContainsFunc(replicas, func(r *Replica) bool { return r.Clients[id] != replicas[0].Clients[id] }) {
		return replicas
	}
	return nil
}

const (
	// Patience is long enough for a replica to load a file that it already has, and for the
	// reports to be complete again after Redis has lost them.
	Patience     = 2 * redisstate.ReportRound
	pollInterval = 200 * time.Millisecond
)

// Await compares until the replicas agree or patience runs out, and returns the last comparison.
func Await(ctx context.Context, source Source, files Files, patience time.Duration) (*Comparison, error) {
	return poll(ctx, source, files, func(c *Comparison, waited time.Duration) bool { return c.Agreed() || waited >= patience })
}

// poll compares until done returns true, and returns the last comparison.
func poll(ctx context.Context, source Source, files Files, done func(c *Comparison, waited time.Duration) bool) (*Comparison, error) {
	start := time.Now()
	for {
		waited := time.Since(start) // before the read, so that a stall cannot make old reports the last
		c, err := Compare(ctx, source, files)
		if err != nil || done(c, waited) {
			return c, err
		}
		if !wait.Sleep(ctx, pollInterval) {
			return nil, ctx.Err()
		}
	}
}
