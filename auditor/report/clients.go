package report

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/audit"
)

// ClientsChanges lists the most recent changes to the client configuration.
type ClientsChanges = Latest[ClientsChange]

// A ClientsChange is a change to the client configuration that one or more replicas loaded.
type ClientsChange struct {
	Time     time.Time `json:"time"` // when the first replica loaded it
	Last     time.Time `json:"last"` // when the last replica loaded it
	Replicas []string  `json:"replicas"`
	// From and To are fingerprints of the whole configuration; see [audit.Record]. They are
	// equal if a file changed without effect. From is nil for the first configuration in a
	// replica's records.
	From *uint32 `json:"from"`
	To   uint32  `json:"to"`
	// Loaded and Rejected hold the SHA-256 hashes of the new versions of files, in hex. The
	// records do not name the files.
	Loaded   []string `json:"loaded,omitempty"`
	Rejected []string `json:"rejected,omitempty"` // wholly or partly
	Clients  int      `json:"clients"`            // number of clients after the change
	// Repeated holds the hashes of versions that the replica had read before. A restart may
	// have gone back to one of them.
	Repeated []string `json:"repeated,omitempty"`
	// Changed names the changed clients, if a running replica recorded them.
	Changed string `json:"changed,omitempty"`

	joined time.Time // see [replicaClients.joined]
}

func (c ClientsChange) at() time.Time { return c.Time }

const (
	// maxClientsChanges limits the changes that are listed, counted once for each replica.
	maxClientsChanges = 5000
	// maxClientsFiles limits the file versions that are remembered for a replica, and those
	// that are combined into one change.
	maxClientsFiles = 1000
	// A replica records each of its files separately. Records that are at most loadWindow
	// apart and have the same fingerprint belong to one change.
	loadWindow = time.Second
	// startupWindow is the time within which a starting replica loads its files.
	startupWindow = time.Minute
)

// A clientsHistory derives the changes to the client configuration from the records.
type clientsHistory struct {
	replicas  map[string]*replicaClients
	byReplica ClientsChanges // each change names one replica
	access    accessTally
}

type fileVersion struct {
	digest   string
	rejected bool
}

// replicaClients holds what the records have shown about one replica so far.
type replicaClients struct {
	fingerprint *uint32
	joined      time.Time // when the replica first started or loaded a file
	started     time.Time
	// The file versions that the current process and its predecessor have loaded.
	files, beforeStart map[fileVersion]bool
	pending            *ClientsChange // the latest change, to which more files may belong
}

// observe adds a record. A record from before the reporting period establishes what the
// configuration changed from.
func (h *clientsHistory) observe(r *audit.Record, inPeriod bool) {
	if r.Event != audit.EventStart && r.Event != audit.EventClients {
		return
	}

	rep := h.replicas[r.Replica]
	if rep == nil {
		rep = &replicaClients{joined: r.Time, files: map[fileVersion]bool{}}
		h.replicas[r.Replica] = rep
	}

	if r.Event == audit.EventStart {
		rep.started = r.Time
		if len(rep.files) > 0 { // otherwise the previous process exited before it loaded anything
			rep.beforeStart, rep.files = rep.files, map[fileVersion]bool{}
		}
		return
	}

	file, from := fileVersion{r.Digest, r.Kind != "loaded"}, rep.fingerprint
	isNew := rep.load(file, r.Time)
	rep.fingerprint = new(r.Fingerprint)
	// The fingerprint has only 32 bits, so a new file is listed even if it stays the same.
	if !isNew && from != nil && *from == r.Fingerprint {
		return
	}
	if !inPeriod {
		h.access.latest = rep.fingerprint
		return
	}

	c := rep.pending
	if c == nil || c.To != r.Fingerprint || r.Time.Sub(c.Time) > loadWindow || len(c.Loaded)+len(c.Rejected)+len(c.Repeated) == maxClientsFiles {
		h.flush(rep)
		c = &ClientsChange{Time: r.Time.UTC(), Last: r.Time.UTC(), Replicas: []string{truncate(r.Replica)}, From: from, To: r.Fingerprint, Clients: r.Count, joined: rep.joined}
		rep.pending = c
		h.access.add(r, from, rep.started.IsZero())
	}

	c.Changed = cmp.Or(c.Changed, r.DescribeChangedClients())
	switch {
	case !isNew:
		c.Repeated = append(c.Repeated, hexDigest(r.Digest))
	case file.rejected:
		c.Rejected = append(c.Rejected, hexDigest(r.Digest))
	default:
		c.Loaded = append(c.Loaded, hexDigest(r.Digest))
	}
}

// load reports whether file is a new version. A replica also records an unchanged file when
// it restarts, and periodically while it rejects the file.
func (rep *replicaClients) load(file fileVersion, at time.Time) (isNew bool) {
	repeated := (file.rejected && rep.files[file]) || (rep.beforeStart[file] && at.Sub(rep.started) <= startupWindow)
	delete(rep.beforeStart, file)
	if !repeated && !file.rejected && at.Sub(rep.started) > startupWindow {
		// The records do not name the files, so this edit may have replaced any rejected
		// version. If that version is rejected again, it may have been deployed again.
		maps.DeleteFunc(rep.files, func(f fileVersion, _ bool) bool { return f.rejected })
	}
	if len(rep.files) < maxClientsFiles {
		rep.files[file] = true
	}
	return !repeated
}

func (h *clientsHistory) flush(rep *replicaClients) {
	if rep.pending != nil {
		h.byReplica.add(*rep.pending, maxClientsChanges)
		rep.pending = nil
	}
}

// changes returns the changes, with one entry for all replicas that made the same change.
func (h *clientsHistory) changes() ClientsChanges {
	for _, name := range slices.Sorted(maps.Keys(h.replicas)) {
		h.flush(h.replicas[name])
	}
	h.byReplica.trim(maxClientsChanges)

	out := ClientsChanges{Listed: []ClientsChange{}, Omitted: h.byReplica.Omitted}
	latest := map[string]int{} // index in out.Listed, by what changed
	for _, c := range h.byReplica.Listed {
		key := fmt.Sprint(c.To, c.Loaded, c.Rejected)
		if c.From != nil {
			key += fmt.Sprint(*c.From)
		}

		// The change was undone and then made again if the replica is already listed, or if it
		// joined after another configuration had taken over.
		tookOver := func(later ClientsChange) bool { return later.To != c.To && later.Time.Before(c.joined) }
		if i, ok := latest[key]; ok && !slices.Contains(out.Listed[i].Replicas, c.Replicas[0]) && !slices.ContainsFunc(out.Listed[i+1:], tookOver) {
			out.Listed[i].Last = c.Time
			out.Listed[i].Changed = cmp.Or(out.Listed[i].Changed, c.Changed)
			out.Listed[i].Replicas = append(out.Listed[i].Replicas, c.Replicas[0])
			continue
		}

		latest[key] = len(out.Listed)
		out.Listed = append(out.Listed, c)
	}
	return out
}

// hexDigest converts a record's digest to the form that sha256sum prints.
func hexDigest(digest string) string {
	sum, err := base64.RawURLEncoding.DecodeString(digest)
	if err != nil {
		return truncate(digest)
	}
	return truncate(hex.EncodeToString(sum))
}
