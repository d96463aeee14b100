package report_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/report"
)

// reportOfSteps returns the report for a period that starts at minute 10. A step is "MINUTE
// REPLICA start" or "MINUTE REPLICA KIND FILE FINGERPRINT [CHANGED CLIENTS]". The files A, B
// and C have the hashes 41, 42 and 43.
func reportOfSteps(steps []string) *report.Report {
	j := newJournal(report.Config{Since: baseTime.Add(10 * time.Minute)})
	for _, step := range steps {
		words := strings.Fields(step)
		minute, _ := strconv.Atoi(words[0])
		r := audit.Record{Event: audit.EventStart, Replica: words[1]}
		if words[2] != "start" {
			r.Event, r.Kind, r.Digest = audit.EventClients, words[2], base64.RawURLEncoding.EncodeToString([]byte(words[3]))
			fingerprint, _ := strconv.ParseUint(words[4], 10, 32)
			r.Fingerprint = uint32(fingerprint)
			r.Reason = "clients changed: " + strings.Join(words[5:], " ") // as before 0.22.0
		}
		j.add(baseTime.Add(time.Duration(minute)*time.Minute), r)
	}
	return j.Report()
}

func TestClientsChanges(t *testing.T) {
	for name, c := range map[string]struct{ steps, want []string }{
		"restart": {steps: []string{"0 a loaded A 1", "0 a loaded B 1", "20 a start", "20 a loaded A 1", "20 a loaded B 1"}},
		"change on two replicas": {
			[]string{"0 a loaded A 1", "0 b loaded A 1", "20 a loaded B 2", "21 b loaded B 2"},
			[]string{"20-21 [a b] 1>2 [42] []"},
		},
		"undone and repeated": {
			[]string{"0 a loaded A 1", "20 a loaded B 2", "21 a loaded A 1", "22 a loaded B 2"},
			[]string{"20-20 [a] 1>2 [42] []", "21-21 [a] 2>1 [41] []", "22-22 [a] 1>2 [42] []"},
		},
		"same fingerprint": {
			[]string{"0 a loaded A 1", "20 a loaded B 1", "21 a loaded A 1"},
			[]string{"20-20 [a] 1>1 [42] []", "21-21 [a] 1>1 [41] []"},
		},
		"one of two files changed during a restart": {
			[]string{"0 a loaded A 1", "0 a loaded B 1", "20 a start", "20 a loaded A 2", "20 a loaded C 2"},
			[]string{"20-20 [a] 1>2 [43] []"},
		},
		"new replicas": {
			[]string{"20 a start", "20 a loaded A 1", "20 a loaded B 1", "30 b start", "30 b loaded A 1", "30 b loaded B 1"},
			[]string{"20-30 [a b] >1 [41 42] []"},
		},
		"undone by replacing the replicas": {
			[]string{"20 a start", "20 a loaded A 1", "21 b start", "21 b loaded B 2", "22 c start", "22 c loaded A 1"},
			[]string{"20-20 [a] >1 [41] []", "21-21 [b] >2 [42] []", "22-22 [c] >1 [41] []"},
		},
		"repeated on a later replica": {
			[]string{"0 a loaded A 1", "20 a loaded B 2", "21 a loaded A 1", "30 b start", "30 b loaded A 1", "40 b loaded B 2"},
			[]string{"20-20 [a] 1>2 [42] []", "21-21 [a] 2>1 [41] []", "30-30 [b] >1 [41] []", "40-40 [b] 1>2 [42] []"},
		},
		"a replica lags by two changes": {
			[]string{"0 a loaded A 1", "0 b loaded A 1", "20 a loaded B 2", "21 a loaded C 3", "22 b loaded B 2", "23 b loaded C 3"},
			[]string{"20-22 [a b] 1>2 [42] []", "21-23 [a b] 2>3 [43] []"},
		},
		"rejected, undone and rejected again": {
			[]string{"0 a loaded A 1", "20 a refused B 1", "21 a loaded A 1", "22 a refused B 1"},
			[]string{"20-20 [a] 1>1 [] [42]", "21-21 [a] 1>1 [41] []", "22-22 [a] 1>1 [] [42]"},
		},
		"one of two files rejected since the start": {
			[]string{"20 a start", "20 a refused A 1", "20 a loaded B 1", "21 a refused A 1"},
			[]string{"20-20 [a] >1 [42] [41]"},
		},
		"rejected repeatedly": {
			[]string{"0 a loaded A 1", "20 a refused B 1", "25 a refused B 1"},
			[]string{"20-20 [a] 1>1 [] [42]"},
		},
	} {
		var got []string
		for _, c := range reportOfSteps(c.steps).ClientsChanges.Listed {
			from := ""
			if c.From != nil {
				from = fmt.Sprint(*c.From)
			}
			got = append(got, fmt.Sprintf("%v-%v %v %s>%d %v %v", c.Time.Sub(baseTime).Minutes(), c.Last.Sub(baseTime).Minutes(), c.Replicas, from, c.To, c.Loaded, c.Rejected))
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
