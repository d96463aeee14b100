package page

import (
	"cmp"
	"slices"
	"strings"

	"signet/admin/auditor/keychange"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/report"
	"signet/internal/grouped"
	"signet/internal/htmlpage"
)

// summarySections returns the executive summary, which is written for an approver who is
// not familiar with Signet.
func summarySections(r *report.Report) []htmlpage.Section {
	s := htmlpage.Section{
		ID: "reconciliation", Title: "Reconciliation",
		Lead: "Signet issues the tokens that services and users authenticate with. For each token, Signet writes an issuance record, and Vault " +
			"then signs the token with a key that is held in Vault. Vault keeps an independent audit log. This report reconciles the issuance records with that log.",
		Cards:  []htmlpage.Card{comparisonCard(&r.Comparison), periodCard(r), signatureCard(&r.Comparison), exposureCard(r), apiLogCard(&r.Comparison), acceptedCard(&r.Comparison)},
		Tables: []htmlpage.Table{originTable(r.Keys.Origins)},
	}
	if accepted := r.Comparison.AcceptedByActor; len(accepted) > 0 {
		s.Tables = slices.Insert(s.Tables, 0, acceptedTable(accepted))
	}
	limits := htmlpage.Section{ID: "limits", Title: "Limitations of this report", Notes: []string{
		"An attacker who steals a copy of Vault's storage may be able to sign tokens outside Vault. Such a token appears only in the log of an API that accepted it.",
		"This report cannot detect deletions by someone who has write access to both logs, or activity that took place while Vault's audit logging was disabled.",
		"The logs cannot show tampering by an administrator of a Signet host or of Redis, such as issuing a token that differs from its record or undoing a logout.",
		"The logs cannot show whether a token went to the legitimate client or to an attacker with the client's secret.",
	}}
	return []htmlpage.Section{s, limits}
}

func comparisonCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Records and audit log"}
	switch reconcile.Verdict(c.Verdict) {
	case reconcile.Clean:
		card.Value, card.Class = "agree", "good"
		card.Details = []string{"every signature has an issuance record, and every issued token has a signature" + acceptedSuffix(c)}
	case reconcile.Found:
		card.Value, card.Class = "FINDINGS", "bad"
		if logsDisagree(c) {
			card.Value = "DISAGREE"
		}
		for _, kind := range reconcile.Kinds {
			if n := c.Findings[kind]; n > 0 {
				card.Details = append(card.Details, kindLabel(kind)+": "+grouped.Thousands(n))
			}
		}
		card.Details = append(card.Details, "see the Findings section")
	case reconcile.Inconclusive:
		card.Value, card.Class = "inconclusive", "warn"
	default:
		card.Value, card.Class = "not compared", "warn"
	}
	if c.Reason != "" {
		card.Details = append(card.Details, htmlpage.Display(c.Reason, 300))
	}
	return card
}

func acceptedSuffix(c *report.Comparison) string {
	if len(c.Accepted) == 0 {
		return ""
	}
	return ", apart from the accepted findings"
}

// periodCard shows the period that the reconciliation verdict covers. If the logs were not
// compared, it shows the period of the report's counts.
func periodCard(r *report.Report) htmlpage.Card {
	from, to := cmp.Or(r.Comparison.From, r.From), cmp.Or(r.Comparison.To, r.To)
	if from.IsZero() || to.IsZero() {
		return htmlpage.Card{Name: "Period", Value: "none", Class: "warn", Details: []string{"no activity was recorded"}}
	}
	if to.Before(from) {
		return htmlpage.Card{Name: "Period", Value: "none", Class: "warn", Details: []string{"the logs do not cover the period"}}
	}
	return htmlpage.Card{Name: "Period", Value: htmlpage.Age(to.Sub(from)), Details: []string{"from " + htmlpage.Timestamp(from), "to " + htmlpage.Timestamp(to)}}
}

func signatureCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Signatures in Vault's audit log", Value: "not compared", Class: "warn"}
	if c.From.IsZero() { // nothing was compared
		return card
	}
	card.Value, card.Class = grouped.Thousands(c.Signatures), ""
	card.Details = []string{grouped.Plural(c.IntentRecords, "issuance record", "issuance records") + ", for tokens and test signatures"}
	if c.Unrecorded > 0 {
		card.Class = "bad"
		card.Details = append(card.Details, grouped.Plural(c.Unrecorded, "signature", "signatures")+" without a matching issuance record")
	} else if c.IntentRecords > c.Signatures {
		card.Details = append(card.Details, "records outnumber signatures because failed attempts are also recorded")
	}
	return card
}

// exposureCard shows whether any key has left Vault or can be exported from it. Vault
// records this permanently in the key's state, so the result does not depend on how far
// back the audit log goes.
func exposureCard(r *report.Report) htmlpage.Card {
	card := htmlpage.Card{Name: "Key exposure outside Vault"}
	var exposed, planned, unknown []string
	for i := range r.Keys.Origins {
		origin := &r.Keys.Origins[i]
		key := htmlpage.Display(origin.Key, 60)
		switch {
		case len(origin.Exposures) > 0:
			exposed = append(exposed, key+" "+strings.Join(origin.Exposures, ", and "))
		case origin.From == "" || origin.AsOf.Before(r.To.Add(-logscan.MaxSilence)):
			unknown = append(unknown, key)
		case origin.From == report.PlannedImport:
			planned = append(planned, key)
		}
	}
	requests := r.Dimension(report.KeyRequests)
	if exports := requests.TotalFor(string(keychange.Exported)) + requests.TotalFor(string(keychange.BackedUp)); exports > 0 {
		exposed = append(exposed, grouped.Plural(exports, "export or backup", "exports and backups")+" in Vault's audit log")
	}
	switch {
	case len(exposed) > 0:
		card.Value, card.Class, card.Details = "YES", "bad", exposed
	case r.Comparison.Findings[reconcile.UnknownToken] > 0:
		card.Value, card.Class, card.Details = "POSSIBLY", "bad", []string{"an API accepted a token that Signet did not issue"}
	case len(unknown) > 0 || len(r.Keys.Origins) == 0:
		card.Value, card.Class, card.Details = "unknown", "warn", []string{"the state of some keys at the end of the period could not be determined from Vault or its audit log"}
	case len(planned) > 0:
		card.Value, card.Details = "planned import only", []string{"imported: " + strings.Join(planned, ", ")}
	default:
		card.Value, card.Class, card.Details = "no", "good", []string{"all keys were generated in Vault, and none is exportable"}
	}
	return card
}

func apiLogCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Tokens in API logs", Value: grouped.Plural(c.Seen, "use", "uses")}
	switch unknown := c.Findings[reconcile.UnknownToken]; {
	case unknown > 0:
		card.Class, card.Details = "bad", []string{grouped.Thousands(unknown) + " not issued by Signet"}
	case c.Seen == 0:
		card.Value, card.Details = "not compared", []string{"provide API logs with --seen"}
	case reconcile.Verdict(c.Verdict) == reconcile.Clean:
		card.Class, card.Details = "good", []string{"every token from this period has an issuance record" + acceptedSuffix(c)}
	}
	return card
}

func acceptedCard(c *report.Comparison) htmlpage.Card {
	if len(c.Accepted) == 0 {
		return htmlpage.Card{Name: "Accepted findings", Value: "none", Details: []string{"nothing was excluded with --accept"}}
	}
	return htmlpage.Card{Name: "Accepted findings", Value: grouped.Thousands(len(c.Accepted)), Class: "warn", Details: []string{"these findings do not affect the verdict"}}
}

func acceptedTable(accepted []reconcile.Row) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Accepted findings",
		Head:    slices.Concat(htmlpage.TextColumns("First (UTC)"), htmlpage.NumberColumns("Count"), htmlpage.TextColumns("Finding", "Performed by", "Accepted by", "Reason")),
		Note:    `Names and reasons are quoted from the --accept file. The name comes from a "# accepted by NAME" line in that file.`,
	}
	for i := range accepted {
		r := &accepted[i]
		actor := actorField(r.Actor, r.Address)
		if r.Address != "" {
			actor.Text += ": " + htmlpage.Display(r.Request, 120)
		}
		t.Rows = append(t.Rows, newRow(
			r.First, r.Count, untrustedField(r.Description, 300), actor, untrustedField(cmp.Or(r.AcceptedBy, "not specified"), 80), untrustedField(cmp.Or(r.Reason, "no reason given"), 300),
		))
	}
	return t
}

var originLabels = map[string]string{
	"": "unknown", report.CreatedInVault: "generated in Vault", report.PlannedImport: "imported, as declared in signet.yaml", report.Import: "imported", report.Backup: "restored from a backup",
}

func originTable(all []report.Origin) htmlpage.Table {
	t := htmlpage.Table{Caption: "Key origins", Head: htmlpage.TextColumns("Key", "Origin", "Outside Vault", "Source")}
	for i := range all {
		origin := &all[i]
		outside, source := htmlpage.Plain("never"), sourceLabels[origin.Source]+", "+htmlpage.Timestamp(origin.AsOf)
		switch {
		case len(origin.Exposures) > 0:
			outside = htmlpage.Field{Text: strings.Join(origin.Exposures, ", and "), Class: "bad"}
		case origin.From == report.PlannedImport:
			outside = htmlpage.Plain("before import")
		case origin.From == "":
			outside, source = htmlpage.Field{Text: "unknown", Class: "warn"}, ""
		}
		t.Rows = append(t.Rows, newRow(untrustedField(origin.Key, 60), originLabels[origin.From], outside, source))
	}
	return t
}
