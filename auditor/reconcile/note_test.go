package reconcile_test

import (
	"strings"
	"testing"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

// A terminal folds every note whose type is not OtherNote.
func TestNoteTypes(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventJWKS, KIDs: []string{"kid"}, Former: []string{"thumbprint"}})
		w.request("read", "sys/storage/raft/snapshot")
	})

	notes := w.compare(t).summary.TypedNotes

	for part, want := range map[string]reconcile.NoteType{
		"replica r1 at":              reconcile.RoutineNote,
		"replicas that first appear": reconcile.RoutineNote,
		"the JWKS listed":            reconcile.RoutineNote,
		"saved a snapshot":           reconcile.RoutineNote,
		"keys.former":                reconcile.OtherNote,
		"auditor.replicas":           reconcile.OtherNote,
	} {
		var got []reconcile.NoteType
		for _, note := range notes {
			if strings.Contains(note.Text, part) {
				got = append(got, note.Type)
			}
		}
		expect.Equal(t, "types of "+part, got, []reconcile.NoteType{want})
	}
}
