package clientsfile

// This file changes lists and mappings in a file's text. It knows nothing about clients, and
// its callers must check each result by parsing it.

import (
	"strings"

	"signet/internal/strictyaml"
)

// A source is the text of a file, with the positions of its values.
type source struct{ *strictyaml.Layout }

func parseSource(cache strictyaml.Cache, text string) source { return source{cache.ParseLayout(text)} }

// entries returns the clients list, and the indexes of the entries that have the given ID.
func (s source) entries(id string) (list strictyaml.List, indexes []int) {
	list, _ = s.List(s.Root(), "clients")
	for i, item := range list.Items {
		if item.Map != nil && hasID(item.Map, id) {
			indexes = append(indexes, i)
		}
	}
	return list, indexes
}

// isolate returns the text without the entries of other clients, and a function that restores them
// after an edit within the client's own entry. It keeps them if it cannot locate that entry.
func (s source) isolate(id string) (text string, restore func(edited string) string) {
	list, indexes := s.entries(id)
	if len(indexes) != 1 {
		return s.Text, func(edited string) string { return edited }
	}

	spanOf := func(i int) strictyaml.Span {
		item := list.Items[i]
		if list.InBrackets {
			return item.Span
		}
		return strictyaml.Span{Start: s.LineStart(item.Dash), End: s.nextLine(item.End)}
	}
	own := spanOf(indexes[0])
	head, tail := s.Text[:spanOf(0).Start], s.Text[spanOf(len(list.Items)-1).End:]
	return head + s.textOf(own) + tail, func(edited string) string {
		return replace(s.Text, own, strings.TrimSuffix(strings.TrimPrefix(edited, head), tail))
	}
}

func hasID(entry *strictyaml.Map, id string) bool { return entry.String("id", "") == id }

func (s source) textOf(span strictyaml.Span) string { return s.Text[span.Start:span.End] }

// linePrefix returns the text that precedes an offset on its line.
func (s source) linePrefix(at int) string { return s.Text[s.LineStart(at):at] }

// startsLine reports whether only indentation precedes an offset on its line.
func (s source) startsLine(at int) bool { return strings.Trim(s.linePrefix(at), " \t") == "" }

// endsLine reports whether at most a comment follows an offset on its line.
func (s source) endsLine(at int) bool {
	rest := strings.TrimLeft(s.Text[at:s.LineEnd(at)], " \t")
	return rest == "" || rest[0] == '#'
}

// extent returns the span of an item with its dash, or with its comma if that is on the
// item's last line. It also reports whether the item has those lines to itself.
func (s source) extent(item strictyaml.ListItem) (span strictyaml.Span, ownLines bool) {
	span = item.Span
	if item.Dash >= 0 {
		span.Start = item.Dash
	}
	if item.Comma >= 0 && item.Comma < s.LineEnd(item.End) {
		span.End = item.Comma + 1
	}
	return span, s.startsLine(span.Start) && s.endsLine(span.End)
}

// appendItem adds an item to the end of a list, laid out like the item before it.
func (s source) appendItem(list strictyaml.List, value string) string {
	if len(list.Items) == 0 {
		return insert(s.Text, list.Value.End-1, value)
	}

	last := list.Items[len(list.Items)-1]
	span, ownLines := s.extent(last)
	if !ownLines || span.End <= last.Comma {
		return insert(s.Text, last.End, ", "+value)
	}

	lineEnd, newLine := s.LineEnd(span.End), lineEnding(s.Text)+s.linePrefix(span.Start)
	switch {
	case !list.InBrackets:
		return insert(s.Text, lineEnd, newLine+"- "+value)
	case last.Comma >= 0:
		return insert(s.Text, lineEnd, newLine+value+",")
	}
	return insert(insert(s.Text, lineEnd, newLine+value), last.End, ",")
}

// addSetting adds a setting, such as "a: b", to a mapping after one of its other settings.
func (s source) addSetting(after strictyaml.Setting, setting string) string {
	if after.InBraces {
		return insert(s.Text, after.Value.End, ", "+setting)
	}
	indentation := strings.Repeat(" ", len(s.linePrefix(after.Key.Start)))
	return insert(s.Text, s.LineEnd(after.Value.End), lineEnding(s.Text)+indentation+setting)
}

// removeItem deletes an item, along with any lines that it has to itself. If keepComments is
// set, the comments on those lines remain. The only item of a list leaves [].
func (s source) removeItem(list strictyaml.List, i int, keepComments bool) string {
	item := list.Items[i]
	span, ownLines := s.extent(item)
	text := s.Text // edited from back to front, so that the offsets stay valid
	switch {
	case item.Comma < span.End:
	case strings.TrimSpace(s.Text[span.End:item.Comma]) == "": // the list has leading commas
		span.End, ownLines = item.Comma+1, false
	default: // a comment precedes the comma
		text = replace(text, strictyaml.Span{Start: item.Comma, End: item.Comma + 1}, "")
	}

	// A list without a trailing comma must not gain one.
	earlierComma := -1
	if i > 0 && item.Comma < 0 {
		earlierComma = list.Items[i-1].Comma
	}

	indentation, kept := s.linePrefix(span.Start), ""
	switch {
	case ownLines:
		span = strictyaml.Span{Start: s.LineStart(span.Start), End: s.nextLine(span.End)}
	case earlierComma >= 0 && strings.TrimSpace(s.Text[earlierComma+1:span.Start]) == "":
		span.Start, earlierComma = earlierComma, -1
	case item.Comma >= 0 && !s.endsLine(span.End):
		span.End = s.skipBlanks(span.End)
	}

	if keepComments {
		for _, comment := range s.CommentsIn(span) {
			if !ownLines {
				return s.Text // the comment has no line to stay on
			}
			kept += indentation + s.Text[comment.Start:s.nextLine(comment.End)]
		}
	}

	text = replace(text, span, kept)
	if earlierComma >= 0 {
		text = replace(text, strictyaml.Span{Start: earlierComma, End: earlierComma + 1}, "")
	}

	if len(list.Items) > 1 {
		return text
	}
	if !list.InBrackets {
		return insert(text, list.ColonEnd, " []")
	}
	brackets := strictyaml.Span{Start: list.Value.Start, End: list.Value.End - (len(s.Text) - len(text))}
	if strings.Join(strings.Fields(text[brackets.Start:brackets.End]), "") == "[]" {
		return replace(text, brackets, "[]")
	}
	return text
}

func (s source) skipBlanks(at int) int {
	return len(s.Text) - len(strings.TrimLeft(s.Text[at:], " \t"))
}

// nextLine returns the offset of the line that follows the offset at, or the length of the text.
func (s source) nextLine(at int) int {
	_, rest, _ := strings.Cut(s.Text[at:], "\n")
	return len(s.Text) - len(rest)
}

func lineEnding(text string) string {
	if strings.Contains(text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}

func insert(text string, offset int, insertion string) string {
	return text[:offset] + insertion + text[offset:]
}

func replace(text string, span strictyaml.Span, replacement string) string {
	return text[:span.Start] + replacement + text[span.End:]
}
