package page

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/admin/auditor/report"
	"signet/internal/grouped"
	"signet/internal/htmlpage"
)

const maxActorLen = 200

// actorField returns a field that says who sent a Vault request, and from where.
func actorField(actor, address string) htmlpage.Field {
	if address == "" {
		return untrustedField(actor, maxActorLen)
	}
	return htmlpage.Plain(htmlpage.Display(cmp.Or(actor, "an unknown identity"), maxActorLen) + " from " + htmlpage.Display(address, 60))
}

// lastTime formats the end of a time range, or returns "" if it would repeat the start.
func lastTime(first, last time.Time) string {
	if text := htmlpage.Timestamp(last); text != htmlpage.Timestamp(first) {
		return text
	}
	return ""
}

// actionSection lists the changes in Vault that reconciliation found to be legitimate.
func actionSection(c *report.Comparison) htmlpage.Section {
	s := htmlpage.Section{ID: "actions", Title: "Operator actions in Vault"}
	switch {
	case c.From.IsZero():
		s.Lead = "The logs were not compared, so operator actions are not listed."
		return s
	case len(c.Actions.Listed) == 0:
		s.Lead = "Apart from any findings, Vault's audit log shows no operator actions to review."
		return s
	}
	s.Lead = "These requests are part of normal operation, so they are not findings. Confirm that each was authorized."
	t := htmlpage.Table{
		Caption: "Changes to keys, policies and credentials", Head: htmlpage.TextColumns("Time (UTC)", "Actor", "Action", "Request ID"),
		Note: "An accessor identifies a Vault token, and an entity identifies a Vault user. Both are shortened; search Vault's audit log for the characters shown. " +
			"The creator of a token made by hand chooses its display name.",
	}
	for i := range c.Actions.Listed {
		a := &c.Actions.Listed[i]
		t.Rows = append(t.Rows, newRow(a.Time, actorField(a.Principal.Describe(), a.Principal.RemoteAddress), untrustedField(a.Description, 300), htmlpage.Code(a.RequestID)))
	}
	if n := c.Actions.Omitted; n > 0 {
		t.Note += " " + grouped.Plural(n, "more action is", "more actions are") + ` only summarized under "Details".`
	}
	s.Tables = []htmlpage.Table{t}
	return s
}

// otherNotes returns the notes that [actionSection] does not make redundant.
func otherNotes(r *report.Report) (out []string) {
	actions := &r.Comparison.Actions
	for _, n := range slices.Concat(r.Notes, r.Comparison.Notes) {
		if actions.Omitted > 0 || !slices.Contains(actions.Notes, n) {
			out = append(out, htmlpage.Display(n, 2000))
		}
	}
	return out
}

func clientsSection(r *report.Report) htmlpage.Section {
	s := htmlpage.Section{ID: "client-configuration", Title: "Client configuration changes"}
	if len(r.ClientsChanges.Listed) == 0 {
		s.Lead = "The issuance records show no change to the client configuration in this period."
		return s
	}
	s.Lead = "The client configuration determines who can obtain which tokens. Its fingerprint is a hash of all clients and issuers."
	t := htmlpage.Table{
		Caption: "Configurations that the replicas loaded",
		Head: append(htmlpage.TextColumns("First (UTC)", "Last (UTC)", "Replicas", "From fingerprint", "To fingerprint", "New file version (SHA-256)"),
			htmlpage.NumberColumns("Clients")...),
		Note: strings.TrimSpace("To identify a file version, compare its hash with the output of sha256sum. The hash for a removed or unreadable file matches no version. " +
			omittedNote(r.ClientsChanges.Omitted)),
	}
	for i := range r.ClientsChanges.Listed {
		c := &r.ClientsChanges.Listed[i]
		from := "no earlier record"
		if c.From != nil {
			from = fingerprint(*c.From)
		}
		files := htmlpage.Field{Text: joinFirst(c.Loaded), Class: "code"}
		if len(c.Rejected) > 0 {
			files = htmlpage.Field{Text: strings.TrimSpace(files.Text + " wholly or partly rejected: " + joinFirst(c.Rejected)), Class: "warn"}
		}
		t.Rows = append(t.Rows, newRow(c.Time, htmlpage.Field{Text: lastTime(c.Time, c.Last), Class: "whole"}, joinFirst(c.Replicas), from, fingerprint(c.To), files, c.Clients))
	}
	s.Tables = []htmlpage.Table{t}
	return s
}

// fingerprint formats a fingerprint as the signet_clients_fingerprint metric does. Early
// releases did not record it.
func fingerprint(n uint32) string {
	if n == 0 {
		return "not recorded"
	}
	return strconv.FormatUint(uint64(n), 10)
}

// joinFirst joins the first few of the untrusted values, and counts the rest.
func joinFirst(values []string) string {
	const limit = 10
	shown := make([]string, min(len(values), limit))
	for i := range shown {
		shown[i] = htmlpage.Display(values[i], 80)
	}
	text := strings.Join(shown, ", ")
	if len(values) > limit {
		text += fmt.Sprintf(" and %d more", len(values)-limit)
	}
	return text
}
