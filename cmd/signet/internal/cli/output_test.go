package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestProgressShowsTotalIfKnown(t *testing.T) {
	t.Parallel()
	for total, want := range map[int64]string{0: "reading logs: 2 MB ...\n", 5e6: "reading logs: 2 of 5 MB ...\n"} {
		var out strings.Builder
		LogSource(&cobra.Command{}, nil, "logs", &Progress{Out: &out, last: time.Now().Add(-time.Minute)}).Progress(2e6, total)
		if out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}
