package page

import (
	"cmp"
	"fmt"
	"strings"

	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/report"
	"signet/audit"
	"signet/internal/grouped"
	"signet/internal/htmlpage"
)

// A clause is one part of the verdict sentence. Its CSS class is "good", "warn" or "bad".
type clause struct{ text, class string }

// verdict summarizes r in one sentence, followed by any caveat. It is green only if the
// issuance records agree with Vault's audit log and nothing needs attention.
func verdict(r *report.Report) *htmlpage.Verdict {
	comparison, concerns := comparisonClause(r), listConcerns(r)
	if caveat := r.Comparison.Caveat; caveat != "" {
		comparison.text += ". " + caveat
	}
	v := &htmlpage.Verdict{Class: comparison.class}
	if len(concerns) == 0 {
		v.Text = fmt.Sprintf("No key revocations or security events were recorded; %s.", comparison.text)
		return v
	}
	texts := make([]string, len(concerns))
	for i, c := range concerns {
		texts[i] = c.text
		if v.Class != "bad" {
			v.Class = c.class
		}
	}
	v.Text = fmt.Sprintf("Review needed: %s; %s.", joinClauses(texts), comparison.text)
	return v
}

func comparisonClause(r *report.Report) clause {
	c := &r.Comparison
	switch reconcile.Verdict(c.Verdict) {
	case reconcile.Clean:
		return clause{"the issuance records agree with Vault's audit log" + acceptedSuffix(c), "good"}
	case reconcile.Found:
		return clause{describeAgreement(c), "bad"}
	case reconcile.Inconclusive:
		return clause{"the comparison with Vault's audit log was inconclusive", "warn"}
	}
	return clause{"the issuance records were not compared with Vault's audit log", "warn"}
}

// describeAgreement says whether the two logs agree when c has findings. The logs can agree
// even then, because many findings, such as a new root token, do not involve the issuance
// records.
func describeAgreement(c *report.Comparison) string {
	switch {
	case logsDisagree(c):
		return "the issuance records do not agree with Vault's audit log"
	case c.Findings[reconcile.NotEvaluated]+c.Findings[reconcile.DamagedLog] > 0:
		return "part of the comparison with Vault's audit log was inconclusive"
	}
	return "no mismatch was found between the issuance records and Vault's audit log" + acceptedSuffix(c)
}

func logsDisagree(c *report.Comparison) bool {
	for kind, n := range c.Findings {
		if n > 0 && kind.IndicatesMismatch() {
			return true
		}
	}
	return c.Unrecorded > 0
}

// listConcerns returns a clause for each issue that needs attention, starting with key
// exposure. Each clause has the class "warn" or "bad".
func listConcerns(r *report.Report) (all []clause) {
	add := func(applies bool, text, class string) {
		if applies {
			all = append(all, clause{text, class})
		}
	}
	count := func(n uint64, singular, plural, class string) { add(n > 0, grouped.Plural(n, singular, plural), class) }
	s := &r.Summary
	add(exposureCard(r).Class == "bad", "a key may exist outside Vault", "bad")
	add(s.Chain == report.ChainBroken, "the hash chain of the records is broken", "bad")
	add(s.Chain == report.ChainNone, "no records cover this period", "warn")
	count(s.RevokedKeys, "key version was revoked", "key versions were revoked", "warn")
	// If the logs do not show which versions were revoked, fall back to other evidence of a
	// key revocation.
	if s.RevokedKeys == 0 {
		count(s.Emergencies, "emergency key change was made", "emergency key changes were made", "warn")
		add(s.Emergencies == 0 && r.Dimension(report.Commands).TotalFor(audit.KeysRevoke) > 0, "an operator ran signet keys revoke", "warn")
	}
	count(s.Reuse, "refresh token was reused", "refresh tokens were reused", "bad")
	count(s.OtherSecurity, "suspicious refresh was detected", "suspicious refreshes were detected", "bad")
	count(s.Alarms, "alarm was raised", "alarms were raised", "bad")
	count(s.Revocations-s.Logouts, "client-wide session revocation was recorded", "client-wide session revocations were recorded", "warn")
	add(s.Keys == report.OverCryptoperiod, "a key exceeded its cryptoperiod", "bad")
	add(s.Keys == report.OverRotationPeriod, "a key exceeded its rotation period", "warn")
	// If the logs disagree, the comparison clause already implies that there are findings,
	// so mention them only if there is no other concern.
	found := reconcile.Verdict(r.Comparison.Verdict) == reconcile.Found
	add(found && (len(all) == 0 || !logsDisagree(&r.Comparison)), "reconciliation reported findings", "bad")
	return all
}

// joinClauses joins one or more texts as "a, b and c".
func joinClauses(texts []string) string {
	last := len(texts) - 1
	if last == 0 {
		return texts[0]
	}
	return strings.Join(texts[:last], ", ") + " and " + texts[last]
}

// eventSection lists revoked keys and other events that need review.
func eventSection(r *report.Report) htmlpage.Section {
	s := htmlpage.Section{ID: "events", Title: "Revocations and security events"}
	for _, t := range []htmlpage.Table{revokedTable(r.Keys.Revoked), eventTable(&r.Events)} {
		if len(t.Rows) > 0 {
			s.Tables = append(s.Tables, t)
		}
	}
	var lead []string
	if len(s.Tables) == 0 {
		lead = append(lead, "The issuance records contain no revocations or security events that need review.")
	}
	if r.Summary.Alarms+r.Summary.Emergencies > 0 && r.Coverage.VaultLog != nil {
		lead = append(lead, `Changes made in Vault are listed under "Key rotations and other changes".`)
	}
	if r.Summary.Logouts > 0 {
		lead = append(lead, "Logouts that clients requested are not listed.")
	}
	s.Lead = strings.Join(lead, " ")
	return s
}

func revokedTable(keys []report.RevokedKey) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Revoked keys", Head: htmlpage.TextColumns("Key version", "kid", "Revoked (UTC)", "OS user", "Vault identity", "Reason"),
		Note: "Signet rejects all tokens signed with these keys. An API may accept them until it refreshes the JWKS.",
	}
	for _, k := range keys {
		orUnknown := func(text string) htmlpage.Field { return untrustedField(cmp.Or(text, "unknown"), maxActorLen) }
		name := htmlpage.Field{Text: versionName(k.Ring, k.Version), Class: "bad"}
		reason := cmp.Or(k.StatedReason, "unknown")
		if k.User != "" { // the command's record was among the inputs
			reason = cmp.Or(k.StatedReason, "none given")
		}
		t.Rows = append(t.Rows, newRow(name, htmlpage.Code(cmp.Or(k.KID, "unknown")), k.Time, orUnknown(k.User), orUnknown(k.Actor), untrustedField(reason, 300)))
	}
	return t
}

func versionName(ring string, version int) string {
	return fmt.Sprintf("%s v%d", htmlpage.Display(ring, 60), version)
}
