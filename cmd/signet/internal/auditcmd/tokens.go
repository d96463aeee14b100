package auditcmd

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/report"
	"signet/audit"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

type tokensOptions struct {
	auditSources

	ring, client, subject, audience string
	version                         int
	since, until, format            string

	asked logscan.Span // set by auditTokens
}

func newAuditTokensCommand() *cobra.Command {
	var o tokensOptions
	cmd := &cobra.Command{
		Use:   "tokens [--ring NAME] [--key-version N] [--client ID] [--subject SUB] [--audience AUD]",
		Short: "List the tokens that were issued, by key version, client, subject or audience",
		Long: `List the issued tokens, from the issuance records of all replicas. The flags choose
the tokens that a key version signed, that a client got, that have a subject, or that
are for an audience. A token with the outcome "none" was declared by a process that
died, so it may have been issued.

Files may be plain or gzip, of several replicas, rotated, in any order. In CSV, a
text that a spreadsheet would take for a formula has an apostrophe before it.

Exit code 3 if the chain of records is broken. 1 if the records do not reach to
--since or --until, so that tokens may be missing. Otherwise 0.`,
		Example: `  signet audit tokens --ring signet-es256 --key-version 3 --since 2026-11-27
  signet audit tokens --audience https://ledger.example.com --since yesterday
  signet audit tokens --client orders -o csv`,
		RunE: func(cmd *cobra.Command, _ []string) error { return auditTokens(cmd, &o) },
	}
	flags := cmd.Flags()
	cli.AddConfigFlag(flags, &o.configPath)
	flags.StringArrayVar(&o.records, "records", nil, "a file of issuance records; may be repeated (default: where audit.file writes them, rotated ones too)")
	flags.StringVar(&o.ring, "ring", "", "only tokens of this key ring")
	flags.IntVar(&o.version, "key-version", 0, "only tokens that this key version signed")
	flags.StringVar(&o.client, "client", "", "only tokens of this client")
	flags.StringVar(&o.subject, "subject", "", "only tokens of this subject")
	flags.StringVar(&o.audience, "audience", "", "only tokens for this audience, perhaps among others")
	flags.StringVar(&o.since, "since", "", "only tokens from this time on: "+timeHelp)
	flags.StringVar(&o.until, "until", "", "only tokens before this time: "+timeHelp)
	flags.StringVarP(&o.format, "output", "o", "table", "table, json or csv")
	cli.Complete(cmd, "output", "table", "json", "csv")
	return cmd
}

// auditTokens prints each token that the user wants to see as soon as its outcome is known.
func auditTokens(cmd *cobra.Command, o *tokensOptions) (err error) {
	// A shell variable that is not set must not list the tokens for every audience.
	if cmd.Flags().Changed("audience") && o.audience == "" {
		return cli.Usagef("--audience says nothing: give it a value, or leave it away")
	}
	o.asked, err = timeSpan(o.since, o.until)
	if err != nil {
		return err
	}
	add, end := tokenList(o.format, cmd.OutOrStdout())
	if add == nil {
		return cli.Usagef("-o %s: use table, json or csv", o.format)
	}
	if err := o.expand(); err != nil {
		return err
	}
	if len(o.records) == 0 {
		cfg, err := config.Load(o.configPath)
		if err != nil {
			return err
		}
		if err := o.needRecords(cfg.Audit); err != nil {
			return err
		}
	}
	printed, breaks := 0, 0 // tokens, and places where the chain of records is broken
	show := func(r *audit.Record, outcome audit.Outcome) {
		if outcome == audit.OutcomeIssued || outcome == "" {
			printed++
			add(r, cmp.Or(string(outcome), report.NoOutcome))
		}
	}
	var open records.Batches[[]audit.Record] // without an outcome so far
	// A process that died before that time could record no outcome. Its tokens may have been issued.
	showWithoutOutcome := func(before time.Time) {
		for declared := range open.GiveUp(before) {
			for i := range declared {
				show(&declared[i], "")
			}
		}
	}
	source := logSource(cmd, o.records, "issuance records", &cli.Progress{Out: cmd.ErrOrStderr()})
	source.TempDir = os.TempDir()
	read, err := records.Read(cmd.Context(), source, func(records.Problem) { breaks++ }, func(r *records.Record) error {
		if r.Event == audit.EventBatch {
			declared, _ := open.Settle(r.Chain, r.Batch)
			for i := range declared {
				show(&declared[i], records.OutcomeOf(r.Outcome, r.Outcomes, declared[i].Seq-r.Batch))
			}
		}
		if r.Event != audit.EventToken || !o.matches(r) {
			return nil
		}
		full, err := r.Full()
		if err == nil && o.matchesFully(&full) {
			showWithoutOutcome(r.Time)
			declared, _ := open.Declare(r.Chain, r.Batch, r.Time)
			*declared = append(*declared, full)
		}
		return err
	})
	if err != nil {
		return err
	}
	showWithoutOutcome(records.Forever)
	end()
	covered := logmerge.NewCoverage(logscan.Span{}, read.Replicas) // this command does not read Vault's log
	cmd.PrintErrf("%s; %s\n", cli.Plural(printed, "token"), covered.RecordsString())
	if breaks > 0 {
		return fmt.Errorf("%w: the chain of records is broken in %s, so tokens may be missing: signet audit reconcile says more", cli.ErrFound, cli.Plural(breaks, "place"))
	}
	// Up to a minute may be missing at each end, as in a comparison of both logs.
	if missing := covered.Missing(o.asked, time.Minute); len(missing) > 0 {
		return fmt.Errorf("tokens may be missing: %s", strings.Join(missing, "; "))
	}
	return nil
}

// matches reports whether a token fits all flags except those of matchesFully, for which r.Full has to decode the whole
// record. That takes longer.
func (o *tokensOptions) matches(r *records.Record) bool {
	if o.ring != "" && string(r.Ring) != o.ring {
		return false
	}
	if o.version != 0 && r.KeyVersion != o.version {
		return false
	}
	if o.client != "" && string(r.ClientID) != o.client {
		return false
	}
	tooLate := !o.asked.To.IsZero() && !r.Time.Before(o.asked.To)
	return !tooLate && !r.Time.Before(o.asked.From)
}

func (o *tokensOptions) matchesFully(r *audit.Record) bool {
	hasSubject := o.subject == "" || r.Subject == o.subject
	hasAudience := o.audience == "" || clients.HasAudience(r.Audience, o.audience)
	return hasSubject && hasAudience
}

// tokenList returns a function that prints a token in one of the formats, and one that ends the list; nil = there is no such
// format. It does not collect tokens in memory, because there may be millions.
func tokenList(format string, out io.Writer) (add func(r *audit.Record, outcome string), end func()) {
	columns := []string{"time", "jti", "client", "subject", "audience", "ring", "key_version", "expires", "outcome"}
	switch format {
	case "table":
		t := cli.NewTable(out)
		rows := 0
		add = func(r *audit.Record, outcome string) {
			if rows == 0 {
				t.Cells(strings.Fields(strings.ToUpper(strings.Join(columns, " "))))
			}
			t.Cells(cli.FormatCells(tokenValues(r, outcome)...))
			rows++
			if rows%1000 == 0 { // so that the first rows appear soon, and memory does not grow
				_ = t.Flush()
			}
		}
		end = func() { _ = t.Flush() }
	case "csv":
		w := csv.NewWriter(out)
		_ = w.Write(columns)
		add = func(r *audit.Record, outcome string) {
			var cells []string
			for _, value := range tokenValues(r, outcome) {
				cells = append(cells, report.Plain(fmt.Sprint(value)))
			}
			_ = w.Write(cells)
		}
		end = w.Flush
	case "json": // one object, {"v":1,"tokens":[...]}. Each token is its issuance record, with the outcome added
		before := `{"v":1,"tokens":[`
		add = func(r *audit.Record, outcome string) {
			r.Input = "" // what was signed; with EdDSA and HS256 this is the whole token except for the signature
			text, _ := json.Marshal(struct {
				*audit.Record

				Outcome string `json:"outcome"`
			}{r, outcome})
			_, _ = fmt.Fprintf(out, "%s\n%s", before, text)
			before = ","
		}
		end = func() {
			if before == "," { // there are tokens
				before = "\n"
			}
			_, _ = fmt.Fprintln(out, before+"]}")
		}
	}
	return add, end
}

func tokenValues(r *audit.Record, outcome string) []any {
	inRFC3339 := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	expires := time.Unix(r.Expiry, 0)
	return []any{inRFC3339(r.Time), r.JTI, r.ClientID, r.Subject, strings.Join(r.Audience, " "), r.Ring, r.KeyVersion, inRFC3339(expires), outcome}
}
