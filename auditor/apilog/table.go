package apilog

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"signet/auditor/logscan"
	"signet/internal/humanize"
)

// A table describes a CSV file with a header row.
type table struct {
	comma   rune
	header  []string
	columns []name
	offset  int // byte offset of the header
	skipped int // number of lines before the header
}

// maxPreamble is the maximum number of lines, such as a title or "sep=;", that may precede
// the header.
const maxPreamble = 5

// detectTable looks for a CSV header row in head, which holds the first bytes of a file. It
// returns nil if it does not find one.
func detectTable(head []byte) *table {
	separators := ",;\t"
	offset, skipped, afterTitle := 0, 0, false
	for line := range bytes.Lines(head) {
		if sep, ok := strings.CutPrefix(strings.Trim(string(line), "\"\r\n"), "sep="); ok && len(sep) == 1 {
			separators = sep
		} else {
			for _, comma := range separators {
				t := &table{comma: comma, offset: offset, skipped: skipped}
				if t.parseHeader(line, afterTitle) {
					return t
				}
			}
			afterTitle = true
		}

		offset += len(line)
		if skipped++; skipped > maxPreamble {
			break
		}
	}
	return nil
}

// parseHeader reports whether line is a header row and, if so, stores its columns in t. A
// header must have a jti column, which distinguishes it from a log message that contains a
// comma. A row of several one-word names needs no jti column unless it follows a title.
func (t *table) parseHeader(line []byte, afterTitle bool) bool {
	header, err := t.newReader(bytes.NewReader(line)).Read()
	if err != nil || bytes.ContainsAny(line, "={") {
		return false
	}

	hasJTI, allOneWord := false, true
	for _, cell := range header {
		cell = strings.TrimSpace(cell)
		if strings.ContainsAny(cell, ",;\t") || strings.IndexAny(cell, "0123456789[") == 0 {
			return false // t.comma is the wrong separator, or the cell is a timestamp
		}
		column := classify([]byte(cell))
		t.columns = append(t.columns, column)
		hasJTI = hasJTI || column.kind == jtiField
		allOneWord = allOneWord && cell != "" && !strings.ContainsAny(cell, " :")
	}

	t.header = header
	if len(header) == 1 {
		return hasJTI && allOneWord
	}
	return hasJTI || (allOneWord && !afterTitle)
}

func (t *table) newReader(in io.Reader) *csv.Reader {
	rows := csv.NewReader(in)
	rows.Comma = t.comma
	rows.FieldsPerRecord = -1
	rows.LazyQuotes = t.comma == '\t' // tab-separated files rarely escape quotes
	rows.TrimLeadingSpace = t.comma != '\t' && t.comma != ' '
	return rows
}

var errRowTooLong = fmt.Errorf("a CSV row exceeds %d MiB or %s cells and values; check it for an unclosed quote", logscan.MaxLine>>20, humanize.Thousands(maxParts))

// A rowLimiter fails once a row is too long. [csv.Reader] would buffer a row of any length, and 40
// bytes for each cell.
type rowLimiter struct {
	in          io.Reader
	comma       byte
	size, cells int // read since the row began
}

func (l *rowLimiter) Read(b []byte) (int, error) {
	if l.size > logscan.MaxLine || l.cells > maxParts {
		return 0, errRowTooLong
	}
	n, err := l.in.Read(b)
	l.size += n
	l.cells += bytes.Count(b[:n], []byte{l.comma})
	return n, err
}

func (r *reader) readRows(in io.Reader, t *table) error {
	limited := &rowLimiter{in: in, comma: string(t.comma)[0]}
	rows := t.newReader(limited)
	rows.ReuseRecord = true

	for {
		limited.size, limited.cells = 0, 0
		row, err := rows.Read()
		parseErr, malformed := errors.AsType[*csv.ParseError](err)
		switch {
		case malformed:
			r.addMalformed(t.skipped + parseErr.StartLine)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case !slices.Equal(row, t.header): // concatenated exports repeat the header
			line, _ := rows.FieldPos(0)
			if err := r.readRow(t, row, t.skipped+line); err != nil {
				return err
			}
		}
	}
}

func (r *reader) readRow(t *table, row []string, line int) error {
	tokensBefore := r.stats.Tokens
	r.scanner.scanRow(t.columns, row)
	if r.scanner.isFull() {
		return errRowTooLong
	}
	r.emit(line)

	// Detect rows that were parsed but may have lost their jti. An unquoted separator can
	// shift the jti out of its column, and an unclosed quote can make it part of another
	// cell.
	shifted := len(row) > len(t.columns) && strings.Join(row[len(t.columns):], "") != ""
	swallowed := len(row) < len(t.columns) && strings.Contains(row[len(row)-1], "\n")
	if swallowed || t.joinsRows(row) || (shifted && r.stats.Tokens == tokensBefore) {
		r.addMalformed(line)
	}
	return nil
}

// joinsRows reports whether a tab-separated row could also be read as several complete
// rows. A caller of the logged API can cause this by sending two unescaped quotes, because
// the CSV reader then treats all the rows between the quotes as one cell.
func (t *table) joinsRows(row []string) bool {
	if t.comma != '\t' || !slices.ContainsFunc(row, func(cell string) bool { return strings.Contains(cell, "\n") }) {
		return false
	}
	completeRows := 0
	for line := range strings.Lines(strings.Join(row, "\t")) {
		if strings.Count(line, "\t") >= len(t.columns)-1 {
			completeRows++
		}
	}
	return completeRows > 1
}

func (r *reader) addMalformed(line int) {
	if r.stats.Malformed++; r.stats.Malformed == 1 {
		r.stats.FirstMalformed = logscan.Location{File: r.path, Line: line}
	}
}
