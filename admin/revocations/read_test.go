package revocations

import (
	"fmt"
	"os"
	"testing"

	"signet/testutil"
)

// Opening a named pipe again would block forever once its writer has finished.
func TestOnlyRegularFilesAreReadAgain(t *testing.T) {
	t.Parallel()
	const text = "not a record\n"
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	_, err = w.WriteString(text)
	_ = w.Close()
	if err != nil {
		t.Fatal(err)
	}
	file := testutil.TempFile(t, "other.log", text)
	for path, want := range map[string]bool{file: true, file + ".missing": false, fmt.Sprint("/dev/fd/", r.Fd()): false} {
		if got := hasOnlyOtherLines(t.Context(), path); got != want {
			t.Errorf("%s: got %t, want %t", path, got, want)
		}
	}
}
