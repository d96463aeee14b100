package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/keychange"
	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/report"
	"signet/audit"
	"signet/internal/grouped"
	"signet/internal/htmlpage"
	"signet/vaultkeys/lifecycle"
)

// newRow builds a table row from strings, numbers, times and fields.
func newRow(values ...any) []htmlpage.Field {
	out := make([]htmlpage.Field, 0, len(values))
	for _, v := range values {
		switch v := v.(type) {
		case htmlpage.Field:
			out = append(out, v)
		case time.Time:
			out = append(out, htmlpage.At(v))
		case int:
			out = append(out, htmlpage.Number(v))
		case uint64:
			out = append(out, htmlpage.Number(v))
		default:
			out = append(out, htmlpage.Plain(fmt.Sprint(v)))
		}
	}
	return out
}

// untrustedField returns a table field for a string that a Signet client or a Vault user
// controls. The string is sanitized for display and truncated to the given limit.
func untrustedField(text string, limit int) htmlpage.Field {
	return htmlpage.Plain(htmlpage.Display(text, limit))
}

// omittedNote returns the footnote for a table that omits its n earliest entries.
func omittedNote(n int) string {
	if n == 0 {
		return ""
	}
	return grouped.Plural(n, "earlier entry is", "earlier entries are") + " counted but not listed."
}

// countTable returns a table that lists the total for each value of d. Values longer than
// the limit are truncated.
func countTable(d *report.Dimension, limit int, caption, valueHeading, countHeading string) htmlpage.Table {
	t := htmlpage.Table{Caption: caption, Head: append(htmlpage.TextColumns(valueHeading), htmlpage.NumberColumns(countHeading)...)}
	for _, v := range d.Values {
		t.Rows = append(t.Rows, newRow(untrustedField(v.Value, limit), v.Total))
	}
	if d.Others != nil {
		t.Rows = append(t.Rows, newRow("others", d.Others.Total))
	}
	return t
}

var verdictLabels = map[report.AgeVerdict]struct{ text, class string }{
	report.WithinLimits:       {"OK", "good"},
	report.UnknownAge:         {"age unknown", "warn"},
	report.OverRotationPeriod: {"rotation period exceeded", "warn"},
	report.OverCryptoperiod:   {"CRYPTOPERIOD EXCEEDED", "bad"},
}

var sourceLabels = map[report.Source]string{
	report.FromVault: "Vault", report.FromLog: "Vault's audit log", report.FromRecords: "issuance records",
}

func seconds(n int64) time.Duration { return time.Duration(n) * time.Second }

func ageSection(k *report.Keys) htmlpage.Section {
	t := htmlpage.Table{
		Caption: "Key versions",
		Head:    htmlpage.TextColumns("Key version", "State", "Created (UTC)", "Age", "Rotation period", "Last token", "Age at last token", "Verdict", "Source"),
	}
	var bars []htmlpage.AgeItem
	for i := range k.Versions {
		v := &k.Versions[i]
		t.Rows = append(t.Rows, ageRow(v))
		if v.AgeSeconds != nil {
			bars = append(bars, ageBar(v))
		}
	}
	return htmlpage.Section{
		ID: "ages", Title: "Key ages", Wide: true,
		Lead: "Each key version's age is compared with its ring's rotation period and with the cryptoperiod, the two-year limit on signing with one key (NIST SP 800-57). " +
			"A version that no longer signs is evaluated by the age it had when it signed its last token.",
		Legend: htmlpage.AgeLegend, Tables: []htmlpage.Table{t},
		Plot: htmlpage.Ages("ages-plot", "Key ages compared with the cryptoperiod", bars, seconds(k.CryptoperiodSeconds), "cryptoperiod"),
	}
}

func ageRow(v *report.VersionAge) []htmlpage.Field {
	age := func(n *int64) string {
		if n == nil {
			return "unknown"
		}
		return htmlpage.Age(seconds(*n))
	}
	lastToken, ageLastSigned := htmlpage.Plain("none recorded"), ""
	if !v.LastSigned.IsZero() {
		lastToken, ageLastSigned = htmlpage.At(v.LastSigned), age(v.AgeLastSigned)
	}
	source := sourceLabels[v.Source]
	if !v.AsOf.IsZero() {
		source += ", " + htmlpage.Timestamp(v.AsOf)
	}
	return newRow(
		versionName(v.Ring, v.Version), cmp.Or(stateOf(v), "not listed"), v.CreatedAt, age(v.AgeSeconds),
		htmlpage.Age(seconds(v.RotationPeriodSeconds)), lastToken, ageLastSigned, versionVerdict(v), source,
	)
}

func stateOf(v *report.VersionAge) string {
	if v.Revoked {
		return string(lifecycle.Revoked)
	}
	return string(v.State)
}

// versionVerdict returns the field that shows v's age verdict. A revoked version is marked
// as revoked and is never shown as OK.
func versionVerdict(v *report.VersionAge) htmlpage.Field {
	label := verdictLabels[v.Verdict]
	switch {
	case !v.Revoked:
		return htmlpage.Field{Text: label.text, Class: label.class}
	case v.Verdict == report.WithinLimits || v.Verdict == report.UnknownAge:
		return htmlpage.Field{Text: "REVOKED", Class: "bad"}
	}
	return htmlpage.Field{Text: "REVOKED; " + label.text, Class: "bad"}
}

// ageBar returns the bar that represents v in the age chart. The age of v must be known.
func ageBar(v *report.VersionAge) htmlpage.AgeItem {
	class := verdictLabels[v.Verdict].class
	mayStillSign := !v.Revoked && (v.State == lifecycle.Active || v.State == lifecycle.Published)
	if v.Verdict == report.WithinLimits && !mayStillSign {
		class = "idle" // the version no longer signs, so its current age does not matter
	}
	return htmlpage.AgeItem{
		Name: v.Ring, Suffix: strings.TrimSpace(fmt.Sprintf("v%d %s", v.Version, stateOf(v))), Age: seconds(*v.AgeSeconds),
		Limit: seconds(v.RotationPeriodSeconds), Class: class, Verdict: versionVerdict(v).Text,
	}
}

func findingSection(c *report.Comparison) htmlpage.Section {
	timeline := htmlpage.Table{
		Caption: "Findings by actor and action",
		Head: slices.Concat(htmlpage.TextColumns("Finding", "First (UTC)", "Last (UTC)"), htmlpage.NumberColumns("Count"),
			htmlpage.TextColumns("Description", "Actor", "Request or replica", "First request ID")),
		Note: "With --format json, the report lists the first 500 findings individually, along with the IDs that you can use with --accept.",
	}
	advice := htmlpage.Table{Caption: "Recommended actions", Head: htmlpage.TextColumns("Finding", "Action")}
	for i := range c.TimelineByActor {
		r := &c.TimelineByActor[i]
		kind := htmlpage.Field{Text: kindLabel(r.Kind), Class: "warn"}
		if r.Kind.IndicatesMisuse() {
			kind.Class = "bad"
		}
		timeline.Rows = append(timeline.Rows, newRow(
			kind, htmlpage.Timestamp(r.First), lastTime(r.First, r.Last), r.Count, untrustedField(r.Description, 300), actorField(r.Actor, r.Address),
			untrustedField(cmp.Or(r.Request, r.Replica), 120), htmlpage.Code(r.RequestID),
		))
	}
	for _, kind := range reconcile.Kinds {
		if c.Findings[kind] > 0 {
			advice.Rows = append(advice.Rows, newRow(kindLabel(kind), strings.ReplaceAll(kind.Advice(), "`", `"`)))
		}
		for _, command := range reconcile.RevokeCommands(c.TimelineByActor, kind) {
			advice.Rows = append(advice.Rows, newRow(kindLabel(kind), untrustedField(command, 300)))
		}
	}
	return htmlpage.Section{
		ID: "findings", Title: "Findings", Wide: true, Tables: []htmlpage.Table{timeline, advice},
		Lead: "A finding is an event in the logs that normal operation does not explain, or a part of the logs that could not be evaluated.",
	}
}

func kindLabel(kind reconcile.Kind) string { return strings.ReplaceAll(string(kind), "_", " ") }

func exportTable(k *report.Keys) htmlpage.Table {
	t := htmlpage.Table{Caption: "Keys exported from Vault", Head: htmlpage.TextColumns("Time (UTC)", "Key", "Method", "Actor", "Request ID")}
	for i := range k.Changes.Listed {
		c := &k.Changes.Listed[i]
		if c.Kind == keychange.Exported || c.Kind == keychange.BackedUp {
			method := strings.ReplaceAll(string(c.Kind), "_", " ")
			t.Rows = append(t.Rows, newRow(c.Time, untrustedField(c.Key, 60), method, actorField(c.Describe(), c.RemoteAddress), htmlpage.Code(c.RequestID)))
		}
	}
	return t
}

func changeSection(r *report.Report) htmlpage.Section {
	s := htmlpage.Section{ID: "changes", Title: "Key rotations and other changes", Lead: "Vault's audit log records the identity behind each change. " +
		"Operators and the keeper (the Signet component that rotates keys) create new key versions, then deactivate old ones (shown as \"min encryption raised\"), retire them (\"min decryption raised\") and delete them (\"trimmed\"). " +
		"If a version is retired before its tokens have expired, those tokens become invalid, and the change is marked as an emergency."}
	if r.Coverage.VaultLog == nil {
		s.Lead = "Vault's audit log was not read, so key changes cannot be attributed. Provide it with --vault-log."
		return s
	}
	changes := htmlpage.Table{
		Caption: "Key changes", Note: omittedNote(r.Keys.Changes.Omitted),
		Head: htmlpage.TextColumns("Time (UTC)", "Key", "Change", "Detail", "Actor", "Request ID"),
	}
	for _, c := range r.Keys.Changes.Listed {
		kind := htmlpage.Field{Text: strings.ReplaceAll(string(c.Kind), "_", " ")}
		switch {
		case c.Kind.Suspicious():
			kind.Class, kind.Text = "bad", "ALARM: "+kind.Text
		case c.Emergency:
			kind.Class, kind.Text = "warn", "emergency: "+kind.Text
		}
		if c.NoResponse {
			kind.Text += " (requested; no response logged)"
		}
		changes.Rows = append(changes.Rows, newRow(
			c.Time, untrustedField(c.Key, 60), kind, untrustedField(c.Detail, 120), actorField(c.Describe(), c.RemoteAddress), htmlpage.Code(c.RequestID),
		))
	}
	s.Tables = []htmlpage.Table{countTable(r.Dimension(report.Rotations), 160, "Rotations by identity", "Identity", "Rotations"), changes}
	return s
}

func eventTable(e *report.Events) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Security events and administrative commands", Note: omittedNote(e.Omitted), Unscrolled: true,
		Head: htmlpage.TextColumns("Time (UTC)", "Event", "Actor", "Subject", "Session or token", "Reason", "Record"),
	}
	for _, event := range e.Listed {
		if event.Logout() {
			continue
		}
		kind, actor, reason := untrustedField(event.Kind, 60), htmlpage.Display(cmp.Or(event.ClientID, event.User), 60), event.Reason
		subject := event.Subject
		if subject == "" && event.Owner != "" {
			subject = "client " + event.Owner
		}
		if event.ClientID == "" && event.User != "" { // "root" alone would suggest Vault's root token
			actor = "OS user " + actor
		}
		if event.Command() {
			reason = event.StatedReason
			if event.Reason != "" {
				kind = htmlpage.Field{Text: kind.Text + " failed: " + htmlpage.Display(event.Reason, 120), Class: "warn"}
			}
		}
		if event.DisplayName != "" && event.DisplayName != "token" { // "token" is the default, which names no one
			actor += ", in Vault as " + htmlpage.Display(event.DisplayName, 60)
		}
		t.Rows = append(t.Rows, newRow(
			event.Time, kind, actor, untrustedField(subject, 60),
			untrustedField(cmp.Or(event.SID, event.JTI), 60), untrustedField(reason, 300), fmt.Sprintf("%s, seq %d", htmlpage.Display(event.Replica, 40), event.Seq),
		))
	}
	return t
}

func coverageTable(c *report.Coverage) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Records by replica",
		Head:    append(htmlpage.TextColumns("Replica", "From (UTC)", "To (UTC)"), htmlpage.NumberColumns("Records", "First sequence number", "Starts", "Stops", "Interrupted writes", "Chain breaks")...),
		Note:    "If the first sequence number is greater than 1, older files were not provided. An interrupted write means that a process crashed while writing a record.",
	}
	for _, r := range c.Replicas {
		breaks := htmlpage.Number(r.Breaks)
		if r.Breaks > 0 {
			breaks.Class = "bad"
		}
		t.Rows = append(t.Rows, newRow(untrustedField(r.Name, 80), r.From, r.To, r.Records, r.FirstSeq, r.Starts, r.Stops, r.Torn, breaks))
	}
	if v := c.VaultLog; v != nil {
		t.Note += fmt.Sprintf(" Vault's audit log covers %s to %s.", htmlpage.Timestamp(v.From), htmlpage.Timestamp(v.To))
	}
	return t
}

func breakTable(b *report.Breaks) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Hash chain breaks",
		Head:    slices.Concat(htmlpage.TextColumns("File"), htmlpage.NumberColumns("Line"), htmlpage.TextColumns("Replica", "Problem")),
	}
	for _, chainBreak := range b.Listed {
		line := htmlpage.Field{Text: fmt.Sprint(chainBreak.Line), Number: true}
		t.Rows = append(t.Rows, newRow(untrustedField(chainBreak.File, 160), line, untrustedField(chainBreak.Replica, 80), untrustedField(chainBreak.Problem, 300)))
	}
	if omittedCount := b.Count - len(b.Listed); omittedCount > 0 {
		t.Note = fmt.Sprintf("%s not shown. Run \"signet audit reconcile\" to list all breaks.", grouped.Plural(omittedCount, "more break is", "more breaks are"))
	}
	return t
}

func outcomeTable(r *report.Report) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Issuance records by outcome",
		Head:    append(htmlpage.TextColumns("Outcome"), htmlpage.NumberColumns("Tokens", "Test signatures")...),
	}
	for _, o := range []struct{ name, text string }{
		{string(audit.OutcomeIssued), "issued"},
		{string(audit.OutcomeDiscarded), "discarded: never delivered"},
		{string(audit.OutcomeUnknown), "unknown: no response from Vault"},
		{report.NoOutcome, "none: the process crashed, or the records end before the outcome"},
	} {
		t.Rows = append(t.Rows, newRow(o.text, r.Dimension(report.IntentRecords).TotalFor(o.name), r.Dimension(report.Canaries).TotalFor(o.name)))
	}
	return t
}

func rulesTable(rules *logmerge.Rules) htmlpage.Table {
	t := htmlpage.Table{Caption: "Rules used to evaluate the logs", Head: htmlpage.TextColumns("Rules", "Version or SHA-256")}
	t.Rows = append(t.Rows, newRow("Signet", rules.Signet))
	for _, f := range []*logmerge.File{rules.Config, rules.Accepted} {
		if f != nil {
			t.Rows = append(t.Rows, newRow(untrustedField(f.File, 160), f.SHA256))
		}
	}
	return t
}

func sourceTable(s *report.Sources) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Input files, as of the time they were read",
		Head:    slices.Concat(htmlpage.TextColumns("File", "Log"), htmlpage.NumberColumns("Bytes"), htmlpage.TextColumns("SHA-256")),
	}
	for _, f := range s.Files {
		t.Rows = append(t.Rows, newRow(untrustedField(f.File, 160), f.Log, f.Bytes, f.SHA256))
	}
	return t
}
