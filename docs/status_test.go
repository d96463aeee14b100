package docs_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"signet/testutil/filetest"
)

// TestStatusPicture checks that status.png was captured from the current VERSION.
func TestStatusPicture(t *testing.T) {
	t.Parallel()
	want := strings.TrimSpace(string(filetest.Read(t, "../VERSION")))
	if got := pngText(filetest.Read(t, "status.png"), "Version"); got != want {
		t.Errorf("status.png shows version %q, want %s: while `make run` is running, run `. .devstack/env && go run ./docs/statuspicture`", got, want)
	}
}

// pngText returns the text of the PNG tEXt chunk with the given keyword, or "" if there is none.
func pngText(picture []byte, keyword string) string {
	before, rest, found := bytes.Cut(picture, []byte("tEXt"+keyword+"\x00"))
	if !found {
		return ""
	}
	length := int(binary.BigEndian.Uint32(before[len(before)-4:])) // covers the keyword, NUL and text
	return string(rest[:length-len(keyword)-1])
}
