package cli

import (
	"encoding/json"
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

func TestEncodeJSON(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		value any
		want  string
	}{
		"direction override": {"a\u202eb", `"a\u202eb"`},
		"C1 control":         {json.RawMessage("\"\u009b\""), `"\u009b"`},
		"several writes":     {[]string{strings.Repeat("a\u202e", 5_000), "\u202e"}, "[\n  \"" + strings.Repeat(`a\u202e`, 5_000) + "\",\n  \"\\u202e\"\n]"},
		"letters and HTML":   {"<zürich>", `"<zürich>"`},
		"number":             {json.Number("1.50"), "1.50"},
		"map":                {map[string][]int{"b": nil, "a": {}}, "{\n  \"a\": [],\n  \"b\": null\n}"},
	} {
		var out strings.Builder
		if err := EncodeJSON(&out, test.value); err != nil || out.String() != test.want+"\n" {
			t.Errorf("%s: got %.80q, %v; want %.80q", name, &out, err, test.want)
		}
	}
}
