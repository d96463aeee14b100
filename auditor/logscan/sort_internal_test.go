package logscan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestLateRecords(t *testing.T) {
	// "a3@7" is writer a's third record, written at second 7. A star marks a late line, and a
	// prime marks a second process.
	format := &Format{
		PositionOf: func(record []byte) (p Position) {
			var second int64
			if _, err := fmt.Sscanf(string(record), "%1s%d@%d", &p.Writer, &p.Number, &second); err == nil {
				p.At = time.Unix(second, 0)
			}
			return p
		},
		Follows: func(record, previous []byte) bool {
			return strings.HasSuffix(string(record), "'") == strings.HasSuffix(string(previous), "'")
		},
	}

	for name, lines := range map[string]string{
		"in order":                "a1@1 a2@2 torn a3@3",
		"lost":                    "a1@1 a2@2 a5@5",
		"retried":                 "a1@1 a4@4 *a2@2 *torn *a3@3 a5@5",
		"retried within a batch":  "a1@1 a3@1 *a2@1",
		"repeated":                "a1@1 a2@2 *a1@1 a2@2",
		"restarted":               "a7@1 a1@2'",
		"retried after a restart": "a1@1 a1@100' *a2@2 a2@101'",
		"clock set back":          "a1@100 a2@1 a3@2",
		"writers take turns":      "a1@1 a2@11 b1@1 b2@12 a3@11",
		"a writer falls behind":   "a1@12 *b1@1 b2@2",
	} {
		t.Run(name, func(t *testing.T) {
			o := newOrder(format)
			for line := range strings.FieldsSeq(lines) {
				record, want := strings.CutPrefix(line, "*")
				if o.add([]byte(record)); o.late != want {
					t.Errorf("%s: got late %t, want %t", record, o.late, want)
				}
			}
		})
	}
}

// Each file ends later than it begins, so only the records in between show the disorder.
func TestInspectFindsDisorderInTheMiddle(t *testing.T) {
	format := &Format{
		IsRecord: func([]byte) bool { return true },
		PositionOf: func(record []byte) (p Position) {
			var second int64
			if _, err := fmt.Sscanf(string(record), `{"r":"%1s%d@%d`, &p.Writer, &p.Number, &second); err == nil {
				p.At = time.Unix(second, 0)
			}
			return p
		},
	}

	for records, want := range map[string]bool{ // written as in TestLateRecords
		"a1@1 a3@2 a2@2 a4@3":   false,
		"a1@1 a2@30 b7@2 a3@31": false,
		"a1@1 a2@5 b1@2 a3@6":   true,
	} {
		t.Run(records, func(t *testing.T) {
			var head []byte
			for record := range strings.FieldsSeq(records) {
				head = fmt.Appendf(head, "{\"r\":%q}\n", record)
			}
			if got := new(file).inspect(head, format); got != want {
				t.Errorf("got in order %t, want %t", got, want)
			}
		})
	}
}
