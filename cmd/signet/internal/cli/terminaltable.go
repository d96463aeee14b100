package cli

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// A terminalTable lays out a table so that the terminal does not break its lines inside a
// word. It never omits text. Each block of rows gets the first of these layouts that fits:
//
//  1. Aligned columns, as in a pipe.
//  2. Aligned columns, with the last cell of a row wrapped within its column.
//  3. A list of labeled values for each row, or a paragraph if the block has no header.
type terminalTable struct {
	out     io.Writer
	width   int
	pending strings.Builder
	header  []string // of the current block, which may continue after a Flush
	stacked bool     // whether the current block uses the third layout
}

func (t *terminalTable) Write(text []byte) (int, error) { return t.pending.Write(text) }

func (t *terminalTable) Flush() error {
	var b strings.Builder
	var block []string
	for line := range strings.Lines(t.pending.String()) {
		line = strings.TrimSuffix(line, "\n")
		if strings.Contains(line, "\t") {
			block = append(block, line)
			continue
		}

		// A line without cells ends the block, as it does for package tabwriter.
		t.writeBlock(&b, block)
		block, t.header, t.stacked = nil, nil, false
		text := strings.TrimLeft(line, " ")
		indent := line[:len(line)-len(text)]
		t.wrap(&b, indent, text, len(indent))
	}

	t.writeBlock(&b, block)
	t.pending.Reset()
	_, err := io.WriteString(t.out, b.String())
	return err
}

var headerPattern = regexp.MustCompile(`^[A-Z][A-Z_ \t]*$`)

func (t *terminalTable) writeBlock(b *strings.Builder, rows []string) {
	if len(rows) == 0 {
		return
	}

	body := rows
	if t.header == nil && len(rows) > 1 && headerPattern.MatchString(rows[0]) {
		t.header, body = strings.Split(rows[0], "\t"), rows[1:]
	}

	if !t.stacked {
		if text, ok := t.columns(rows); ok {
			b.WriteString(text)
			return
		}
	}

	for _, row := range body {
		if t.stacked && t.header != nil {
			b.WriteByte('\n')
		}
		t.stacked = true
		t.writeStacked(b, strings.Split(row, "\t"))
	}
}

// columns returns rows in aligned columns. It reports false if that would leave too little
// room for the last cell of a row.
func (t *terminalTable) columns(rows []string) (text string, ok bool) {
	const minWrapWidth = 24
	var aligned, b strings.Builder
	aligner := newAligner(&aligned)
	_, _ = io.WriteString(aligner, strings.Join(rows, "\n")+"\n") // a strings.Builder cannot fail
	_ = aligner.Flush()
	lines := strings.Split(aligned.String(), "\n")
	for i, row := range rows {
		last := row[strings.LastIndexByte(row, '\t')+1:]
		prefix := strings.TrimSuffix(lines[i], last)
		indent := utf8.RuneCountInString(prefix)
		if t.width-indent < min(minWrapWidth, utf8.RuneCountInString(last)) {
			return "", false
		}
		t.wrap(&b, prefix, last, indent)
	}
	return b.String(), true
}

// writeStacked writes one row in the third layout.
func (t *terminalTable) writeStacked(b *strings.Builder, cells []string) {
	if len(cells) != len(t.header) {
		t.wrap(b, "", strings.Join(cells, strings.Repeat(" ", columnGap)), 2*columnGap)
		return
	}
	longest := slices.MaxFunc(t.header, func(x, y string) int { return len(x) - len(y) })
	indent := len(longest) + columnGap
	for i, name := range t.header {
		t.wrap(b, name+strings.Repeat(" ", indent-len(name)), cells[i], indent)
	}
}

// wordPattern matches a word and the spaces before it. A command counts as one word, because
// a user who pasted it would otherwise run its first line alone. Commands appear in
// backquotes, or extend to the end of the text.
var wordPattern = regexp.MustCompile("^(?:signet|vault) .*| *(?:signet [a-z]+ .*--.*|[^ `]*`[^`]*`[^ ]*|[^ ]+)")

// wrap writes prefix and text, and continues the text on lines with the given indentation.
// A word that is too long for such a line is indented less. Only a word that is wider than
// the terminal is left for the terminal to break.
func (t *terminalTable) wrap(b *strings.Builder, prefix, text string, indent int) {
	line := prefix
	for _, word := range wordPattern.FindAllString(text, -1) {
		if utf8.RuneCountInString(line+word) <= t.width {
			line += word
			continue
		}
		if line = strings.TrimRight(line, " "); line != "" {
			b.WriteString(line + "\n")
		}
		word = strings.TrimLeft(word, " ")
		line = strings.Repeat(" ", max(0, min(indent, t.width-utf8.RuneCountInString(word)))) + word
	}
	b.WriteString(line + "\n")
}
