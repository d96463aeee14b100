package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/report"
	"signet/internal/duration"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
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

// colored returns a field for untrusted text, with the given class.
func colored(class, text string) htmlpage.Field {
	return htmlpage.Field{Text: htmlpage.Display(text, 300), Class: class}
}

// withDetails adds those of the untrusted lines that are not empty to f.
func withDetails(f htmlpage.Field, lines ...string) htmlpage.Field {
	for _, line := range lines {
		if line != "" {
			f.Details = append(f.Details, htmlpage.Display(line, 1000))
		}
	}
	return f
}

func evidence(lines ...string) htmlpage.Field {
	return withDetails(htmlpage.Field{Class: "evidence"}, lines...)
}

// labeled returns the label followed by the value, or "" if there is no value.
func labeled(label, value string) string {
	if value == "" {
		return ""
	}
	return label + value
}

// capitalized returns text with an uppercase first letter.
func capitalized(text string) string {
	_, n := utf8.DecodeRuneInString(text)
	return strings.ToUpper(text[:n]) + text[n:]
}

func words[S ~string](name S) string { return strings.ReplaceAll(string(name), "_", " ") }

func timeRange(first, last time.Time) htmlpage.Field {
	if end := htmlpage.Timestamp(last); end != htmlpage.Timestamp(first) {
		return withDetails(htmlpage.At(first), "to "+strings.TrimPrefix(end, first.UTC().Format(time.DateOnly+" ")))
	}
	return htmlpage.At(first)
}

func nonEmpty(all ...htmlpage.Table) []htmlpage.Table {
	return slices.DeleteFunc(all, func(t htmlpage.Table) bool { return len(t.Rows) == 0 })
}

// joinFirst joins up to limit untrusted values, each cut off at maxLen, and counts the rest.
func joinFirst(values []string, limit, maxLen int) string {
	var shown []string
	for _, v := range values[:min(len(values), limit)] {
		shown = append(shown, htmlpage.Display(v, maxLen))
	}
	if len(values) > limit {
		return strings.Join(shown, ", ") + " and " + humanize.Thousands(len(values)-limit) + " more"
	}
	return strings.Join(shown, ", ")
}

const maxActorLen = 200

// actorField returns a field that says who sent a Vault request, and from where.
func actorField(actor, address string) htmlpage.Field {
	if address != "" {
		actor = cmp.Or(actor, "an unknown identity")
	}
	return htmlpage.Plain(htmlpage.Display(actor, maxActorLen) + labeled(" from ", htmlpage.Display(address, 60)))
}

func countTable(d *report.Dimension, by string) htmlpage.Table {
	t := htmlpage.Table{Caption: "Tokens by " + by, Head: append(htmlpage.TextColumns("Name"), htmlpage.NumberColumns("Tokens")...)}
	for _, v := range allValues(d) {
		t.Rows = append(t.Rows, newRow(untrustedField(v.Value, 120), v.Total))
	}
	return t
}

var verdictFields = map[report.AgeVerdict]htmlpage.Field{
	report.WithinLimits:       colored("good", "OK"),
	report.UnknownAge:         colored("warn", "age unknown"),
	report.OverRotationPeriod: colored("warn", "rotation period exceeded"),
	report.OverCryptoperiod:   colored("bad", "CRYPTOPERIOD EXCEEDED"),
}

var sourceLabels = map[report.Source]string{
	report.FromVault:   "Vault",
	report.FromLog:     "Vault's audit log",
	report.FromRecords: "issuance records",
}

func age(seconds *int64) string {
	if seconds == nil {
		return "unknown"
	}
	return duration.Short(time.Duration(*seconds) * time.Second)
}

func ageRow(v *report.VersionAge) []htmlpage.Field {
	state, lastToken, source := cmp.Or(v.State, "not listed"), htmlpage.Plain("none recorded"), sourceLabels[v.Source]
	verdict := verdictFields[v.Verdict]
	if v.Revoked { // never shown as OK
		if v.Verdict == report.WithinLimits || v.Verdict == report.UnknownAge {
			verdict.Text = ""
		}
		state, verdict = lifecycle.Revoked, colored("bad", "REVOKED"+labeled("; ", verdict.Text))
	}

	created := htmlpage.At(v.CreatedAt)
	if v.AgeSeconds != nil {
		created = withDetails(created, "age "+age(v.AgeSeconds))
	}
	if !v.LastSigned.IsZero() {
		lastToken = withDetails(htmlpage.At(v.LastSigned), "at age "+age(v.AgeLastSigned))
	}
	if !v.AsOf.IsZero() {
		source += ", " + htmlpage.Timestamp(v.AsOf)
	}

	return newRow(
		withDetails(htmlpage.Plain(versionName(v.Ring, v.Version)), string(state)), created,
		lastToken, age(&v.RotationPeriodSeconds), verdict, source,
	)
}

func versionName(ring string, version int) string {
	return fmt.Sprintf("%s v%d", htmlpage.Display(ring, 60), version)
}

func revokedTable(keys []report.RevokedKey) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Revoked keys",
		Head:    htmlpage.TextColumns("Key version", "kid", "Revoked (UTC)", "OS user", "Vault identity", "Reason"),
		Note:    "Signet rejects all tokens signed with these keys. An API may accept them until it refreshes the JWKS.",
	}
	for _, k := range keys {
		orUnknown := func(text string) htmlpage.Field { return untrustedField(cmp.Or(text, "unknown"), maxActorLen) }
		name := htmlpage.Field{Text: versionName(k.Ring, k.Version), Class: "bad"}
		if k.Logout {
			name = withDetails(name, "Logout of all users")
		}
		reason := cmp.Or(k.StatedReason, "unknown")
		if k.User != "" { // the command's record was among the inputs
			reason = cmp.Or(k.StatedReason, "none given")
		}
		t.Rows = append(t.Rows, newRow(name, htmlpage.Code(cmp.Or(k.KID, "unknown")), k.Time, orUnknown(k.User), orUnknown(k.Actor), untrustedField(reason, 300)))
	}
	return t
}

var originLabels = map[string]string{
	"":                    "unknown",
	report.CreatedInVault: "generated in Vault",
	report.PlannedImport:  "imported, as declared in signet.yaml",
	report.Import:         "imported",
	report.Backup:         "restored from a backup",
}

func originTable(all []report.Origin) htmlpage.Table {
	t := htmlpage.Table{Caption: "Key origins", Head: htmlpage.TextColumns("Key", "Origin", "Outside Vault", "Source")}
	for i := range all {
		origin := &all[i]
		outside, source := htmlpage.Plain("never, as of the source's time"), sourceLabels[origin.Source]+", "+htmlpage.Timestamp(origin.AsOf)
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
		t.Note = fmt.Sprintf("%s not shown. Run \"signet audit reconcile\" to list all breaks.", humanize.Plural(omittedCount, "more break is", "more breaks are"))
	}
	return t
}

func outcomeTable(r *report.Report) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Issuance records by outcome",
		Head:    append(htmlpage.TextColumns("Outcome"), htmlpage.NumberColumns("Tokens", "Test signatures")...),
		Note:    "Signet records every attempt. Vault may have signed one that was not issued, so it can log more signatures than the first row shows.",
	}
	for _, o := range []struct{ name, text string }{
		{string(audit.OutcomeIssued), "issued"},
		{string(audit.OutcomeDiscarded), "discarded: never delivered"},
		{string(audit.OutcomeUnknown), "unknown: no response from Vault"},
		{report.NoOutcome, "none, so possibly issued: the process crashed, or the records end early or are out of order"},
	} {
		t.Rows = append(t.Rows, newRow(o.text, r.Dimension(report.IntentRecords).TotalFor(o.name), r.Dimension(report.Canaries).TotalFor(o.name)))
	}
	return t
}

func sourceTable(r *report.Report) htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Input files, as of the time they were read",
		Head:    slices.Concat(htmlpage.TextColumns("File", "Contents"), htmlpage.NumberColumns("Bytes"), htmlpage.TextColumns("SHA-256")),
	}
	for _, f := range r.Sources.Files {
		t.Rows = append(t.Rows, newRow(untrustedField(f.File, 160), words(f.Log), f.Bytes, htmlpage.Code(f.SHA256)))
	}
	for _, f := range []*logmerge.File{r.Rules.Config, r.Rules.Accepted} {
		if f != nil {
			t.Rows = append(t.Rows, newRow(untrustedField(f.File, 160), "rules", "", htmlpage.Code(f.SHA256)))
		}
	}
	return t
}
