package tlsutil_test

import (
	"os"
	"strings"
	"testing"

	"signet/internal/tlsutil"
	"signet/testutil"
)

func TestLoadCAsRejectsOversizedFile(t *testing.T) {
	path := testutil.TempFile(t, "ca.pem", "")
	if err := os.Truncate(path, 8<<30); err != nil { // creates a sparse file
		t.Fatal(err)
	}
	if _, err := tlsutil.LoadCAs(path); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("got error %v, want one that names the size limit", err)
	}
}
