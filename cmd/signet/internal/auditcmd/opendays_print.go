package auditcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/reconcile"
	"signet/cmd/signet/internal/cli"
)

// show prints the open days and counts the others. The JSON form always has every day.
func (o *daysOptions) show(cmd *cobra.Command, days []*ledger.Day) error {
	result := map[string]any{"v": ledger.Version, "days": days}
	return o.format.Show(cmd, result, func(t cli.Table) {
		if len(days) == 0 {
			t.Row("no day has ended since " + cli.UTC(o.defaults.Since))
			return
		}
		count := map[ledger.State]int{}
		for _, d := range days {
			count[d.State]++
			if d.State == ledger.Open {
				writeOpenDay(t, d)
			} else if o.all {
				writeClosedDay(t, d)
			}
		}
		t.Row(fmt.Sprintf("%s since %s: %d clean, %d accepted, %d open",
			cli.Plural(len(days), "day"), cli.UTC(days[0].From),
			count[ledger.Clean], count[ledger.Accepted], count[ledger.Open]))
	})
}

func writeClosedDay(t cli.Table, d *ledger.Day) {
	var details []string
	for _, a := range d.Acceptances {
		details = append(details, fmt.Sprintf("by %s (%s)", a.By, a.Reason))
	}
	slices.Sort(details)
	details = append(slices.Compact(details), cli.Plural(d.Signatures, "signature"))
	if d.Caveat != "" {
		details = append(details, d.Caveat)
	}
	t.Row(fmt.Sprintf("%s %s: %s", d.Date(), d.State, strings.Join(details, ", ")))
}

func writeOpenDay(t cli.Table, d *ledger.Day) {
	t.Row(d.Date() + " open: " + whyOpen(d))
	writeDayFindings(t, d.Findings)
	if len(d.Earlier) > 0 && (len(d.Findings) > 0 || d.Error != "") {
		t.Row("  An earlier run also found:")
	}
	writeDayFindings(t, d.Earlier)
	if len(d.Findings) > 0 {
		t.Row(fmt.Sprintf("  For details and advice: signet audit reconcile --all --since %s --until %s",
			d.From.Format(time.RFC3339), d.End().Format(time.DateOnly)))
	}
	if d.ID != "" {
		t.Row("  To accept the whole day, use the ID " + d.ID)
	}
	t.Row()
}

func whyOpen(d *ledger.Day) string {
	switch {
	case d.Error != "":
		return d.Error
	case d.Verdict == reconcile.Found:
		return "possible misuse"
	case d.Verdict == reconcile.Inconclusive:
		return "inconclusive"
	case len(d.Earlier) > 0:
		return "clean now, but an earlier run found:"
	}
	return "waiting for a run"
}

func writeDayFindings(t cli.Table, findings []ledger.Finding) {
	for _, f := range findings {
		text := "    " + string(f.Kind)
		if f.Who != "" {
			text += " (" + f.Who + ")"
		}
		if !f.Time.IsZero() {
			text += " at " + cli.UTC(f.Time)
		}
		if f.ID != "" {
			text += ", ID " + f.ID
		}
		if f.More > 0 {
			text += fmt.Sprintf(", and %d more", f.More)
		}
		t.Row(text + ": " + f.Description)
	}
}
