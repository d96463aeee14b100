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

// searchRecords finds the declarations of the subject and of the other tokens of its session, their outcomes, and the
// records of revocations that ended these tokens.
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

// findSession returns the sid of a jti, or of a token without the claim sid; "" if there is no session.
func (r *Report) findSession(ctx context.Context, files *logscan.Files) (sid string, err error) {
	s := &r.Subject
	err = r.eachRecord(ctx, files, quoted(s.JTI, s.input), func(record *Record) {
		if record.Event == audit.EventToken && s.isMentionedIn(record) {
			sid = cmp.Or(sid, record.SID) // of the first record that has one
		}
	})
	return sid, err
}

// collectRecords fills in Records, Lineage and Events. sid is empty if the subject has no session.
func (r *Report) collectRecords(ctx context.Context, files *logscan.Files, sid string) error {
	s := &r.Subject
	var open records.Batches[[]*Record]
	var keyRevocations []*Record
	// These may concern the subject without its jti or sid: a batch has the outcomes, and the others may have ended all
	// tokens of a user, a client or a key.
	texts := [][]byte{[]byte(`"event":"batch"`), []byte(`"event":"revoked"`), []byte(`"event":"command"`)}
	texts = append(texts, quoted(s.JTI, s.input, sid)...)
	err := r.eachRecord(ctx, files, texts, func(record *Record) {
		isMentioned := s.isMentionedIn(record)
		inSession := sid != "" && record.SID == sid
		switch record.Event { //nolint:exhaustive // default has the others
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
				declared, _ := open.Declare(record.chain, record.Batch, record.Time)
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
	// By time first: if a refresh was repeated, several tokens have the same generation.
	slices.SortStableFunc(r.Lineage, func(a, b Step) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Generation, b.Generation))
	})
	return nil
}

// addKeyRevocations is called after all records were read, because only the outcomes show which declaration led to the
// issued token.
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

// eachRecord calls found for each record whose JSON has one of the texts. It also notes which records could not be read,
// and whether the chain of records is broken.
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
			isCut := errors.As(in.Err(), new(*logscan.Cut))
			if !isCut {
				break
			}
			r.broken = true // a packed file is damaged; the other files are still read
			r.unread++
			continue
		}
		record := in.Record()
		if !slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(record.Text, text) }) {
			continue
		}
		full, err := record.Full()
		if err != nil { // a member has a value of a type that Signet does not write
			r.broken = true
			r.unread++
			continue
		}
		found(&Record{Record: full, Place: record.Place, chain: record.Chain})
	}
	read := in.Finish()
	// Signet's commands issue no tokens, so a missing declaration cannot be in their records.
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

// isMentionedIn reports whether a record has the jti or the input of the subject. With the jti alone, it may be the
// record of another token, whose jti the subject has copied.
func (s *Subject) isMentionedIn(r *Record) bool {
	return s.JTI != "" && r.JTI == s.JTI || s.input != "" && r.Input == s.input
}

// wasIssuedBy reports whether a declaration led to the issued token. If Vault refuses to sign a token, Signet declares it
// again with another key.
func (s *Subject) wasIssuedBy(declaration *Record) bool {
	if s.input != "" {
		return declaration.Input == s.input
	}
	// A declaration without a known outcome may have led to the issued token.
	return declaration.BatchOutcome == audit.OutcomeIssued || declaration.BatchOutcome == ""
}

// revokesKeyOf reports whether a `signet keys revoke` revoked the key of a declaration. With --version, the command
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

// isEndedBy reports whether a revocation of all tokens of a user (Subject) or of a client (Owner) also ended the traced
// token or another one of its session.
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
