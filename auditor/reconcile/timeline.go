package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// A Row is a timeline entry: one action by one identity from one address, possibly repeated.
type Row struct {
	Kind        Kind      `json:"kind"`
	First       time.Time `json:"first,omitzero"`
	Last        time.Time `json:"last,omitzero"`
	Count       int       `json:"count"` // number of signatures, tokens or requests
	Identity    string    `json:"login,omitempty"`
	Address     string    `json:"address,omitempty"`
	Replica     string    `json:"replica,omitempty"` // replica whose records are the evidence
	Request     string    `json:"request,omitempty"` // operation and path
	Description string    `json:"what"`
	Command     string    `json:"command,omitempty"` // command that revokes the credentials
	Reason      string    `json:"reason,omitempty"`  // why the finding was accepted
	AcceptedBy  string    `json:"accepted_by,omitempty"`

	// Actor describes the identity in detail, and RequestID identifies the first request.
	// Only [TimelineByActor] sets them.
	Actor     string `json:"-"`
	RequestID string `json:"-"`
	// Token is [Finding.ForeignToken]. Only [Timeline] sets it.
	Token string `json:"-"`
	// EarlyID is set if the row is a single request; see [Finding.CanBeAcceptedEarly].
	EarlyID string `json:"-"`
	// Signer is the most suspicious among the findings.
	Signer Signer `json:"-"`

	inGap bool // missing records could explain every finding
}

// Timeline aggregates findings into rows, ordered by first occurrence.
func Timeline(all []Finding) []Row { return timeline(pointersTo(all), false) }

// pointersTo avoids copies, because findings are large and can be numerous.
func pointersTo(all []Finding) []*Finding {
	pointers := make([]*Finding, len(all))
	for i := range all {
		pointers[i] = &all[i]
	}
	return pointers
}

// TimelineByActor is like [Timeline], but operators who share an identity, such as "a manually
// created Vault token", get separate rows.
func TimelineByActor(all []Finding) []Row {
	var split []*Finding
	for _, f := range pointersTo(all) {
		if len(f.shares) < 2 {
			split = append(split, f)
			continue
		}

		for _, actor := range slices.Sorted(maps.Keys(f.shares)) {
			s, part := f.shares[actor], new(*f)
			part.Principal, part.RequestID, part.Time, part.Last, part.Count = s.principal, s.requestID, s.first, s.last, s.count
			if actor == "" {
				part.Description += " (by this actor and further ones)"
			}
			split = append(split, part)
		}
	}
	return timeline(split, true)
}

func timeline(all []*Finding, byActor bool) []Row {
	rows := []Row{}
	indexes := map[Row]int{}
	for _, f := range all {
		key := Row{Kind: f.Kind, Replica: f.Replica, Description: f.Description, Command: f.Command, Reason: f.Reason, AcceptedBy: f.AcceptedBy}
		if fromRecords := f.Record != ""; !fromRecords {
			key.Identity = f.Principal.Name()
			key.Address = f.Principal.RemoteAddress
			key.Request = strings.TrimSpace(f.Operation + " " + f.Path)
			if byActor {
				key.Actor = f.Principal.Describe()
			} else {
				key.Token = f.ForeignToken()
			}
		}

		index, ok := indexes[key]
		if !ok {
			index = len(rows)
			indexes[key] = index
			rows = append(rows, key)
		}

		row := &rows[index]
		if byActor && key.Request != "" && (!ok || f.Time.Before(row.First)) {
			row.RequestID = f.RequestID
		}
		row.add(f)
	}

	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(a.First.Compare(b.First), strings.Compare(a.Description, b.Description))
	})
	return rows
}

func (r *Row) add(f *Finding) {
	sameRequest := len(f.Requests) < 2 && (r.Count == 0 || r.EarlyID == f.RequestID)
	r.EarlyID = ""
	if sameRequest && f.CanBeAcceptedEarly() {
		r.EarlyID = f.RequestID
	}

	if r.Count == 0 || f.Time.Before(r.First) {
		r.First = f.Time
	}
	r.Last = later(cmp.Or(f.Last, f.Time), r.Last)
	r.inGap = (r.Count == 0 || r.inGap) && f.Missing != "" && !f.Foreign
	r.Count += max(1, f.Count)
	r.Signer = max(r.Signer, f.Signer())
}
