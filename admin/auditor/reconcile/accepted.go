package reconcile

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strings"
)

// acceptedBy matches an "# accepted by NAME" comment, which applies to the IDs that follow
// it.
var acceptedBy = regexp.MustCompile(`(?i)^accepted by\b:?\s*(.*)$`)

const cellSeparators = ",;\t"

// ParseAccepted parses a list of accepted findings for [Config.Accepted]. Each row holds an
// ID and an optional reason, separated by a comma, semicolon, tab or "#". Cells may be
// quoted, as they are in files saved from a spreadsheet.
func ParseAccepted(text string) map[string]Acceptance {
	accepted, approver := map[string]Acceptance{}, ""
	for text = strings.TrimPrefix(text, "\ufeff"); text != ""; { // some editors write a byte order mark
		var id, reason string
		id, reason, text = cutAcceptedRow(text)
		if id != "" {
			accepted[id] = Acceptance{By: approver, Reason: reason}
		} else if match := acceptedBy.FindStringSubmatch(reason); match != nil {
			approver = match[1]
		}
	}
	return accepted
}

// cutAcceptedRow parses the first row of text and returns the remaining text. If the row is
// a comment, the returned ID is empty.
func cutAcceptedRow(text string) (id, reason, rest string) {
	row, rest, _ := strings.Cut(text, "\n")
	if cells, n := parseQuotedRow(text, row); len(cells) > 0 {
		if len(cells) > 1 && strings.HasPrefix(row, `"`) && !strings.HasPrefix(cells[0], "#") {
			return cells[0], strings.Join(cells[1:], ", "), text[n:] // the ID may contain separators
		}
		row, rest = strings.Join(cells, ", "), text[n:]
	}
	row = strings.TrimSpace(row)
	if end := strings.IndexAny(row, cellSeparators+"#"); end >= 0 {
		row, reason = row[:end], strings.TrimRight(strings.TrimLeft(row[end:], cellSeparators+"# "), cellSeparators+" ")
	}
	return strings.TrimSpace(row), reason, rest
}

// parseQuotedRow parses the start of text as a CSV row, which may span lines. It returns
// the row's cells and its length in bytes. Empty cells are omitted, except in the first
// column. It returns zero values if the first line has no quotes or if the row is free text
// rather than CSV.
func parseQuotedRow(text, firstLine string) (cells []string, n int) {
	if !strings.Contains(firstLine, `"`) {
		return nil, 0
	}
	for _, separator := range cellSeparators {
		rows := csv.NewReader(strings.NewReader(text))
		rows.Comma = separator
		row, err := rows.Read()
		if err != nil {
			continue
		}
		for i, cell := range row {
			row[i] = strings.Join(strings.Fields(cell), " ")
		}
		reasons := slices.DeleteFunc(row[1:], func(cell string) bool { return cell == "" })
		return row[:1+len(reasons)], int(rows.InputOffset())
	}
	return nil, 0
}
