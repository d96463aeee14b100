package reconcile

import (
	"fmt"

	"signet/internal/humanize"
)

// A Note is a remark about a run that does not affect the verdict.
type Note struct {
	Type NoteType
	Text string
}

// A NoteType says whether a reader can do without a note.
type NoteType int

const (
	// OtherNote may limit the verdict or point to misuse. It is the zero value, so that a new note is
	// shown unless its author decides otherwise.
	OtherNote NoteType = iota
	// RoutineNote only narrates normal operation.
	RoutineNote
	// ChangeNote describes one of the [Summary.Actions] that changed Vault.
	ChangeNote
)

// notes builds [Summary.TypedNotes].
type notes []Note

func (n *notes) add(texts ...string) { n.addAs(OtherNote, texts...) }

func (n *notes) addAs(t NoteType, texts ...string) {
	for _, text := range texts {
		*n = append(*n, Note{Type: t, Text: text})
	}
}

// addCount adds a note if the count is positive. The format's %s is replaced by the count and the
// singular or plural phrase.
func (n *notes) addCount(format string, count int, singular, plural string) {
	if count > 0 {
		n.add(fmt.Sprintf(format, humanize.Plural(count, singular, plural)))
	}
}

// addList adds a note if there are any names. The format's %s is replaced by the list of names.
func (n *notes) addList(format string, names []string) { n.addListAs(OtherNote, format, names) }

func (n *notes) addListAs(t NoteType, format string, names []string) {
	if len(names) > 0 {
		n.addAs(t, fmt.Sprintf(format, joinNames(names)))
	}
}

func (n *notes) texts() []string {
	texts := []string{} // encodes as [], not null
	for _, note := range *n {
		texts = append(texts, note.Text)
	}
	return texts
}

// maxListed is the maximum number of names in a note.
const maxListed = 20

// joinNames joins up to maxListed names.
func joinNames(all []string) string { return humanize.List(all, maxListed) }
