package report

import (
	"os"
	"strings"
	"testing"

	"signet/testutil"
)

func TestRotatedInputIsListedWithoutHash(t *testing.T) {
	kept, rotated := testutil.TempFile(t, "kept", "one\n"), testutil.TempFile(t, "rotated", "one\n")
	inputs := InputFiles("records", []string{kept, rotated})
	if err := os.Rename(rotated, rotated+".1"); err != nil {
		t.Fatal(err)
	}
	testutil.WriteFile(t, rotated, "another file\n")

	collector := New(Config{})
	files, err := collector.HashInputs(inputs)
	if err != nil {
		t.Fatal(err)
	}
	if files[0].SHA256 == "" || files[1].SHA256 != "" {
		t.Errorf("got %+v, want only the first file's hash", files)
	}
	if notes := strings.Join(collector.Report().Notes, "\n"); !strings.Contains(notes, rotated) {
		t.Errorf("no note names the rotated file: %s", notes)
	}
}
