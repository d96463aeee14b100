package docs_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"signet/testutil"
)

// TestStatusScreenshot checks that status.png was captured from the release named in the
// VERSION file.
func TestStatusScreenshot(t *testing.T) {
	t.Parallel()
	want := strings.TrimSpace(string(testutil.ReadFile(t, "../VERSION")))
	if got := pngText(testutil.ReadFile(t, "status.png"), "Version"); got != want {
		t.Errorf("status.png shows version %q, want %s; to update it, start `make run` and then run `. .devstack/env && go run ./docs/statuspicture`", got, want)
	}
}

// pngText returns the text of the PNG tEXt chunk with the given keyword, or "" if there is none.
func pngText(picture []byte, keyword string) string {
	before, rest, found := bytes.Cut(picture, []byte("tEXt"+keyword+"\x00"))
	if !found {
		return ""
	}
	length := int(binary.BigEndian.Uint32(before[len(before)-4:])) // the chunk's length includes the keyword, the NUL and the text
	return string(rest[:length-len(keyword)-1])
}
