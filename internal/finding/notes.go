package finding

import (
	"fmt"
	"slices"
)

// A Note is a message that accompanies a result. Unlike a [Finding], it does not affect the exit
// code. In JSON, it is only its text.
type Note struct {
	Text        string
	NeedsAction bool
}

// String returns the text after its label, which is "warning:" or "note:".
func (n Note) String() string {
	if n.NeedsAction {
		return "warning: " + n.Text
	}
	return "note: " + n.Text
}

// MarshalText implements [encoding.TextMarshaler].
func (n Note) MarshalText() ([]byte, error) { return []byte(n.Text), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (n *Note) UnmarshalText(text []byte) error {
	n.Text = string(text)
	return nil
}

// Notes is a list of notes. Its methods add no note twice, so they suit only short lists.
type Notes []Note

// Addf adds a note that needs no action.
func (ns *Notes) Addf(format string, args ...any) { ns.Add(Note{Text: fmt.Sprintf(format, args...)}) }

// Warnf adds a note that needs action.
func (ns *Notes) Warnf(format string, args ...any) {
	ns.Add(Note{Text: fmt.Sprintf(format, args...), NeedsAction: true})
}

// Add adds the notes that are not yet in the list.
func (ns *Notes) Add(notes ...Note) {
	for _, n := range notes {
		if !slices.Contains(*ns, n) {
			*ns = append(*ns, n)
		}
	}
}
