// Package revocations repeats the revocations of sessions and tokens that the issuance records
// show, after Redis has lost them. It implements `signet sessions revoke --from-records`.
package revocations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/audit"
	"signet/internal/grouped"
	"signet/refresh"
)

// A Target is what a revocation applies to. Exactly one field is set.
type Target struct {
	JTI   string
	SID   string
	Owner refresh.Owner
}

// targetOf returns the narrowest target that r names, because a record also describes its
// target: that of a token names the session, and that of an identity provider's logout names
// the user. It returns the zero Target if r is not about a revocation.
func targetOf(r *records.Record) Target {
	switch {
	case r.RevocationCause() == "":
		return Target{}
	case len(r.JTI) > 0:
		return Target{JTI: string(r.JTI)}
	case len(r.SID) > 0:
		return Target{SID: string(r.SID)}
	}
	return Target{Owner: refresh.Owner{Subject: string(r.Subject), ClientID: string(r.Owner)}}
}

// A Revocation is a recorded revocation.
type Revocation struct {
	Target

	Time     time.Time
	Location logscan.Location
	Reason   string // why it was not confirmed; see [Plan.Unconfirmed]
}

// A Plan holds the revocations of a period.
type Plan struct {
	// Confirmed holds the latest revocation of each target.
	Confirmed []Revocation
	// Unconfirmed holds the attempts that failed. They are not repeated, because Redis may
	// have failed before the caller's permission was checked.
	Unconfirmed []Revocation
	// Problems lists the reasons why revocations may be missing from the plan.
	Problems []string
	// Replicas describes the replicas and commands whose records were read.
	Replicas []records.Replica
}

func (p *Plan) addProblem(format string, args ...any) {
	p.Problems = append(p.Problems, fmt.Sprintf(format, args...))
}

// Read returns the revocations that were recorded at or after since. A revocation dated after
// latest is a problem, because repeating it would end logins that came after the original.
func Read(ctx context.Context, source logscan.Source, since, latest time.Time) (*Plan, error) {
	p := &Plan{}
	index := map[Target]int{} // into p.Confirmed
	hasRecords := map[string]bool{}
	onProblem := func(problem records.Problem) {
		// Only a break is dated by the record that follows it. The other problems may be
		// later than their time.
		if problem.Kind != records.BrokenChain || !problem.Time.Before(since) {
			p.addProblem("%s: %s", problem.Location, problem.Description)
		}
	}
	summary, err := records.Read(ctx, source, onProblem, func(r *records.Record) error {
		hasRecords[r.File] = true
		rev := Revocation{Target: targetOf(r), Time: r.Time, Location: r.Location, Reason: string(r.Reason)}
		switch i, known := index[rev.Target]; {
		case r.Time.Before(since):
		case r.Event == audit.EventLost:
			p.addProblem("%s: replica %s lost records that it could not write", r.Location, r.Replica)
		case rev.Target == Target{}:
		case rev.Reason != "":
			p.Unconfirmed = append(p.Unconfirmed, rev)
		case r.Time.After(latest):
			p.addProblem("%s: a revocation is dated in the future (%s) and is not repeated; check the clocks of this host and of replica %s",
				r.Location, r.Time.Format(time.RFC3339), r.Replica)
		case !known:
			index[rev.Target] = len(p.Confirmed)
			p.Confirmed = append(p.Confirmed, rev)
		case r.Time.After(p.Confirmed[i].Time):
			p.Confirmed[i] = rev
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if summary.Records == 0 {
		return nil, errors.New("the input contains no issuance records; provide audit.file or the replicas' standard output")
	}
	for _, path := range source.Paths {
		if !hasRecords[path] && hasOnlyOtherLines(ctx, path) {
			p.addProblem("%s contains no issuance records", path)
		}
	}
	if summary.Torn > 0 {
		p.addProblem("%s incomplete, because of a crash or a truncated copy", grouped.Plural(summary.Torn, "record is", "records are"))
	}
	p.Replicas = summary.Replicas
	for _, replica := range p.Replicas {
		if replica.OlderRecordsNote != "" && replica.From.After(since) {
			p.addProblem("%s; provide records that begin before %s", replica.OlderRecordsNote, since.UTC().Format(time.RFC3339))
		}
	}
	return p, nil
}

// hasOnlyOtherLines tells a wrong file from one that is empty or repeats another file's
// records. It returns false for a pipe, which cannot be read again.
func hasOnlyOtherLines(ctx context.Context, path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	summary, err := records.Read(ctx, logscan.Source{Paths: []string{path}}, nil, func(*records.Record) error { return nil })
	return err == nil && summary.Records == 0 && summary.OtherLines > 0
}
