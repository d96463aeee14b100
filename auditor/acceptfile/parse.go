package acceptfile

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strings"

	"signet/auditor/reconcile"
)

var (
	// acceptedBy matches an "# accepted by NAME" comment, which applies to the IDs that follow
	// it.
	acceptedBy = regexp.MustCompile(`(?i)^accepted[\s_-]+by\b:?\s*(.*)$`)
	// appendedApprover matches such a comment after other text, as when it was appended to a file
	// without a final newline.
	appendedApprover = regexp.MustCompile(`(?is)[^\s#",;].*#\s*accepted[\s_-]+by\b`)
	// quotedComment matches the start of a comment that another comment quotes as an instruction.
	quotedComment = regexp.MustCompile(" [\"'`]#")
	// scopeCell matches the cell KIND@DATE. It follows the reason, so that 0.21.0 reads it as part of
	// the reason, and still accepts the ID after a rollback.
	scopeCell = regexp.MustCompile(`(?:^|[,;\t] *)([a-z_]+)@(\d{4}-\d\d-\d\d)$`)
	// scopeAttempt matches what may be a mistyped KIND@DATE, but not an email address. It captures the
	// kind.
	scopeAttempt = regexp.MustCompile(`(?i)(\w+) *@ *(?:$|[,;\t]|date(?:$|[,;\t ])|yyyy|\d+(?:[-/.]\d+){2}(?:$|[^\d.])|\d[-/\d]*$)`)
	// datedCell matches a last cell with "@" and a date in any format, however its kind is spelled.
	datedCell = regexp.MustCompile(`(?:^|[,;\t] *)[\w-]*@\d+(?:[-/.]\d+){2}$`)
	// syntheticID matches the ID of a finding that is not about one request.
	syntheticID = regexp.MustCompile(`^(log_raw|(day|jti|token|salt|anchors|heads|gap|import|restore|backup|key_config):.+)$`)
)

// isID reports whether text has the form of a finding's ID. It decides only about notes.
func isID(text string) bool { return reconcile.IsRequestID(text) || syntheticID.MatchString(text) }

const cellSeparators = ",;\t"

// A List is a parsed list of accepted findings.
type List struct {
	Accepted reconcile.Acceptances
	Problems []LineProblem // lines that probably do not do what their author meant

	lines map[reconcile.Scope]int
}

// A LineProblem says what is wrong with a line, and what to do.
type LineProblem struct {
	Line        int // 1-based
	Description string
}

// Parse parses a list of accepted findings. Each row holds an ID, an optional reason and an optional
// KIND@DATE, separated by a comma, semicolon or tab. The reason may also follow a "#". Cells may be
// quoted, as they are in files saved from a spreadsheet. If a scope is repeated, its last row counts.
func Parse(text string) List {
	l := List{Accepted: reconcile.Acceptances{}, lines: map[reconcile.Scope]int{}}
	// Some editors write a byte order mark, which joining files moves to the start of a line.
	text = strings.NewReplacer("\ufeff", "", "\u00a0", " ", "\r\n", "\n", "\r", "\n").Replace(text)

	for line, approver := 1, ""; text != ""; {
		id, reason, rest := cutRow(text)
		row := text[:len(text)-len(rest)]
		if id != "" {
			scope := reconcile.Scope{ID: id}
			if match := scopeCell.FindStringSubmatch(reason); match != nil {
				scope.Kind, scope.Date, reason = reconcile.Kind(match[1]), match[2], strings.TrimSuffix(reason, match[0])
			}
			if hasMistypedScope(scope, reason) {
				l.Problems = append(l.Problems, LineProblem{line, `ignored, because its kind and day are not valid; end the line with a cell such as ", undeclared_signature@2026-11-15"`})
			} else {
				l.Accepted[scope], l.lines[scope] = reconcile.Acceptance{By: approver, Reason: reason}, line
			}
		} else if match := acceptedBy.FindStringSubmatch(reason); match != nil {
			approver = match[1]
		}

		if problem := checkIDs(id, reason); problem != "" {
			l.Problems = append(l.Problems, LineProblem{line, problem})
		}
		if id == "" {
			row = quotedComment.ReplaceAllString(row, "")
		}
		if acceptedBy.MatchString(id) || (strings.Contains(row, "#") && appendedApprover.MatchString(row)) {
			approver = ""
			l.Problems = append(l.Problems, LineProblem{line, `the IDs below this line have no approver; write "# accepted by NAME" on a line of its own`})
		}

		line, text = line+strings.Count(row, "\n"), rest
	}
	return l
}

// hasMistypedScope reports whether a row was probably meant to have a KIND@DATE, without which it
// would accept more than its author intended.
func hasMistypedScope(scope reconcile.Scope, reason string) bool {
	if scope.Kind != "" || reconcile.IsPermanent(scope.ID) || strings.HasPrefix(scope.ID, "day:") {
		return false
	}
	namesKind := func(match []string) bool {
		return match[1] == "KIND" || slices.Contains(reconcile.Kinds, reconcile.Kind(strings.ToLower(match[1])))
	}
	return datedCell.MatchString(reason) || slices.ContainsFunc(scopeAttempt.FindAllStringSubmatch(reason, -1), namesKind)
}

// checkIDs describes a row in which an ID has no effect. It returns "" for any other row.
func checkIDs(id, reason string) string {
	words := strings.Fields(id)
	next := strings.TrimLeft(reason, cellSeparators+" ") // the reason's first word
	if end := strings.IndexAny(next, cellSeparators+" "); end >= 0 {
		next = next[:end]
	}
	switch {
	case len(words) > 1 && slices.ContainsFunc(words, isID):
		return `the line has several IDs, or other text beside its ID; write one line "ID, REASON" for each ID`
	case strings.HasPrefix(id, `"`) && isID(strings.Trim(id, `"`)):
		return `ignored, because the line has quotes but is not CSV; write "ID","REASON" with nothing, not even a space, outside the quotes`
	case id != "" && isID(next) && next != id:
		return `only the ID at the start of the line is accepted; write one line "ID, REASON" for each ID`
	}
	return ""
}

// RequireNames removes the IDs that lack an approver or a reason, and returns their lines. It does
// not return a line that has no ID, such as a spreadsheet's header.
func (l *List) RequireNames() (ignored []LineProblem) {
	for scope, a := range l.Accepted {
		if a.By != "" && a.Reason != "" {
			continue
		}
		delete(l.Accepted, scope)
		if isID(scope.ID) {
			ignored = append(ignored, LineProblem{l.lines[scope], `ignored, because an acceptance needs a name and a reason; write "ID, REASON" below a line "# accepted by NAME"`})
		}
	}
	slices.SortFunc(ignored, func(a, b LineProblem) int { return a.Line - b.Line })
	return ignored
}

// cutRow parses the first row of text and returns the remaining text. If the row is
// a comment, the returned ID is empty.
func cutRow(text string) (id, reason, rest string) {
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
