package docs_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"signet/testutil/filetest"
)

// TestStatusPicture compares VERSION with the version that docs/statuspicture has written into the picture.
func TestStatusPicture(t *testing.T) {
	t.Parallel()
	want := strings.TrimSpace(string(filetest.Read(t, "../VERSION")))
	if got := pngText(filetest.Read(t, "status.png"), "Version"); got != want {
		t.Errorf("status.png shows version %q, want %s: beside `make run`, run `. .devstack/env && go run ./docs/statuspicture`", got, want)
	}
}

// pngText returns the text of a PNG that has a keyword; "" if there is none.
func pngText(picture []byte, keyword string) string {
	before, rest, found := bytes.Cut(picture, []byte("tEXt"+keyword+"\x00"))
	if !found {
		return ""
	}
	length := int(binary.BigEndian.Uint32(before[len(before)-4:])) // of the keyword, its end, and the text
	return string(rest[:length-len(keyword)-1])
}
