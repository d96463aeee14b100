package logscan

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

func TestLateRecords(t *testing.T) {
	// "a3@7" is writer a's third record, written at second 7.
	positionOf := func(record []byte) (p Position) {
		var second int64
		if _, err := fmt.Sscanf(string(record), "%1s%d@%d", &p.Writer, &p.Number, &second); err != nil {
			return Position{}
		}
		p.At = time.Unix(second, 0)
		return p
	}
	format := &Format{PositionOf: positionOf, NumberOf: func(record []byte) uint64 { return positionOf(record).Number }}
	for name, test := range map[string]struct {
		records string
		want    bool
	}{
		"in order":              {records: "a1@1 a2@2 torn a3@3"},
		"lost":                  {records: "a1@1 a2@2 a5@5"},
		"repeated":              {records: "a1@1 a2@2 a3@3 a4@4 a1@1 a2@2 a5@5 a4@4 a5@5 a6@6"},
		"clock set back":        {records: "a1@8 b7@8 a2@1 b8@9 a3@2 a2@1"},
		"restart":               {records: "a1@1 a2@2 a3@3 a1@4 a2@5"},
		"first records due":     {records: "a4@4 a5@5 a1@1 a2@2"},
		"late":                  {records: "a1@1 a3@3 a4@4 a2@2", want: true},
		"late at the same time": {records: "a1@1 a3@1 a2@1", want: true},
		"late after a repeat":   {records: "a1@1 a2@2 a4@4 a2@2 a3@3", want: true},
		"first records late":    {records: "a3@3 a4@4 a1@1 a2@2", want: true},
		"late across a restart": {records: "a7@1 a8@2 a1@4 a2@5 a9@3", want: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := sequences{format: format, byWriter: map[string]*sequence{}}
			for record := range bytes.FieldsSeq([]byte(test.records)) {
				s.add(record)
			}
			if got := s.finish(); got != test.want {
				t.Errorf("got %t, want %t", got, test.want)
			}
		})
	}
}
