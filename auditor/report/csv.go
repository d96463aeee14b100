package report

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// OthersValue appears in the CSV value column on rows that aggregate the unlisted values.
const OthersValue = "(others)"

// WriteCSV writes all counts as CSV, with one row for each combination of period, dimension
// and value. Each period is identified by its start time. Values are escaped with
// [Sanitize].
func (r *Report) WriteCSV(out io.Writer) error {
	rows := [][]string{{"period", "dimension", "value", "count"}}
	add := func(dimension, value string, counts []Count) {
		for _, c := range counts {
			rows = append(rows, []string{c.Start.Format(time.RFC3339), dimension, value, strconv.FormatUint(c.Count, 10)})
		}
	}

	for _, rule := range r.Rules.Strings() {
		add("rules", Sanitize(rule), []Count{{Start: r.Created, Count: 1}})
	}
	for _, d := range r.Dimensions {
		for _, v := range d.Values {
			add(d.Name, Sanitize(v.Value), v.Periods)
		}
		if d.Others != nil {
			add(d.Name, OthersValue, d.Others.Periods)
		}
	}

	if err := csv.NewWriter(out).WriteAll(rows); err != nil {
		return fmt.Errorf("writing CSV: %w", err)
	}
	return nil
}

// Sanitize makes a value safe to display in spreadsheets and terminals. It prefixes an
// apostrophe to any value that a spreadsheet could interpret as a formula
// (https://owasp.org/www-community/attacks/CSV_Injection), and replaces unprintable
// characters with \u escapes.
//
// In many locales, a spreadsheet splits lines at semicolons, even inside a quoted value, so a
// cell can also start after each semicolon. It may drop a cell's leading spaces and quotes.
func Sanitize(value string) string {
	var b strings.Builder
	startsCell := true
	for _, r := range value {
		if startsCell && strings.ContainsRune("=+-@", r) {
			b.WriteByte('\'')
		}
		startsCell = r == ';' || (startsCell && (r == ' ' || r == '"'))
		if r != ' ' && !unicode.IsPrint(r) {
			fmt.Fprintf(&b, "\\u%04x", r)
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}
