package stored_test

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
)

const exitFindings = 3

var record = flag.Bool("record", false, "add what the binary stores to testdata")

// recordingDir returns an empty directory for a recording of the given kind.
func recordingDir(t *testing.T, kind string) string {
	t.Helper()
	if !*record {
		return t.TempDir()
	}
	dir := filepath.Join("testdata", kind, testutil.Version(t))
	if err := os.Mkdir(dir, 0o755); err != nil { // fails if the release has been recorded
		t.Fatal(err)
	}
	return dir
}

// forEachRelease runs check on each recording of the given kind.
func forEachRelease(t *testing.T, kind string, check func(t *testing.T, dir string)) {
	t.Helper()
	if _, err := os.Stat(filepath.Join("testdata", kind, harness.PreviousRelease.Version)); err != nil {
		t.Errorf("the previous release has not been recorded: %v", err)
	}
	releases, err := os.ReadDir(filepath.Join("testdata", kind))
	if err != nil {
		t.Fatal(err)
	}
	for _, release := range releases {
		t.Run(release.Name(), func(t *testing.T) {
			t.Parallel()
			check(t, filepath.Join("testdata", kind, release.Name()))
		})
	}
}

// copyDir returns a temporary copy of a recording.
func copyDir(t *testing.T, dir string) string {
	t.Helper()
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return copied
}

func decode[T string | []byte](t *testing.T, text T, v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
