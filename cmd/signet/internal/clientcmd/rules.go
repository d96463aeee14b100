package clientcmd

// This file has what `signet client match` and `signet client test` share.

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"signet/admin/clientmatch"
	"signet/admin/tokencheck"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/issuer"
	"signet/server/connect"
)

// rulesOptions holds the flags that `signet client match` and `signet client test` share.
type rulesOptions struct {
	config, clients, issuer string
	format                  cli.Format
	// invalidIsFinding gives an invalid configuration exit code 3 instead of 1.
	invalidIsFinding bool
}

func (o *rulesOptions) addFlags(cmd *cobra.Command) {
	cli.AddConfigFlag(cmd.Flags(), &o.config)
	cmd.Flags().StringVar(&o.clients, "clients", "", "`path` of the clients file or directory to use instead of clients.file")
	cmd.Flags().StringVar(&o.issuer, "issuer", "", "Signet's issuer `URL`; with --clients, no signet.yaml is needed")
	o.format.AddFlags(cmd)
}

// A report holds the JSON members that both commands always have.
type report struct {
	Verdict  string   `json:"verdict"`
	Errors   []string `json:"errors"`
	Warnings []string `json:"warnings"`
}

// load reads the clients, sets o.clients to their path, and returns their warnings. It fails if any
// entry is invalid, because a running replica may still use an earlier version of that entry.
func (o *rulesOptions) load(cmd *cobra.Command) (m clientmatch.Matcher, r report, err error) {
	c := clients.Config{Issuer: o.issuer}
	if o.issuer == "" {
		cfg, err := config.LoadForCheck(o.config)
		if err == nil {
			c, err = connect.ClientsConfig(cfg), cfg.RequireVariables("issuer")
		}
		if err != nil {
			return m, r, o.reportInvalid(cmd, err, "to do without signet.yaml, pass --issuer URL and --clients PATH")
		}
	} else if o.clients == "" || cmd.Flags().Changed("config") || !clients.IsSecureURL(o.issuer) {
		return m, r, cli.Usagef("--issuer takes Signet's https URL and replaces --config, so it also needs --clients")
	}

	c.Path, c.SkipHostFiles, c.Logger = shortPath(cmp.Or(o.clients, c.Path)), true, slog.New(slog.DiscardHandler)
	registry, err := clients.Open(c)
	if err == nil {
		err = errors.Join(registry.Errors()...)
	}
	if err != nil {
		return m, r, o.reportInvalid(cmd, err, "cannot use the clients in "+c.Path+"; fix them, or give their location with --clients")
	}

	o.clients = c.Path
	return clientmatch.New(c.Issuer, registry, issuer.SimulateExchange), report{Errors: []string{}, Warnings: append([]string{}, registry.Warnings()...)}, nil
}

// printNotes prints what precedes a result. The JSON has the warnings instead, so that a script that
// succeeds gets nothing on stderr.
func (o *rulesOptions) printNotes(cmd *cobra.Command, warnings []string) {
	if o.format != cli.FormatJSON {
		printLines(cmd, cli.LabelWarning, "", warnings)
		cli.LabelNote.Printf(cmd, "using %s; signatures, expiry and logouts are not checked", o.clients)
	}
}

// reportInvalid prints the JSON for a configuration that has violations, and returns the command's
// error. An unreadable file has no JSON.
func (o *rulesOptions) reportInvalid(cmd *cobra.Command, err error, advice string) error {
	failure := fmt.Errorf("%w\n%s", err, advice)
	if !errors.Is(cli.MarkViolations(err), cli.ErrFound) {
		return failure
	}
	if o.invalidIsFinding {
		failure = fmt.Errorf("%w:\n%w", cli.ErrFound, failure)
	}
	r := report{"invalid", strings.Split(err.Error(), "\n"), []string{}}
	return cmp.Or(o.format.Show(cmd, r, func(cli.Table) {}), failure)
}

// isNotPath reports whether an argument is empty, or is a token that must not be repeated.
func isNotPath(arg string) bool {
	return arg == "" || (tokencheck.IsCredential(arg) && !cli.Exists(arg))
}

func fillResult(rows cli.Table, matchLabel, rejectionLabel string, r clientmatch.Result) {
	for _, m := range r.Matches {
		rows.Row(cli.Plain.Cell(matchLabel), fmt.Sprintf("%s, for %s of issuer %s, by %s at %s:%d", m.Client, cmp.Or(m.User, "a workload"), m.Issuer, m.Rule, m.File, m.Line))
	}
	for _, rejection := range r.Rejections {
		rows.Row(cli.Plain.Cell(rejectionLabel), strings.TrimPrefix(string(rejection.Client)+": "+rejection.Reason, ": "))
	}
}
