package finding

import (
	"encoding/json"
	"fmt"
	"testing"

	"signet/testutil/expect"
)

func TestNotesAreLabeledExceptInJSON(t *testing.T) {
	var notes Notes
	notes.Addf("version %d is kept", 2)
	notes.Warnf("rotate the key")
	notes.Warnf("rotate the key")

	encoded, err := json.Marshal(notes)
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "JSON", string(encoded), `["version 2 is kept","rotate the key"]`)
	expect.Equal(t, "text", fmt.Sprint(notes), "[note: version 2 is kept warning: rotate the key]")
}
