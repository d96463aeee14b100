package trace

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/audit"
	"signet/internal/strictjson"
)

const maxRecords = 10_000

// searchRecords finds the intent records of the subject and its session, their outcomes, and
// the revocations that affect them.
func (r *Report) searchRecords(ctx context.Context, source logscan.Source) error {
	if len(source.Paths) == 0 {
		return nil
	}
	files, err := records.Open(source)
	if err != nil {
		return err
	}
	defer files.Close()
	sid := r.Subject.SID
	if sid == "" {
		if sid, err = r.findSession(ctx, files); err != nil {
			return err
		}
	}
	return r.collectRecords(ctx, files, sid)
}

// findSession looks up the sid of a subject that carries none. It returns "" if there is no session.
func (r *Report) findSession(ctx context.Context, files *logscan.Files) (sid string, err error) {
	s := &r.Subject
	err = r.eachRecord(ctx, files, quoted(s.JTI, s.input), func(record *Record) {
		if record.Event == audit.EventToken && s.isMentionedIn(record) {
			sid = cmp.Or(sid, record.SID) // the first one wins
		}
	})
	return sid, err
}

// collectRecords fills in Records, Lineage and Events. sid is empty if the subject has no session.
func (r *Report) collectRecords(ctx context.Context, files *logscan.Files, sid string) error {
	s := &r.Subject
	var open records.Batches[[]*Record]
	var keyRevocations []*Record
	// Outcomes and bulk revocations can affect the subject without naming its jti or sid.
	texts := [][]byte{[]byte(`"event":"batch"`), []byte(`"event":"revoked"`), []byte(`"event":"command"`)}
	texts = append(texts, quoted(s.JTI, s.input, sid)...)
	err := r.eachRecord(ctx, files, texts, func(record *Record) {
		isMentioned := s.isMentionedIn(record)
		inSession := sid != "" && record.SID == sid
		switch record.Event { //nolint:exhaustive // default handles the rest
		case audit.EventCanary:
		case audit.EventBatch:
			declared, _ := open.Settle(record.chain, record.Batch)
			for _, declaration := range declared {
				declaration.BatchOutcome = records.OutcomeOf(record.Outcome, record.Outcomes, declaration.Seq-record.Batch)
				declaration.BatchRequestID = record.RequestID
			}
		case audit.EventToken:
			if isMentioned || inSession {
				r.keepDeclaration(record, isMentioned, inSession)
				declared, _ := open.AddIntent(record.chain, record.Batch, record.Time)
				*declared = append(*declared, record)
			}
		default:
			if record.Event == audit.EventCommand && record.Kind == audit.KeysRevoke {
				keyRevocations = append(keyRevocations, record)
			}
			matters := isMentioned || inSession || r.isEndedBy(record)
			if matters && len(r.Events) < maxRecords {
				r.Events = append(r.Events, record)
			}
		}
	})
	if err != nil {
		return err
	}
	r.addKeyRevocations(keyRevocations)
	slices.SortStableFunc(r.Events, func(a, b *Record) int { return a.Time.Compare(b.Time) })
	// Sort by time first, because a retried refresh yields several tokens of one generation.
	slices.SortStableFunc(r.Lineage, func(a, b Step) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Generation, b.Generation))
	})
	return nil
}

// addKeyRevocations must run after all records are read, because only the outcomes show which
// intent record produced the issued token.
func (r *Report) addKeyRevocations(revocations []*Record) {
	for _, revocation := range revocations {
		isRevoked := func(declaration *Record) bool {
			return r.Subject.wasIssuedBy(declaration) && revokesKeyOf(revocation, declaration)
		}
		if slices.ContainsFunc(r.Records, isRevoked) {
			r.Events = append(r.Events, revocation)
		}
	}
}

// eachRecord calls found for each record that contains one of texts. It also tracks unreadable
// records and chain breaks.
func (r *Report) eachRecord(ctx context.Context, files *logscan.Files, texts [][]byte, found func(*Record)) error {
	r.unread = 0 // the files may have been read before
	in := records.NewReader(ctx, files, func(p records.Problem) {
		r.broken = true
		if p.Kind == records.BadRecord {
			r.unread++
		}
	})
	defer in.Close()
	for {
		if !in.More() {
			isCut := errors.As(in.Err(), new(*logscan.TruncatedError))
			if !isCut {
				break
			}
			r.broken = true // corrupt gzip file; continue with the others
			r.unread++
			continue
		}
		record := in.Record()
		if !slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(record.Text, text) }) {
			continue
		}
		full, err := record.Full()
		if err != nil { // a member has an unexpected type
			r.broken = true
			r.unread++
			continue
		}
		found(&Record{Record: full, Location: record.Location, chain: record.Chain})
	}
	read := in.Finish()
	// CLI commands issue no tokens, so their records cannot hold a missing intent record.
	r.replicas = slices.DeleteFunc(read.Replicas, func(one records.Replica) bool {
		return strings.HasSuffix(one.Name, audit.CommandsSuffix)
	})
	r.unread += read.Torn
	return in.Err()
}

func (r *Report) keepDeclaration(record *Record, isMentioned, inSession bool) {
	if isMentioned {
		r.Records = append(r.Records, record)
	}
	if !inSession {
		return
	}
	if len(r.Lineage) == maxRecords {
		r.isCut = true
		return
	}
	r.Lineage = append(r.Lineage, Step{Record: record})
}

// isMentionedIn reports whether r has the subject's jti or input. A match on the jti alone may
// be another token whose jti the subject copied.
func (s *Subject) isMentionedIn(r *Record) bool {
	return s.JTI != "" && r.JTI == s.JTI || s.input != "" && r.Input == s.input
}

// wasIssuedBy reports whether an intent record produced the issued token. If Vault rejects a
// signing request, Signet records the token again with another key.
func (s *Subject) wasIssuedBy(declaration *Record) bool {
	if s.input != "" {
		return declaration.Input == s.input
	}
	// An intent record without an outcome may have been issued.
	return declaration.BatchOutcome == audit.OutcomeIssued || declaration.BatchOutcome == ""
}

// revokesKeyOf reports whether a `signet keys revoke` covers an intent record's key. --version
// revokes that version and all earlier ones.
func revokesKeyOf(revocation, declaration *Record) bool {
	if revocation.Time.Before(declaration.Time) {
		return false
	}
	flags := map[string]string{}
	for _, flag := range revocation.Flags {
		name, value, _ := strings.Cut(flag, "=")
		flags[name] = value
	}
	if kid := flags["--kid"]; kid != "" {
		return kid == declaration.KID
	}
	if ring := flags["--ring"]; ring != "" && ring != declaration.Ring {
		return false
	}
	if version, err := strconv.Atoi(flags["--version"]); err == nil && version > 0 {
		return declaration.KeyVersion <= version
	}
	return flags["--all"] == "true"
}

// isRevokedBy reports whether a revocation by user (Subject) or client (Owner) covers the
// traced token or another token of its session.
func (r *Report) isEndedBy(end *Record) bool {
	endsOneOnly := end.JTI != "" || end.SID != ""
	if endsOneOnly || end.Subject+end.Owner == "" {
		return false
	}
	ends := func(declaration *Record) bool {
		return !end.Time.Before(declaration.Time) &&
			(end.Subject == "" || end.Subject == declaration.Subject) &&
			(end.Owner == "" || end.Owner == declaration.ClientID)
	}
	return slices.ContainsFunc(r.Records, ends) || slices.ContainsFunc(r.Lineage, func(s Step) bool { return ends(s.Record) })
}

func quoted(texts ...string) (all [][]byte) {
	for _, text := range texts {
		if text != "" {
			all = append(all, strictjson.AppendString(nil, text))
		}
	}
	return all
}
