package page

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
)

var eventColumns = htmlpage.TextColumns("Time (UTC)", "What happened", "By", "Evidence")

// An event is a row of the timeline.
type event struct {
	first, last        time.Time
	what, by, evidence htmlpage.Field
}

// eventSection merges the events of both logs into one timeline.
func eventSection(r *report.Report) htmlpage.Section {
	var all []event
	for i := range r.Keys.Changes.Listed { // first, so that the result of rotationOf is an index in all
		all = append(all, keyEvent(&r.Keys.Changes.Listed[i]))
	}
	for _, a := range otherActions(r) {
		all = append(all, event{a.Time, a.Time, colored("", "In Vault, "+a.Description), actorField(a.Principal.Describe(), a.Principal.RemoteAddress), evidence("Vault request " + a.RequestID)})
	}
	for i := range r.ClientsChanges.Listed {
		all = append(all, clientsEvent(&r.ClientsChanges.Listed[i]))
	}
	for _, in := range r.Interruptions.Listed {
		what := withDetails(colored("warn", "Signing was interrupted"), "This happens, for example, while Vault is unavailable or just after a key is revoked.")
		all = append(all, event{in.From, in.To, what, htmlpage.Field{}, evidence(humanize.Plural(in.Failed, "test signature", "test signatures") + " failed on " + joinFirst(in.Replicas, 10, 80))})
	}
	for i := range r.Events.Listed {
		e := &r.Events.Listed[i]
		if j := rotationOf(e, r.Keys.Changes.Listed); j >= 0 {
			all[j].evidence = withDetails(all[j].evidence, fmt.Sprintf("Record %d of %s: %s, by OS user %s", e.Seq, e.Replica, e.Kind, e.User))
		} else if !e.Logout() {
			all = append(all, recordedEvent(e))
		}
	}
	slices.SortStableFunc(all, func(a, b event) int { return a.first.Compare(b.first) })

	t := htmlpage.Table{
		Caption:    "Changes and security events, oldest first",
		Head:       eventColumns,
		Unscrolled: true,
		Note: `An entity is a Vault user and an accessor identifies a Vault credential; search Vault's log for the characters shown. A manually created Vault token is ` +
			"not a Signet token, and its creator chooses its display name. The keeper is the part of Signet that rotates keys. " +
			"Changed clients are named only if a running replica reloaded their file, not across a restart. To find a clients file in version control, compare its SHA-256; that of a removed or unreadable file matches no version.",
	}
	if len(r.ClientsChanges.Listed) > 0 {
		t.Note += " A fingerprint is a checksum of the clients' settings that a replica applies, so replicas with the same settings have the same fingerprint."
	}
	for _, e := range all {
		t.Rows = append(t.Rows, newRow(timeRange(e.first, e.last), e.what, e.by, e.evidence))
	}

	s := htmlpage.Section{ID: "events", Title: "2. Events", Lead: "Confirm that each change was authorized. Logouts that clients requested are only counted.", Tables: []htmlpage.Table{t}}
	if r.Comparison.From.IsZero() {
		s.Notes = append(s.Notes, "The logs were not compared, so changes made in Vault may be missing.")
	}

	omitted := func(n int, what string) {
		if n > 0 {
			s.Notes = append(s.Notes, fmt.Sprintf("Counted but not listed: %s %s.", humanize.Thousands(n), what))
		}
	}
	if len(r.OmittedEvents) > 0 {
		s.Notes = append(s.Notes, "Counted but not listed: "+strings.Join(r.OmittedEvents, ", ")+". Routine events are left out first, starting with the oldest; a shorter period lists more.")
	}
	omitted(r.Keys.Changes.Omitted+r.ClientsChanges.Omitted+r.Interruptions.Omitted, "earlier changes or interruptions")
	omitted(r.Comparison.Actions.Omitted, "further actions in Vault, which Appendix B summarizes")
	return s
}

// otherActions returns the operator actions that are not listed as key changes.
func otherActions(r *report.Report) []reconcile.Action {
	return slices.DeleteFunc(slices.Clone(r.Comparison.Actions.Listed), func(a reconcile.Action) bool {
		return slices.ContainsFunc(r.Keys.Changes.Listed, func(c report.Change) bool { return c.RequestID == a.RequestID })
	})
}

// rotationOf returns the index of the only rotation that the command e can have made, or -1.
func rotationOf(e *report.Event, changes []report.Change) int {
	fits := func(c report.Change) bool {
		return c.Kind == keychange.Rotated && c.DisplayName == e.DisplayName && e.Time.Sub(c.Time).Abs() < 2*time.Second
	}
	i := slices.IndexFunc(changes, fits)
	if e.Kind != "signet "+audit.KeysRotate || e.Reason+e.StatedReason != "" || slices.ContainsFunc(changes[i+1:], fits) {
		return -1
	}
	return i
}

var changeLabels = map[keychange.Kind]string{
	keychange.MinEncryptionRaised: "older versions can no longer sign",
	keychange.MinDecryptionRaised: "older versions retired",
	keychange.BothMinimumsRaised:  "older versions retired at once",
	keychange.Trimmed:             "older versions deleted",
}

func keyEvent(c *report.Change) event {
	what := withDetails(colored("", "Key "+c.Key+": "+cmp.Or(changeLabels[c.Kind], words(c.Kind))), c.Detail)
	switch {
	case c.Kind.Suspicious():
		what.Class, what.Text = "bad", "Alarm. "+what.Text
	case c.Emergency:
		what.Class, what.Text = "warn", "Emergency. "+what.Text+", invalidating unexpired tokens"
	}
	if c.NoResponse {
		what.Text += " (requested; no response logged)"
	}
	return event{c.Time, c.Time, what, actorField(c.Describe(), c.RemoteAddress), evidence("Vault request " + c.RequestID)}
}

func clientsEvent(c *report.ClientsChange) event {
	what, from := htmlpage.Plain("Clients changed; only the file's hash is known"), "no earlier record"
	if c.From != nil {
		from = fingerprint(*c.From)
	}
	switch {
	case c.Changed != "":
		what = untrustedField("Clients: "+c.Changed, 8000)
	case c.From == nil:
		what.Text = "Clients loaded; no earlier record of this replica to compare with"
	case *c.From == c.To && c.To != 0:
		what.Text = "Clients file or key file edited; the fingerprint is unchanged"
	}

	files := c.Loaded
	if len(files)+len(c.Rejected) == 0 {
		files = c.Repeated
	}
	if len(c.Rejected) > 0 {
		what.Class, what.Text = "warn", what.Text+" (file wholly or partly rejected)"
	}

	what = withDetails(what, humanize.Plural(c.Clients, "client", "clients")+" now active on "+joinFirst(c.Replicas, 10, 80))
	hashes := evidence(labeled("File SHA-256 ", joinFirst(files, 10, 80)), labeled("Rejected file ", joinFirst(c.Rejected, 10, 80)), "Fingerprint: "+from+" to "+fingerprint(c.To))
	return event{c.Time, c.Last, what, colored("soft", "not recorded"), hashes}
}

// eventLabels explains the kinds of events, by their first word.
var eventLabels = map[string]string{
	"signet":   "Command",
	"refresh":  "Suspicious use of a refresh token",
	"key":      "Alarm about a key",
	"records":  "Alarm",
	"withheld": "Token signed but not delivered",
	"revoked":  "Revocation request",
}

func recordedEvent(e *report.Event) event {
	word, _, _ := strings.Cut(e.Kind, " ")
	what := colored("warn", eventLabels[word]+": "+e.Kind)
	switch {
	case e.Command() && e.Reason != "":
		what = colored("warn", "Command failed: "+e.Kind)
	case e.Command():
		what.Class = ""
	case e.LateRetry:
		what.Text = "Possible late retry: " + e.Kind
	}

	what = withDetails(what, labeled("For ", e.Subject), labeled("For client ", e.Owner), labeled("Session or token ", cmp.Or(e.SID, e.JTI)), e.Reason, labeled("Reason: ", e.StatedReason))
	if e.Counted { // a lower bound, if the revocation ran out of time while counting
		what = withDetails(what, humanize.Plural(e.Count, "session was", "sessions were")+" counted")
	}

	by := untrustedField(cmp.Or(labeled("client ", e.ClientID), labeled("OS user ", e.User)), 80)
	if e.DisplayName != "token" { // the default, which names no one
		by = withDetails(by, labeled("in Vault as ", e.DisplayName))
	}
	return event{e.Time, e.Time, what, by, evidence(fmt.Sprintf("Record %d of %s", e.Seq, e.Replica))}
}

// fingerprint formats a fingerprint as the signet_clients_fingerprint metric does. Early
// releases did not record it.
func fingerprint(n uint32) string {
	if n == 0 {
		return "not recorded"
	}
	return strconv.FormatUint(uint64(n), 10)
}
