package auditcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"signet/audit"
	"signet/auditor/trace"
	"signet/cmd/signet/internal/cli"
	"signet/internal/humanize"
	"signet/refresh"
)

// writeTraceScreen is [writeTrace] for a terminal. It folds the fields that only confirm.
func writeTraceScreen(t cli.Table, r *trace.Report) {
	own := r.OwnRecords()
	writeField(t, "Token", describeToken(r, own)...)
	writeField(t, "Signature", summarizeCheck(r))
	for i, s := range r.Signatures {
		if !r.IsOtherToken(s) {
			writeRequest(t, &r.Signatures[i])
		}
	}
	for _, record := range own {
		writeField(t, "Record", describeWriter(record))
	}
	differs := slices.ContainsFunc(r.Claims, trace.Claim.Differs)
	if len(r.Claims) > 0 && !differs {
		writeField(t, "", fmt.Sprintf("all %d claims match", len(r.Claims)))
	}
	writeSession(t, r)
	writeEventFields(t, r.Events)
	writeSearched(t, r)
	writeOtherTokens(t, r)
	if differs && r.Verdict != trace.ClaimsMismatch { // whose reasons list the differences
		t.Row()
		writeClaims(t, r.Claims)
	}

	_, reasons := traceVerdict(r)
	if r.Verdict == trace.Unrecorded {
		reasons = reasons[1:] // the first names the requester again
	}
	writeIndented(t, "", reasons...)
	writeTraceNotes(t, r)
	writeLastVerdict(t, r)
}

// writeField prints a label, and beside it the lines that are not empty.
func writeField(t cli.Table, label string, lines ...string) {
	for _, line := range lines {
		if line != "" {
			t.Row(cli.Heading.Cell(fmt.Sprintf("%-*s", len("Signature"), label)), line) // the same width in every block
			label = ""
		}
	}
}

// describeToken says who received the token. It trusts only the token's own records.
func describeToken(r *trace.Report, own []*trace.Record) []string {
	if len(own) > 0 {
		recipient := describeRecipient(own[0])
		if slices.ContainsFunc(r.Claims, trace.Claim.Differs) {
			recipient = "recorded " + recipient
		}
		return []string{recipient, "jti " + own[0].JTI + labeled(", for ", strings.Join(own[0].Audience, " "))}
	}

	claimed := ""
	if to := r.Recipient; to.Client+to.Subject != "" {
		claimed = "claims to be for " + cli.OrNone(to.Subject) + ", issued to the client " + cli.OrNone(to.Client)
	}
	return []string{claimed, labeled("jti ", r.Subject.JTI)}
}

func describeRecipient(r *trace.Record) string {
	return fmt.Sprintf("for %s, issued to the client %s (%s)", cli.OrNone(r.Subject), cli.OrNone(r.ClientID), describeAuth(r))
}

func summarizeCheck(r *trace.Report) string {
	switch {
	case r.Check == nil:
		return ""
	case r.Check.Result == trace.SignatureValid && r.Found: // the request names the key
		return "valid"
	}
	return describeCheck(r.Check)
}

func writeRequest(t cli.Table, s *trace.Signature) {
	writeField(t, "Vault",
		string(s.Result)+" at "+cli.Time(s.Time)+labeled(" with key version ", numberOrEmpty(s.KeyVersion))+labeled(": ", s.Error),
		"for "+shortHash(cmp.Or(s.Role, "an unknown identity"))+labeled(" at ", s.RemoteAddr),
		labeled("NOT for Signet: ", s.OutsideReason),
		"path "+s.Path+", "+s.String(),
		"request "+s.RequestID)
}

func describeWriter(r *trace.Record) string {
	text := "written by " + r.Replica + labeled(" for a caller at ", r.Remote)
	if r.BatchOutcome != audit.OutcomeIssued {
		text += ", with the outcome " + cmp.Or(string(r.BatchOutcome), "missing")
	}
	return text + ", " + r.String()
}

func writeSession(t cli.Table, r *trace.Report) {
	if len(r.Lineage) == 0 {
		return
	}

	first, last := r.Lineage[0], r.Lineage[len(r.Lineage)-1]
	writeField(t, "Session",
		first.SID+", with "+humanize.Plural(len(r.Lineage), "token", "tokens"),
		"the first at "+cli.Time(first.Time)+", by the grant "+describeGrant(first.Record))
	if len(r.Lineage) > 1 {
		writeField(t, "", "the last at "+cli.Time(last.Time))
	}

	// The records usually go back further than Vault's log.
	unsigned := func(s trace.Step) bool {
		covered := s.Time.After(r.Coverage.Log.From) && s.Time.Before(r.Coverage.Log.To)
		return covered && s.BatchOutcome == audit.OutcomeIssued && len(s.Signatures) == 0
	}
	if slices.ContainsFunc(r.Lineage, unsigned) {
		t.Row(cli.Plain.Cell(""), cli.Bad.Cell("some of them have NO signature in the provided Vault log"))
	}
}

func writeEventFields(t cli.Table, events []*trace.Record) {
	retries := 0 // a user with two tabs can cause one at every refresh, which would bury the other events
	for _, e := range events {
		if e.Event == audit.EventRefresh && e.Kind == string(refresh.EventGrace) {
			retries++
			continue
		}
		writeField(t, "Event", string(e.Event)+labeled(" ", e.Kind)+" at "+cli.Time(e.Time)+labeled(" by ", actorOf(e))+
			labeled(": ", describeReason(e))+", "+e.String())
	}
	if retries > 0 {
		writeField(t, "Event", humanize.Plural(retries, "refresh token", "refresh tokens")+" retried within the grace period")
	}
}

// writeSearched names the replicas. If a log lacks the token, it also prints the logs' spans, which
// then limit the verdict.
func writeSearched(t cli.Table, r *trace.Report) {
	searched := "no replica's records"
	if len(r.Replicas) > 0 {
		searched = "the records of " + nameReplicas(r.Replicas, maxTracedReplicas)
	}
	writeField(t, "Searched", searched+"; --all shows every field")
	if inBoth := r.Found && r.Recipient.Recorded; !inBoth && !r.HasInvalidSignature() {
		writeField(t, "", r.Coverage.LogString(), r.Coverage.RecordsString())
	}
}

// writeOtherTokens prints the evidence that shares only the jti with the token, under a heading, so
// that it cannot pass for the token's own.
func writeOtherTokens(t cli.Table, r *trace.Report) {
	signatures := slices.DeleteFunc(slices.Clone(r.Signatures), func(s trace.Signature) bool { return !r.IsOtherToken(s) })
	others := slices.DeleteFunc(slices.Clone(r.Records), func(record *trace.Record) bool { return !record.OtherToken })
	if len(signatures)+len(others) == 0 {
		return
	}

	title := "Another token with the same jti:"
	bySignet := !slices.ContainsFunc(signatures, func(s trace.Signature) bool { return s.OutsideReason != "" })
	if r.Verdict == trace.AnotherToken && len(others) > 0 && bySignet {
		title = "The genuine token with the same jti:"
	}
	t.Heading(cli.Heading, title)
	for i := range signatures {
		writeRequest(t, &signatures[i])
	}
	for _, record := range others {
		writeField(t, "Record", describeRecipient(record), describeWriter(record))
	}
}
