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

// findSession looks up the subject's sid in the records, for a subject without a sid claim. It
// returns "" if there is no session.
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
		mentioned := s.isMentionedIn(record)
		inSession := sid != "" && record.SID == sid
		switch record.Event { //nolint:exhaustive // default handles the rest
		case audit.EventCanary:
		case audit.EventBatch:
			intents, _ := open.Settle(record.chain, record.Batch)
			for _, intent := range intents {
				intent.BatchOutcome = records.OutcomeOf(record.Outcome, record.Outcomes, intent.Seq-record.Batch)
				intent.BatchRequestID = record.RequestID
			}
		case audit.EventToken:
			if mentioned || inSession {
				r.keepIntent(record, mentioned, inSession)
				intents, _ := open.AddIntent(record.chain, record.Batch, record.Time)
				*intents = append(*intents, record)
			}
		default:
			if record.Event == audit.EventCommand && record.Kind == audit.KeysRevoke {
				keyRevocations = append(keyRevocations, record)
			}
			relevant := mentioned || inSession || r.isRevokedBy(record)
			if relevant && len(r.Events) < maxRecords {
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
		isRevoked := func(intent *Record) bool {
			return r.Subject.wasIssuedBy(intent) && revokesKeyOf(revocation, intent)
		}
		if slices.ContainsFunc(r.Records, isRevoked) {
			r.Events = append(r.Events, revocation)
		}
	}
}

// eachRecord calls fn for each record that contains one of the given texts. It also tracks
// unreadable records and chain breaks.
func (r *Report) eachRecord(ctx context.Context, files *logscan.Files, texts [][]byte, fn func(*Record)) error {
	r.unreadable = 0 // the files may have been read before
	in := records.NewReader(ctx, files, func(p records.Problem) {
		r.broken = true
		if p.Kind == records.BadRecord {
			r.unreadable++
		}
	})
	defer in.Close()
	for {
		if !in.More() {
			truncated := errors.As(in.Err(), new(*logscan.TruncatedError))
			if !truncated {
				break
			}
			r.broken = true // corrupt gzip file; continue with the others
			r.unreadable++
			continue
		}
		record := in.Record()
		if !slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(record.Text, text) }) {
			continue
		}
		full, err := record.Full()
		if err != nil { // a member has an unexpected type
			r.broken = true
			r.unreadable++
			continue
		}
		fn(&Record{Record: full, Location: record.Location, chain: record.Chain})
	}
	summary := in.Finish()
	// CLI commands issue no tokens, so their records cannot hold a missing intent record.
	r.replicas = slices.DeleteFunc(summary.Replicas, func(replica records.Replica) bool {
		return strings.HasSuffix(replica.Name, audit.CommandsSuffix)
	})
	r.unreadable += summary.Torn
	return in.Err()
}

func (r *Report) keepIntent(record *Record, mentioned, inSession bool) {
	if mentioned {
		r.Records = append(r.Records, record)
	}
	if !inSession {
		return
	}
	if len(r.Lineage) == maxRecords {
		r.truncated = true
		return
	}
	r.Lineage = append(r.Lineage, Step{Record: record})
}

// isMentionedIn reports whether r has the subject's jti or input. If only the jti matches, r may
// describe another token, whose jti the subject copied.
func (s *Subject) isMentionedIn(r *Record) bool {
	return s.JTI != "" && r.JTI == s.JTI || s.input != "" && r.Input == s.input
}

// wasIssuedBy reports whether an intent record produced the issued token. If Vault rejects a
// signing request, Signet records the token again with another key.
func (s *Subject) wasIssuedBy(intent *Record) bool {
	if s.input != "" {
		return intent.Input == s.input
	}
	// If the intent record has no outcome, its token may have been issued.
	return intent.BatchOutcome == audit.OutcomeIssued || intent.BatchOutcome == ""
}

// revokesKeyOf reports whether a `signet keys revoke` covers an intent record's key. --version
// revokes that version and all earlier ones.
func revokesKeyOf(revocation, intent *Record) bool {
	if revocation.Time.Before(intent.Time) {
		return false
	}
	flags := map[string]string{}
	for _, flag := range revocation.Flags {
		name, value, _ := strings.Cut(flag, "=")
		flags[name] = value
	}
	if kid := flags["--kid"]; kid != "" {
		return kid == intent.KID
	}
	if ring := flags["--ring"]; ring != "" && ring != intent.Ring {
		return false
	}
	if version, err := strconv.Atoi(flags["--version"]); err == nil && version > 0 {
		return intent.KeyVersion <= version
	}
	return flags["--all"] == "true"
}

// isRevokedBy reports whether a revocation by user (Subject) or client (Owner) covers the
// traced token or another token of its session.
func (r *Report) isRevokedBy(revocation *Record) bool {
	targeted := revocation.JTI != "" || revocation.SID != ""
	if targeted || revocation.Subject+revocation.Owner == "" {
		return false
	}
	covers := func(intent *Record) bool {
		return !revocation.Time.Before(intent.Time) &&
			(revocation.Subject == "" || revocation.Subject == intent.Subject) &&
			(revocation.Owner == "" || revocation.Owner == intent.ClientID)
	}
	return slices.ContainsFunc(r.Records, covers) || slices.ContainsFunc(r.Lineage, func(s Step) bool { return covers(s.Record) })
}

func quoted(texts ...string) (all [][]byte) {
	for _, text := range texts {
		if text != "" {
			all = append(all, strictjson.AppendString(nil, text))
		}
	}
	return all
}
