package reconcile

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Row is a row of the timeline: what one login did from one address, once or several times.
type Row struct {
	Kind        Kind      `json:"kind"`
	First       time.Time `json:"first,omitzero"`
	Last        time.Time `json:"last,omitzero"`
	Count       int       `json:"count"` // of signatures, tokens or requests
	Identity    string    `json:"login,omitempty"`
	Address     string    `json:"address,omitempty"`
	Replica     string    `json:"replica,omitempty"` // whose records show it
	Request     string    `json:"request,omitempty"` // the operation and the path
	Description string    `json:"what"`
	Command     string    `json:"command,omitempty"` // ends the login
	Reason      string    `json:"reason,omitempty"`  // why an auditor has accepted this
	AcceptedBy  string    `json:"accepted_by,omitempty"`
}

// Timeline sums up findings, in the order of their first times.
func Timeline(all []Finding) []Row {
	rows := []Row{}
	indexes := map[Row]int{}
	for i := range all {
		f := &all[i]
		common := Row{Kind: f.Kind, Replica: f.Replica, Description: f.Description, Command: f.Command, Reason: f.Reason, AcceptedBy: f.AcceptedBy}
		if isOfRecords := f.Record != ""; !isOfRecords {
			common.Identity = f.Principal.Name()
			common.Address = f.Principal.RemoteAddress
			common.Request = strings.TrimSpace(f.Operation + " " + f.Path)
		}
		index, known := indexes[common]
		if !known {
			index = len(rows)
			indexes[common] = index
			rows = append(rows, common)
		}
		rows[index].add(f)
	}
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(a.First.Compare(b.First), strings.Compare(a.Description, b.Description))
	})
	return rows
}

func (r *Row) add(f *Finding) {
	if r.Count == 0 || f.Time.Before(r.First) {
		r.First = f.Time
	}
	r.Last = later(cmp.Or(f.Last, f.Time), r.Last)
	r.Count += max(1, f.Count)
}

// RevokeCommands returns the commands that end the logins in the rows of a kind.
func RevokeCommands(rows []Row, kind Kind) (all []string) {
	for i := range rows {
		if r := &rows[i]; r.Kind == kind && r.Command != "" && !slices.Contains(all, r.Command) {
			all = append(all, r.Command)
		}
	}
	return all
}
