package status

import (
	"fmt"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/htmlpage"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
)

// banner says what is wrong, above all else on the page.
type banner struct {
	title, text string
	manual      string            // the heading of the manual that says what to do
	places      []finding.Finding // in the operator's files
}

// What the replica cannot do comes first. The alarms about rings follow, the latest first.
func (c *content) banners() (out []htmlpage.Alarm) {
	for i, b := range slices.Concat(c.signingBanners(), c.replicaBanners(), c.alarmBanners()) {
		out = append(out, htmlpage.Alarm{
			ID: fmt.Sprintf("alarm-%d", i), Title: b.title, Text: b.text + " Manual:", Commands: []string{b.manual}, Table: tableOf(b.places),
		})
	}
	return out
}

func tableOf(places []finding.Finding) *htmlpage.Table {
	if len(places) == 0 {
		return nil
	}
	t := &htmlpage.Table{Caption: "What to mend", Head: htmlpage.TextColumns("Where", "What", "Do")}
	for _, f := range places {
		var row []htmlpage.Field
		for _, text := range []string{f.Where, f.Problem, f.Remedy} {
			row = append(row, htmlpage.Plain(htmlpage.Display(text, 300)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (c *content) signingBanners() (out []banner) {
	if server := c.AwaitedServer(); server != "" {
		out = append(out, banner{
			title:  "Not ready",
			text:   fmt.Sprintf("The keys have not been read yet: this replica waits for %s%s.", server, because(c.NotRead())),
			manual: manualOfServer[server],
		})
	}
	signing := c.CanaryResults()
	for i := range c.rings {
		r := &c.rings[i]
		if err := signing[r.Name]; err != nil {
			out = append(out, banner{
				title:  "No tokens from " + titleOf(r),
				text:   fmt.Sprintf("Vault did not make the last trial signature%s.", because(err)),
				manual: manualOfServer["Vault"],
			})
		}
		if _, overdueSince := r.NextRotation(); !overdueSince.IsZero() {
			out = append(out, banner{
				title: "No rotation of " + titleOf(r),
				text: fmt.Sprintf("A new version was due %s ago. Nothing fails; see whether a keeper runs, and what its log says.",
					htmlpage.Age(c.now.Sub(overdueSince))),
				manual: "docs/operations.md#signetkeyold-signetkeeperstopped",
			})
		}
	}
	return out
}

var manualOfServer = map[string]string{"Vault": "docs/operations.md#signetcannotsign", "Redis": "docs/operations.md#signetredisaway"}

// because does not repeat the error's text, which may have addresses.
func because(err error) string {
	if cause := vaultapi.Cause(err); cause != "" {
		return ": " + cause + ". The log says more"
	}
	return ". The log says why"
}

func (c *content) replicaBanners() (out []banner) {
	if fault := c.RedisFault(); fault != "" {
		out = append(out, banner{
			title:  "Redis " + fault,
			text:   "Logins, refreshes or logouts are answered 503 until that is mended.",
			manual: manualOfServer["Redis"],
		})
	}
	if writable, known := c.sample.gauges["signet_audit_writable"]; known && writable == 0 {
		out = append(out, banner{
			title:  "Issuance records cannot be written",
			text:   "Nothing is signed until they can. Check the disk, or the program that reads standard output.",
			manual: "docs/operations.md#signetrecordsunwritable",
		})
	}
	if c.sample.gauges["signet_connections_full"] == 1 {
		out = append(out, banner{
			title:  "All connections are taken",
			text:   "Idle ones are closed to make room. New callers wait while none is idle.",
			manual: "docs/operations.md#signetconnectionsfull",
		})
	}
	if c.sample.gauges["signet_clients_stale"] == 1 {
		out = append(out, banner{
			title:  "Something in the clients' files does not apply",
			text:   "The rest does. A client whose entry is wrong keeps the one before; without one it is answered 503.",
			manual: "docs/operations.md#signetclientsstale",
			places: c.ClientMistakes(),
		})
	}
	if c.sample.gauges["signet_certificate_renewal_due"] == 1 {
		out = append(out, banner{
			title:  "A certificate was not renewed in time",
			text:   "Others refuse it once it has ended.",
			manual: "docs/operations.md#signetcertificatedue",
			places: c.CertificatesToRenew(c.now),
		})
	}
	return out
}

func (c *content) alarmBanners() (out []banner) {
	alarms := c.Alarms()
	slices.SortStableFunc(alarms, func(a, b vaultkeys.Alarm) int { return b.Since.Compare(a.Since) })
	for _, a := range alarms {
		subject := htmlpage.Display(a.Ring, 60)
		if a.Version > 0 {
			subject += fmt.Sprintf(" version %d", a.Version)
		}
		found := a.Finding()
		problem := strings.ToUpper(found.Problem[:1]) + found.Problem[1:]
		out = append(out, banner{
			title:  subject + ": " + a.Kind,
			text:   fmt.Sprintf("%s. Since %s. %s", problem, htmlpage.Timestamp(a.Since), found.Remedy),
			manual: "docs/operations.md#alarms",
		})
	}
	return out
}
