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

// boardSections are the first page, for a reader who has never seen Signet and has to sign.
func boardSections(r *report.Report) []htmlpage.Section {
	verdict := htmlpage.Section{
		ID: "verdict", Title: "Verdict",
		Lead: "Signet issues the tokens by which services and users prove who they are. It writes an issuance record of each, and has Vault " +
			"sign it with a key that stays there. Vault keeps a log of its own. This report compares the two.",
		Cards:  []htmlpage.Card{verdictCard(&r.Comparison), periodCard(r), signatureCard(&r.Comparison), outsideCard(r), seenCard(&r.Comparison), exceptionCard(&r.Comparison)},
		Tables: []htmlpage.Table{originTable(r.Keys.Origins)},
	}
	if len(r.Comparison.Accepted) > 0 {
		verdict.Tables = slices.Insert(verdict.Tables, 0, exceptionTable(r.Comparison.Accepted))
	}
	limits := htmlpage.Section{ID: "limits", Title: "What no log can show", Notes: []string{
		"A token that was signed outside Vault, with a key from a stolen copy of its storage. It shows only in the log of an API that accepted it.",
		"What a writer of both logs has removed, and what Vault did while it logged nothing.",
		"What an administrator of a Signet host or of Redis changed there, such as a token other than its record says, or a logout undone.",
		"Whether a client that got a token was its rightful owner, or a thief of its secret.",
	}}
	return []htmlpage.Section{verdict, limits}
}

func verdictCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Records and logs"}
	switch reconcile.Verdict(c.Verdict) {
	case reconcile.Clean:
		card.Value, card.Class = "agree", "good"
		card.Details = []string{"every signature has its record, and every issued token its signature" + butExceptions(c)}
	case reconcile.Found:
		card.Value, card.Class = "DISAGREE", "bad"
		for _, kind := range reconcile.Kinds {
			if n := c.Findings[kind]; n > 0 {
				card.Details = append(card.Details, spaced(kind)+": "+grouped.Thousands(n))
			}
		}
		card.Details = append(card.Details, "listed under Findings")
	case reconcile.Inconclusive:
		card.Value, card.Class = "not proven", "warn"
	default:
		card.Value, card.Class = "not compared", "warn"
	}
	if c.Why != "" {
		card.Details = append(card.Details, htmlpage.Display(c.Why, 300))
	}
	return card
}

func butExceptions(c *report.Comparison) string {
	if len(c.Accepted) == 0 {
		return ""
	}
	return ", but for the exceptions"
}

// periodCard has the time that the verdict is about, or else that of the counts.
func periodCard(r *report.Report) htmlpage.Card {
	from, to := cmp.Or(r.Comparison.From, r.From), cmp.Or(r.Comparison.To, r.To)
	if from.IsZero() || to.IsZero() {
		return htmlpage.Card{Name: "Period", Value: "nothing", Class: "warn", Details: []string{"nothing was counted"}}
	}
	return htmlpage.Card{Name: "Period", Value: htmlpage.Age(max(0, to.Sub(from))), Details: []string{"from " + htmlpage.Timestamp(from), "to " + htmlpage.Timestamp(to)}}
}

func signatureCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Signatures in Vault's log", Value: "not compared", Class: "warn"}
	if c.From.IsZero() { // nothing was compared
		return card
	}
	card.Value, card.Class = grouped.Thousands(c.Signatures), ""
	card.Details = []string{htmlpage.Plural(c.Declarations, "issuance record", "issuance records") + ", of tokens and trial signatures"}
	if c.Undeclared > 0 {
		card.Class = "bad"
		card.Details = append(card.Details, htmlpage.Plural(c.Undeclared, "signature", "signatures")+" that no record declares")
	} else if c.Declarations > c.Signatures {
		card.Details = append(card.Details, "there are more, for an attempt that failed has one too")
	}
	return card
}

// outsideCard says whether a key was or can be outside Vault. Vault shows that for ever in the state of a key, so it does not
// matter where its log begins.
func outsideCard(r *report.Report) htmlpage.Card {
	card := htmlpage.Card{Name: "Was a key outside Vault?"}
	var exposed, planned, unknown []string
	for i := range r.Keys.Origins {
		origin := &r.Keys.Origins[i]
		key := htmlpage.Display(origin.Key, 60)
		switch {
		case len(origin.Exposures) > 0:
			exposed = append(exposed, key+" "+strings.Join(origin.Exposures, ", and "))
		case origin.From == "" || origin.AsOf.Before(r.To.Add(-logscan.MaxSilent)):
			unknown = append(unknown, key)
		case origin.From == report.PlannedImport:
			planned = append(planned, key)
		}
	}
	requests := r.Dimension(report.KeyRequests)
	if taken := requests.Of(string(keychange.Exported)) + requests.Of(string(keychange.BackedUp)); taken > 0 {
		exposed = append(exposed, htmlpage.Plural(taken, "export or backup", "exports and backups")+" in Vault's log")
	}
	switch {
	case len(exposed) > 0:
		card.Value, card.Class, card.Details = "YES", "bad", exposed
	case r.Comparison.Findings[reconcile.UnknownToken] > 0:
		card.Value, card.Class, card.Details = "POSSIBLY", "bad", []string{"an API accepted a token that Signet did not issue"}
	case len(unknown) > 0 || len(r.Keys.Origins) == 0:
		card.Value, card.Class, card.Details = "not known", "warn", []string{"neither Vault nor its log has shown every key at the end of the period"}
	case len(planned) > 0:
		card.Value, card.Details = "only as planned", []string{"imported: " + strings.Join(planned, ", ")}
	default:
		card.Value, card.Class, card.Details = "no", "good", []string{"Vault made each key, and lets none out"}
	}
	return card
}

func seenCard(c *report.Comparison) htmlpage.Card {
	card := htmlpage.Card{Name: "Tokens in the logs of APIs", Value: htmlpage.Plural(c.Seen, "use", "uses")}
	switch unknown := c.Findings[reconcile.UnknownToken]; {
	case unknown > 0:
		card.Class, card.Details = "bad", []string{grouped.Thousands(unknown) + " that Signet did not issue"}
	case c.Seen == 0:
		card.Value, card.Details = "not compared", []string{"give these logs with --seen"}
	case reconcile.Verdict(c.Verdict) == reconcile.Clean:
		card.Class, card.Details = "good", []string{"each token of this period has its record" + butExceptions(c)}
	}
	return card
}

func exceptionCard(c *report.Comparison) htmlpage.Card {
	if len(c.Accepted) == 0 {
		return htmlpage.Card{Name: "Exceptions", Value: "none", Details: []string{"no finding was excused"}}
	}
	return htmlpage.Card{Name: "Exceptions", Value: grouped.Thousands(len(c.Accepted)), Class: "warn", Details: []string{"accepted, and so not in the verdict"}}
}

func exceptionTable(accepted []reconcile.Row) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Exceptions",
		Head:    slices.Concat(htmlpage.TextColumns("First (UTC)"), htmlpage.NumberColumns("Count"), htmlpage.TextColumns("Found", "Done by", "Accepted by", "Reason")),
		Note:    `Names and reasons are as the file of --accept has them. A line "# accepted by NAME" in it gives the name.`,
	}
	for i := range accepted {
		r := &accepted[i]
		by := r.Identity
		if r.Address != "" {
			by += " from " + r.Address + ": " + r.Request
		}
		t.Rows = append(t.Rows, row(
			r.First, r.Count, foreign(r.Description, 300), foreign(by, 260), foreign(cmp.Or(r.AcceptedBy, "not named"), 80), foreign(cmp.Or(r.Reason, "no reason was given"), 300),
		))
	}
	return t
}

var origins = map[string]string{
	"": "not known", report.MadeInVault: "made in Vault", report.PlannedImport: "imported, as signet.yaml says", report.Import: "imported", report.Backup: "a backup",
}

func originTable(all []report.Origin) htmlpage.Table {
	t := htmlpage.Table{Caption: "Where each key came from", Head: htmlpage.TextColumns("Key", "Came from", "Outside Vault", "Told by")}
	for i := range all {
		origin := &all[i]
		outside, source := htmlpage.Plain("never"), sources[origin.Source]+", "+htmlpage.Timestamp(origin.AsOf)
		switch {
		case len(origin.Exposures) > 0:
			outside = htmlpage.Field{Text: strings.Join(origin.Exposures, ", and "), Class: "bad"}
		case origin.From == report.PlannedImport:
			outside = htmlpage.Plain("before its import")
		case origin.From == "":
			outside, source = htmlpage.Field{Text: "not known", Class: "warn"}, ""
		}
		t.Rows = append(t.Rows, row(foreign(origin.Key, 60), origins[origin.From], outside, source))
	}
	return t
}
