package page

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/internal/duration"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
	"signet/vaultkeys/lifecycle"
)

// This file answers the questions of the first page. A figure must come from a total,
// because the report's lists are limited in length.

// These concerns affect two answers each.
const (
	brokenChain    = "the hash chain of the records is broken"
	uncheckedEdits = "later edits of the records would go unnoticed"
	contradiction  = "Signet's records and Vault's audit log contradict each other"
)

func (s *summary) isChainBroken() bool {
	return s.r.Summary.Chain == report.ChainBroken || s.r.Comparison.Findings[reconcile.BrokenChain] > 0
}

func (s *summary) period() string {
	r, c := s.r, &s.r.Comparison
	var recorded logscan.Span
	for _, replica := range r.Coverage.Replicas {
		if !strings.HasSuffix(replica.Name, audit.CommandsSuffix) {
			recorded.Widen(replica.From)
			recorded.Widen(replica.To)
		}
	}
	covered := overlap(recorded, logscan.Span{From: r.From, To: r.To})

	// The logs should cover the requested period, and every token that the report counts.
	wanted, sources := covered, "but not Vault's audit log"
	wanted.Widen(cmp.Or(c.From, r.From))
	wanted.Widen(cmp.Or(c.To, r.To))
	if log := r.Coverage.VaultLog; log != nil {
		covered, sources = overlap(covered, *log), "and Vault's audit log"
	}

	if s.isChainBroken() {
		s.flag(serious, brokenChain)
	}
	if !s.hasRecords() || covered.From.IsZero() || covered.To.Before(covered.From) {
		s.flag(unproven, "the logs do not cover this period")
		return "None"
	}

	if max(covered.From.Sub(wanted.From), wanted.To.Sub(covered.To)) > logscan.MaxSilence {
		s.flag(unproven, "the evidence covers only part of the period")
		s.say("The report's period is longer: %s to %s.", htmlpage.Timestamp(wanted.From), htmlpage.Timestamp(wanted.To))
	} else if c.Verdict == string(reconcile.Found) { // a finding may lie in the tolerated difference
		covered = wanted
	}
	if c.NotCovered > 0 { // even a gap that is short enough to be tolerated can hold many tokens
		s.flag(unproven, humanize.Plural(c.NotCovered, "recorded signature was", "recorded signatures were")+" not compared")
		if c.CoveredFlags != "" {
			s.say("For what both logs cover, set the period with %s instead.", c.CoveredFlags)
		}
		s.say("Vault's audit log does not cover the time of %s.", humanize.Plural(c.NotCovered, "recorded signature", "recorded signatures"))
	}
	if gaps := r.Coverage.Gaps; len(gaps) > 0 {
		s.flag(unproven, "the evidence has a gap")
		s.say("Replica %s was running before its records begin, so evidence is missing at least from %s to %s; include the older files.",
			htmlpage.Display(gaps[0].Replica, maxNameLen), htmlpage.Timestamp(gaps[0].From), htmlpage.Timestamp(gaps[0].To))
	}
	if missing := r.Coverage.MissingReplicas; len(missing) > 0 {
		s.flag(unproven, humanize.Plural(len(missing), "replica has", "replicas have")+" no records")
		s.say("Expected, but without records in the period: %s.", joinFirst(missing, 3, maxNameLen))
	}
	if r.To.After(r.Created.Add(logscan.MaxSilence)) {
		s.say("It has not ended yet.")
	}

	s.say("Based on the records of %s (hash chain %s) %s.", humanize.Plural(r.Summary.Replicas, "Signet replica", "Signet replicas"), r.Summary.Chain, sources)
	if s.findings(oneOf(reconcile.NotEvaluated, reconcile.DamagedLog)) > 0 {
		s.flag(unproven, "some evidence is missing or could not be evaluated")
		s.say("The findings list what is missing.")
	}
	return fmt.Sprintf("%s to %s (%s)", htmlpage.Timestamp(covered.From), htmlpage.Timestamp(covered.To), duration.Short(covered.To.Sub(covered.From)))
}

func overlap(a, b logscan.Span) logscan.Span {
	return logscan.Span{From: slices.MaxFunc([]time.Time{a.From, b.From}, time.Time.Compare), To: slices.MinFunc([]time.Time{a.To, b.To}, time.Time.Compare)}
}

func (s *summary) signatures() string {
	c := &s.r.Comparison
	openDays := s.sayDays() // first, because later sentences may not fit on the first page
	if c.Verdict == "" || c.Verdict == report.NotCompared {
		s.flag(unproven, "Signet's records were not compared with Vault's audit log")
		s.say("Reason: %s.", cmp.Or(c.Reason, "unknown"))
		return "Not checked"
	}

	if i := slices.IndexFunc(c.TimelineByActor, func(f reconcile.Row) bool { return f.Kind.IndicatesMismatch() }); i >= 0 {
		f := &c.TimelineByActor[i]
		s.say("First mismatch: %s%s%s.", htmlpage.Timestamp(f.First), labeled(", by ", htmlpage.Display(f.Actor, 100)), labeled(" from ", f.Address))
	}
	if s.hasRecords() {
		s.saySum()
	}

	if c.NoAnchorChecked {
		s.flag(unproven, uncheckedEdits)
	}
	unsigned := s.findings(oneOf(reconcile.UnsignedRecord))
	missing := humanize.Plural(s.unlogged(), "recorded signature is", "recorded signatures are") + " missing from Vault's audit log"
	if unsigned > 0 {
		s.flag(serious, missing)
	} else if c.Unlogged > 0 { // the log is silent, so another Vault node may have been active
		s.flag(unproven, missing)
	}
	accepted := s.acceptedExceptions()
	if accepted > 0 {
		s.flag(notable, humanize.Plural(accepted, "finding was accepted as an exception", "findings were accepted as exceptions"))
	}
	s.sayCaveats()

	return s.signaturesAnswer(unsigned, accepted, missing, openDays)
}

// signaturesAnswer chooses the answer for the most serious result of the comparison.
// missing describes the recorded signatures that Vault's audit log lacks.
func (s *summary) signaturesAnswer(unsigned uint64, accepted int, missing string, openDays bool) string {
	c := &s.r.Comparison
	switch unknown := c.Findings[reconcile.UnknownToken]; {
	case c.Unrecorded > 0:
		s.flag(serious, "Vault made "+humanize.Plural(c.Unrecorded, "signature", "signatures")+" that Signet's records do not account for")
		return "No: " + humanize.Plural(c.Unrecorded, "signature has", "signatures have") + " no matching record"
	case s.findings(reconcile.Kind.IndicatesMismatch) > unsigned:
		s.flag(serious, contradiction)
		return "No: the logs contradict each other"
	case unknown > 0:
		s.flag(serious, "APIs saw "+humanize.Plural(unknown, "token", "tokens")+" that Signet did not issue")
		return "No: " + humanize.Plural(unknown, "token in API logs has", "tokens in API logs have") + " no matching record"
	case unsigned > 0:
		return "No: " + missing
	case c.Unlogged > 0:
		return "Not proven: " + missing
	case c.Verdict == string(reconcile.Inconclusive) || s.partial:
		s.flag(unproven, "signatures may have been missed")
		return "Not proven, although no mismatch was found"
	case openDays:
		return "Not proven: the nightly audit has not closed every day"
	case c.Verdict != string(reconcile.Clean):
		return "No mismatch was found, but there are other findings"
	case accepted > 0:
		return "Apart from " + humanize.Plural(accepted, "accepted finding", "accepted findings") + ", no mismatch was found"
	}
	if c.AcceptedConfiguration > 0 || len(c.SilentAncestors) > 0 { // either can keep a signature out of the log
		return s.yes(", every signature in Vault's log")
	}
	return s.yes("")
}

// sayCaveats says what the comparison could not check.
func (s *summary) sayCaveats() {
	c := &s.r.Comparison
	if len(c.SilentAncestors) > 0 { // in two sentences, because only the first may fit under the answer
		s.say("Vault's audit log has no entry from %s in this period.", strings.Join(c.SilentAncestors, " or "))
		s.say("If entries were left out, an administrator there could have moved the keys and signed unnoticed (see docs/deploy/shared-vault.md).")
	}
	if c.Hashed {
		s.say("Signatures were matched by request ID and number, not by content, which Vault's log hashes.")
	}
}

// saySum adds up the recorded signatures, and compares the sum with Vault's count.
func (s *summary) saySum() {
	c := &s.r.Comparison
	if c.OtherRings > 0 { // only Signet's count would include them
		s.say("Vault logged %s. %s not compared, because signet.yaml does not list the key.",
			humanize.Plural(c.Signatures, "signature", "signatures"), humanize.Plural(c.OtherRings, "recorded signature was", "recorded signatures were"))
		return
	}

	tokens, tests := s.r.Summary.Tokens, s.r.Dimension(report.Canaries).TotalFor(string(audit.OutcomeIssued))
	recorded, logged := tokens+tests, uint64(c.Signatures) //nolint:gosec // G115: a count is not negative
	var difference, cause string
	switch {
	case logged > recorded:
		difference, cause = humanize.Thousands(logged-recorded)+" more", ", for other recorded attempts"
	case logged < recorded:
		difference, cause = humanize.Thousands(recorded-logged)+" fewer", ", at the edges of the period"
	}
	if c.Verdict == string(reconcile.Clean) && !s.partial && s.acceptedExceptions() == 0 {
		difference += cause
	}
	s.say("Signet recorded %s + %s = %s. Vault logged %s%s.", humanize.Plural(tokens, "issued token", "issued tokens"), humanize.Plural(tests, "test", "tests"),
		humanize.Plural(recorded, "signature", "signatures"), humanize.Thousands(logged), labeled(": ", difference))
}

// integrity says whether the records were edited. An intact hash chain does not show that,
// because anyone who can edit the records can recompute it.
func (s *summary) integrity() string {
	c := &s.r.Comparison
	if c.Batches > 0 {
		s.say("Vault's log has a matching record hash for %s of %s.", humanize.Thousands(c.VerifiedByHead), humanize.Plural(c.Batches, "batch of signatures", "batches of signatures"))
	}
	if c.NoAnchorChecked {
		s.say("The test signatures' hashes could not be checked. Set VAULT_TOKEN or auditor.vault.auth, and check --audit-device.")
	}

	// Removed or added records look like other findings, and an accepted finding may be an edit.
	doubtful := s.findings(reconcile.Kind.IndicatesMismatch) > 0 || s.acceptedExceptions() > c.AcceptedForeign
	isEdit := oneOf(reconcile.BadRecord, reconcile.BrokenAnchor, reconcile.BrokenChain)
	acceptedEdit := slices.ContainsFunc(c.AcceptedByActor, func(f reconcile.Row) bool { return isEdit(f.Kind) })
	switch {
	case s.isChainBroken():
		s.flag(serious, brokenChain)
		return "No: their hash chain is broken"
	case c.Findings[reconcile.BrokenAnchor] > 0:
		s.flag(serious, contradiction)
		return "No: they differ from the hashes in Vault's log"
	case c.NoAnchorChecked:
		s.flag(unproven, uncheckedEdits)
		return "Not proven"
	case c.Batches == 0:
		return "Not checked against Vault's log"
	case acceptedEdit || s.findings(isEdit) > 0:
		return "Not proven: the findings include a record that was damaged or edited"
	case doubtful || s.findings(oneOf(reconcile.NotEvaluated, reconcile.DamagedLog)) > 0:
		return "Not proven: no edit was found, but the findings leave open whether the records are complete"
	case c.WithoutHead > 0:
		s.say("Without that hash, a careful edit can go unnoticed; see “Make Vault log heads” in the manual.")
		return "Only a weaker check applied; it found no edit"
	}

	s.say("The hashes do not cover operator commands or added hash chains.")
	return s.yes(", between each hash chain's first and last signature")
}

// custody says whether any key has left Vault or can be exported from it. Vault records this
// permanently in the key's state, so the answer does not depend on how far back the log goes.
func (s *summary) custody() string {
	r := s.r
	var exposed, planned []string
	unknown := len(r.Keys.Origins) == 0
	for _, origin := range r.Keys.Origins {
		switch {
		case len(origin.Exposures) > 0:
			exposed = append(exposed, "Key "+origin.Key+" "+strings.Join(origin.Exposures, ", and "))
		case origin.From == "" || origin.AsOf.Before(r.To.Add(-logscan.MaxSilence)):
			unknown = true
		case origin.From == report.PlannedImport:
			planned = append(planned, origin.Key)
		}
	}

	requests := r.Dimension(report.KeyRequests)
	exports := requests.TotalFor(string(keychange.Exported)) + requests.TotalFor(string(keychange.BackedUp))
	switch {
	case s.findings(oneOf(reconcile.UnknownToken)) > 0:
		s.say("A token without a record may have been signed with a copy of a key.")
	case exports > 0:
		s.say("Vault logged %s.", humanize.Plural(exports, "export or backup", "exports and backups"))
	case len(exposed) > 0 || s.findings(oneOf(reconcile.Export, reconcile.Backup, reconcile.Import)) > 0:
	case unknown:
		s.flag(unproven, "the state of the keys at the end of the period is unknown")
		return "Not known for the end of the period"
	case len(planned) > 0:
		s.say("Imported: %s. %s", joinFirst(planned, 3, maxNameLen), s.apiLogs())
		return s.yes(", since their planned import")
	default:
		s.say("All keys were generated in Vault, and none can be exported. %s", s.apiLogs())
		return s.yes("")
	}

	s.flag(serious, "a key may exist outside Vault")
	s.sayFirst(exposed)
	s.say(`Anyone who has a key can sign without leaving a log entry, until "signet keys revoke" is run.`)
	return "A key may exist outside Vault"
}

func (s *summary) apiLogs() string {
	if n := s.r.Comparison.Seen; n > 0 {
		return "API logs were checked for forged tokens (" + humanize.Plural(n, "token use", "token uses") + ")."
	}
	return "No tokens in API logs were checked for forgery."
}

func (s *summary) rotation() string {
	r := s.r
	if r.Coverage.VaultLog != nil {
		s.say("Vault logged %s.", humanize.Plural(r.Summary.Rotations, "rotation", "rotations"))
	}

	var late, active []string
	for i := range r.Keys.Versions {
		v := &r.Keys.Versions[i]
		text := fmt.Sprintf("%s is %s old", versionName(v.Ring, v.Version), age(v.AgeSeconds))
		if v.State != lifecycle.Active && v.AgeLastSigned != nil {
			text = fmt.Sprintf("%s last signed at the age of %s", versionName(v.Ring, v.Version), age(v.AgeLastSigned))
		}
		switch text = "Key " + text + "; rotation is due at " + age(&v.RotationPeriodSeconds); {
		case v.AgeSeconds == nil:
		case v.Verdict != report.WithinLimits:
			late = append(late, text)
		case v.State == lifecycle.Active:
			active = append(active, text)
		}
	}
	s.sayFirst(append(late, active...))

	switch r.Summary.Keys {
	case report.WithinLimits:
		return s.yes("")
	case report.OverCryptoperiod:
		s.flag(serious, "a key exceeded the two-year cryptoperiod")
	case report.OverRotationPeriod:
		s.flag(notable, "a key exceeded its rotation period")
	case report.UnknownAge:
		s.flag(notable, "the age of a key is unknown")
		return "Not known"
	}
	return "No: " + strings.Join(s.flagged, "; ")
}

// maxNameLen is the length at which the first page cuts off a client ID.
const maxNameLen = 40

func (s *summary) recipients() string {
	d, possible := s.r.Dimension(report.TokensByClient), s.r.Dimension(report.TokensWithoutOutcome)
	named, more := 6, ""
	if possible.Total > 0 { // not flagged, because a crash leaves such tokens too
		named, more = 3, "; "+humanize.Thousands(possible.Total)+" more may have been issued"
	}

	if d.Total > 0 {
		s.say("%s.", listCounts(d, named, maxNameLen))
	}
	if possible.Total > 0 {
		s.say("Without a recorded outcome: %s.", listCounts(possible, named, maxNameLen))
	}

	switch {
	case d.Total+possible.Total == 0:
		return "No tokens were recorded"
	case d.Total == 0:
		return humanize.Plural(possible.Total, "token", "tokens") + " may have been issued"
	}

	n, prefix := len(d.Values), ""
	if d.Others != nil {
		n += d.Others.Values
		if d.Others.Untracked > 0 {
			prefix = "At least "
		}
	}
	if s.r.Comparison.Unrecorded > 0 {
		s.say("The recipient of a signature without a record is unknown.")
	}
	return prefix + humanize.Plural(n, "client", "clients") + " received " + humanize.Plural(d.Total, "token", "tokens") + more
}

func (s *summary) access() string {
	a := &s.r.Access
	var parts []string
	for _, verb := range []string{"added", "edited", "removed"} {
		if ids := a.Clients[verb]; len(ids) > 0 {
			parts = append(parts, verb+" "+nameClients(ids))
		}
	}

	if a.Partial {
		s.say("Even more clients changed than the records name.")
	}
	if a.Unnamed > 0 {
		parts = append(parts, humanize.Plural(a.Unnamed, "unnamed change", "unnamed changes"))
		s.say("For an unnamed change, such as one across a restart or of a comment, only the file's hash is known.")
	}
	if s.r.Dimension(report.ClientsFile).TotalFor("refused") > 0 {
		parts = append(parts, "a clients file was wholly or partly rejected")
	}

	if len(parts) > 0 {
		s.say("For the details, see “List changes to access” in the manual.")
	}
	if !a.Since.IsZero() {
		s.say("The records show no configuration from before %s.", htmlpage.Timestamp(a.Since))
	}
	if n := s.r.Comparison.Actions.Changes; n > 0 {
		s.say("Apart from any findings, Vault logged %s to Signet's keys, policies or credentials.", humanize.Plural(n, "change", "changes"))
	}
	return cmp.Or(strings.Join(parts, "; "), "No change to the clients was recorded")
}

// nameClients quotes the first few IDs, because an ID such as "orders" reads as a plain word.
func nameClients(ids []string) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = "“" + htmlpage.Display(id, maxNameLen) + "”"
	}
	if len(ids) == 1 {
		return "the client " + names[0]
	}
	return "the clients " + joinFirst(names, 3, math.MaxInt)
}

func (s *summary) revocations() string {
	r, sum := s.r, &s.r.Summary
	keys, logouts := splitLogouts(r.Keys.Revoked)

	s.flagCount(notable, uint64(len(keys)), "key version was revoked", "key versions were revoked")
	s.flagCount(notable, sum.Emergencies-min(sum.Emergencies, sum.RevokedKeys), "emergency key change was made", "emergency key changes were made")
	if len(s.flagged) == 0 { // the logs may not show which version a command revoked
		s.flagCount(notable, r.Dimension(report.Commands).TotalFor(audit.KeysRevoke), "key revocation was requested", "key revocations were requested")
	}
	s.flagCount(notable, uint64(len(logouts)), "logout of all users", "logouts of all users")
	if len(logouts) == 0 { // only Vault's log shows whether a command took effect
		s.flagCount(notable, r.Dimension(report.Commands).TotalFor(audit.SessionsRevokeAll), "logout of all users was requested", "logouts of all users were requested")
	}
	s.flagCount(notable, sum.Revocations-sum.Logouts, "client-wide session revocation was requested", "client-wide session revocations were requested")
	s.flagCount(notable, sum.RevocationsFailed, "revocation was not confirmed", "revocations were not confirmed")

	s.sayFirst(describeRevoked(slices.Concat(keys, logouts)))
	if d := r.Dimension(report.Revoked); sum.Logouts > 0 {
		s.say("Logout requests: %s for one session, %s for one token, and %s for all sessions of a user.",
			humanize.Thousands(d.TotalFor("session")), humanize.Thousands(d.TotalFor("token")), humanize.Thousands(d.TotalFor("subject")))
	}
	return cmp.Or(strings.Join(s.flagged, "; "), "No key revocation was recorded")
}

// splitLogouts separates the revoked keys from the logouts of all users. It returns each logout
// once, even if it retired several versions of the MAC key.
func splitLogouts(revoked []report.RevokedKey) (keys, logouts []report.RevokedKey) {
	for _, k := range revoked {
		if k.Logout {
			logouts = append(logouts, k)
		} else {
			keys = append(keys, k)
		}
	}
	return keys, slices.CompactFunc(logouts, func(a, b report.RevokedKey) bool { return a.Time.Equal(b.Time) })
}

func describeRevoked(revoked []report.RevokedKey) (sentences []string) {
	for _, k := range revoked {
		text := "Key " + versionName(k.Ring, k.Version)
		if k.Logout {
			text = "All users were logged out"
		}
		text += " at " + htmlpage.Timestamp(k.Time)
		if k.StatedReason != "" {
			text += ", with the reason “" + htmlpage.Display(k.StatedReason, 80) + "”"
		}
		sentences = append(sentences, text)
	}
	return sentences
}

// reuse flags reused refresh tokens. A reuse is serious only if its session survived, because
// phones and Redis restarts cause reuse routinely, and readers would learn to ignore red.
func (s *summary) reuse() {
	late, survived := &s.r.LateRetries, &s.r.SurvivedReuse
	if survived.Events > 0 {
		s.flagCount(serious, survived.Events, "refresh token was reused without ending its session", "refresh tokens were reused without ending their sessions")
		s.say("Session %s received a token after its refresh token was reused.", htmlpage.Display(survived.SID, maxNameLen))
	}
	if n := s.r.Summary.Reuse - late.Events - survived.Events; n > 0 {
		s.flagCount(notable, n, "refresh token was reused", "refresh tokens were reused")
		s.say("Reuse suggests that a token was stolen, so Signet revokes its session.")
	}
	if late.Events > 0 {
		s.flagCount(notable, late.Sessions.Total, "session reused its previous refresh token", "sessions reused their previous refresh token")
		s.say("A late retry reuses the previous token, but theft can look the same, so Signet revokes the session. Sessions by client: %s.", listCounts(&late.Sessions, 3, maxNameLen))
	}
}

func (s *summary) other() string {
	r, sum := s.r, &s.r.Summary
	unanswered := func(k reconcile.Kind) bool {
		return k.IndicatesMisuse() && !k.IndicatesMismatch() && k != reconcile.BrokenChain && k != reconcile.UnknownToken
	}

	if n := s.findings(unanswered); n > 0 {
		s.flag(serious, humanize.Plural(n, "finding suggests", "findings suggest")+" misuse of Vault, Redis or the records")
		s.current.SectionID = "findings"
	}
	if i := slices.IndexFunc(r.Comparison.TimelineByActor, func(f reconcile.Row) bool { return unanswered(f.Kind) }); i >= 0 {
		s.say("First finding: %s.", htmlpage.Display(r.Comparison.TimelineByActor[i].Description, 160))
	}
	if n := r.Comparison.AcceptedConfiguration; n > 0 {
		s.flag(notable, humanize.Plural(n, "accepted finding", "accepted findings")+" about Vault's configuration")
		s.current.SectionID = "findings"
	}

	s.reuse()
	s.flagCount(serious, sum.OtherSecurity, "suspicious refresh was detected", "suspicious refreshes were detected")
	var outages uint64
	for _, kind := range report.OutageAlarms {
		outages += r.Dimension(report.RingsSeen).TotalFor(kind)
	}
	s.flagCount(notable, outages, "alarm indicates an outage of Vault or Redis", "alarms indicate an outage of Vault or Redis")
	s.flagCount(serious, sum.Alarms-sum.CanariesFailed-outages, "alarm was raised about keys or lost records", "alarms were raised about keys or lost records")

	if all := &r.Interruptions; all.Len() > 0 {
		length := duration.Short(all.Longest.To.Sub(all.Longest.From) + time.Second) // a single failure is not 0 seconds
		s.flag(notable, humanize.Plural(all.Len(), "interruption of signing (about ", "interruptions of signing (the longest about ")+length+")")
	}

	s.say("Recorded: %s, %s, %s. Outages and rate limits are not counted here.", humanize.Plural(sum.CommandsFailed, "failed operator command", "failed operator commands"),
		humanize.Plural(sum.Rejected, "invalid or forbidden request", "invalid or forbidden requests"), humanize.Plural(sum.AuthenticationFailed, "failed authentication", "failed authentications"))
	return cmp.Or(strings.Join(s.flagged, "; "), "No alarms or security events were recorded")
}
