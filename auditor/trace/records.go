package trace

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
)

const maxRecords = 10_000

// searchRecords searches the issuance records for the [Subject], which is the token or jti
// being traced. It finds the intent records of the subject and of the other tokens in its
// session, the outcomes of those records, and any revocations that affect the tokens.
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

// findSession looks up the subject's session ID in the records. It is used when the subject
// has no sid claim, and returns "" if the records do not name a session either.
func (r *Report) findSession(ctx context.Context, files *logscan.Files) (sid string, err error) {
	s := &r.Subject
	err = r.eachRecord(ctx, files, nil, []string{s.JTI, s.input}, func(record *Record, _ *records.Record) {
		if record.Event == audit.EventToken && s.isMentionedIn(record) {
			sid = cmp.Or(sid, record.SID) // keep the first match
		}
	})
	return sid, err
}

// collectRecords fills in r.Records, r.Lineage and r.Events. sid is empty if the subject
// has no session.
func (r *Report) collectRecords(ctx context.Context, files *logscan.Files, sid string) error {
	s := &r.Subject
	var openBatches records.Batches[[]*Record]
	var keyRevocations []*Record

	// Batch outcomes, bulk revocations and public keys can affect the subject without mentioning its jti
	// or sid, so select those records by event type.
	events := []audit.Event{audit.EventBatch, audit.EventRevoked, audit.EventCommand, audit.EventJWKS}
	err := r.eachRecord(ctx, files, events, []string{s.JTI, s.input, sid}, func(record *Record, read *records.Record) {
		mentioned := s.isMentionedIn(record)
		inSession := sid != "" && record.SID == sid
		switch record.Event { //nolint:exhaustive // default handles the rest
		case audit.EventCanary:
		case audit.EventJWKS:
			r.findKey(record)
		case audit.EventBatch:
			intents, _ := openBatches.Settle(record.chain, record.Batch)
			for _, intent := range intents {
				intent.BatchOutcome = records.OutcomeOf(record.Outcome, record.Outcomes, intent.Seq-record.Batch)
				intent.BatchRequestID = record.RequestID
			}
		case audit.EventToken:
			if mentioned {
				record.check = reconcile.CheckRecord(read)
			}
			if mentioned || inSession {
				r.addIntent(record, mentioned, inSession)
				intents, _ := openBatches.AddIntent(record.chain, record.Batch, record.Time)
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
	// Sort by time first, because a retried refresh yields several tokens with the same
	// generation.
	slices.SortStableFunc(r.Lineage, func(a, b Step) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Generation, b.Generation))
	})
	return nil
}

// addKeyRevocations adds to r.Events the revocations that cover the subject's signing key.
// It must run after all records have been read, because only the batch outcomes show which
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

// eachRecord calls fn for each record that has one of the given events or IDs. It also counts
// unreadable records, notes any break in the hash chain, and feeds the checks of r.Records.
func (r *Report) eachRecord(ctx context.Context, files *logscan.Files, events []audit.Event, ids []string, fn func(*Record, *records.Record)) error {
	r.unreadableLines = 0 // reset the count, because the files may be read twice
	reader := records.NewReader(ctx, files, func(p records.Problem) {
		r.chainBroken = true
		if p.Kind == records.BadRecord {
			r.unreadableLines++
		}
	})
	defer reader.Close()

	for {
		if !reader.More() {
			truncated := errors.As(reader.Err(), new(*logscan.TruncatedError))
			if !truncated {
				break
			}
			r.chainBroken = true // corrupt gzip file; continue with the remaining files
			r.unreadableLines++
			continue
		}

		record := reader.Record()
		for _, found := range r.Records {
			found.check.Add(record)
		}

		// Compare decoded values, because a record's hash does not cover how they are encoded.
		hasID := func(id string) bool {
			return id != "" && (id == string(record.JTI) || id == string(record.Input) || id == string(record.SID))
		}
		if !slices.Contains(events, record.Event) && !slices.ContainsFunc(ids, hasID) {
			continue
		}

		full, err := record.Full()
		if err != nil { // a JSON member has an unexpected type
			r.chainBroken = true
			r.unreadableLines++
			continue
		}
		fn(&Record{Record: full, Location: record.Location, chain: record.Chain}, record)
	}

	summary := reader.Finish()
	// CLI commands write their records under their own replica names. Leave those names out
	// of the list, because commands never issue tokens and so cannot be missing an intent
	// record.
	r.Replicas = slices.DeleteFunc(summary.Replicas, func(replica records.Replica) bool {
		return strings.HasSuffix(replica.Name, audit.CommandsSuffix)
	})
	r.unreadableLines += summary.Torn
	return reader.Err()
}

func (r *Report) addIntent(record *Record, mentioned, inSession bool) {
	if mentioned {
		record.OtherToken = r.Subject.IsToken && record.Input != r.Subject.input
		r.Records = append(r.Records, record)
	}
	if !inSession {
		return
	}
	if len(r.Lineage) == maxRecords {
		r.lineageTruncated = true
		return
	}
	r.Lineage = append(r.Lineage, Step{Record: record})
}

// isMentionedIn reports whether r has the subject's jti or signing input. If only the jti
// matches, the subject's jti may have been copied from the token that r describes.
func (s *Subject) isMentionedIn(r *Record) bool {
	return (s.JTI != "" && r.JTI == s.JTI) || (s.input != "" && r.Input == s.input)
}

// wasIssuedBy reports whether the given intent record is the one that produced the issued
// token. A token can have several intent records, because if Vault rejects a signing
// request, Signet writes a new record and retries with another key.
func (s *Subject) wasIssuedBy(intent *Record) bool {
	if s.input != "" {
		return intent.Input == s.input
	}
	// If the intent record has no outcome, its token may have been issued.
	return intent.BatchOutcome == audit.OutcomeIssued || intent.BatchOutcome == ""
}

// revokesKeyOf reports whether revocation, the record of a `signet keys revoke` command,
// covers the key named in the intent record.
func revokesKeyOf(revocation, intent *Record) bool {
	if len(revocation.RevokedKIDs) > 0 { // even if a replica signed before it learned of the revocation
		return slices.Contains(revocation.RevokedKIDs, intent.KID)
	}

	// The command revoked nothing new, or its record predates 0.22.0. The --version flag
	// revokes the given version and all earlier versions.
	if revocation.Time.Before(intent.Time) {
		return false
	}
	return revocation.SelectsKey(intent.Ring,
		func(kid string) bool { return kid == intent.KID },
		func(version int) bool { return intent.KeyVersion <= version })
}

// isRevokedBy reports whether a bulk revocation covers the traced token or another token in
// its session. A bulk revocation selects tokens by user (revocation.Subject), by client
// (revocation.Owner) or by both.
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
