package clientsfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/internal/strictyaml"
)

// Remove deletes a client's entry from the given file text, along with the comments on the
// entry's own lines. It returns the edited text and the text of the entry. Neither that entry
// nor the others need to be valid. Remove fails unless all other entries keep their values.
func Remove(cache strictyaml.Cache, path, text, id string) (edited, entry string, err error) {
	s := parseSource(cache, text)
	if !s.Parsed() {
		return "", "", s.Err(path)
	}

	list, indexes := s.entries(id)
	switch {
	case len(indexes) == 0:
		return "", "", errors.New("cannot locate the entry in the list of clients")
	case len(indexes) > 1:
		return "", "", fmt.Errorf("the file has %d entries with this ID", len(indexes))
	}

	const keepComments = false
	edited = s.removeItem(list, indexes[0], keepComments)
	if !sameOtherEntries(s.Root(), cache.Parse([]byte(edited)).Root(), id) {
		return "", "", errors.New("deleting the entry would break or change another part of the file, for example an alias for one of the entry's anchors")
	}

	span, ownLines := s.extent(list.Items[indexes[0]])
	if ownLines {
		span = strictyaml.Span{Start: s.LineStart(span.Start), End: s.LineEnd(span.End)}
	}
	return edited, s.textOf(span), nil
}

// sameOtherEntries reports whether two files have the same values, with aliases resolved, except
// that the second lacks the client with the given ID.
func sameOtherEntries(before, after *strictyaml.Map, id string) bool {
	others := slices.DeleteFunc(before.Maps("clients"), func(entry *strictyaml.Map) bool { return hasID(entry, id) })
	same := func(a, b *strictyaml.Map) bool { return a.Equal(b) }
	return after.Has("clients") && slices.EqualFunc(others, after.Maps("clients"), same) && before.Equal(after, "clients")
}

// EntryLines describes where a client's entries are in the given file text, as in "lines 4 to
// 7". It returns "" if it cannot locate any, as in a file that is not valid YAML.
func EntryLines(cache strictyaml.Cache, text, id string) string {
	s := parseSource(cache, text)
	lineOf := func(offset int) int { return strings.Count(text[:offset], "\n") + 1 }
	list, indexes := s.entries(id)
	var ranges []string
	for _, i := range indexes {
		span, _ := s.extent(list.Items[i])
		if first, last := lineOf(span.Start), lineOf(span.End); first < last {
			ranges = append(ranges, fmt.Sprintf("lines %d to %d", first, last))
		} else {
			ranges = append(ranges, fmt.Sprintf("line %d", first))
		}
	}
	return strings.Join(ranges, " and ")
}
