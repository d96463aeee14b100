package reconcile_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/admin/auditor/reconcile"
)

var (
	implausibleTimes = []string{
		"9999-06-01T00:00:00Z", "9999-12-31T23:59:59-12:00", "2300-01-01T00:00:00Z", "2100-01-01T00:00:00Z", "1970-01-01T00:00:00Z",
		"0001-01-01T00:00:00Z", "0000-01-01T00:00:00+12:00", "10000-01-01T00:00:00Z", "",
	}
	timeMember = regexp.MustCompile(`"time":"[^"]*"`)
)

// redate replaces the timestamp in every log line that contains marker.
func redate(log, marker, timestamp string) string {
	lines := strings.SplitAfter(log, "\n")
	for i, line := range lines {
		if strings.Contains(line, marker) {
			lines[i] = timeMember.ReplaceAllString(line, fmt.Sprintf(`"time":%q`, timestamp))
		}
	}
	return strings.Join(lines, "")
}

func TestImplausibleTimestampDoesNotHideSignature(t *testing.T) {
	var undeclaredIDs []string
	w := worldWith(unhashedLog, func(w *world) {
		for range 3 {
			e := w.signUndeclared(ring)
			e.sender = admin
			undeclaredIDs = append(undeclaredIDs, e.requestID)
		}
	})
	// A log is sorted only if its first megabyte is out of order. The padding fills that
	// megabyte, so that the test also covers logs that are read without sorting.
	padding := strings.Repeat(strings.Repeat("#", 1023)+"\n", 1025)
	cfg, log, records := w.config(), string(w.log()), w.records()
	for _, at := range implausibleTimes {
		for name, logs := range map[string][2]string{
			"undeclared request": {redate(log, undeclaredIDs[0], at), records},
			"recorded request":   {redate(log, w.entries[0].requestID, at), records},
			"record":             {log, redate(records, `"jti-2"`, at)},
		} {
			for _, prefix := range []string{"", padding} {
				cfg.Log.Stdin, cfg.Records.Stdin = strings.NewReader(prefix+logs[0]), strings.NewReader(prefix+logs[1])
				got := compare(t, cfg, t.TempDir())
				for _, id := range undeclaredIDs {
					if !slices.ContainsFunc(got.findings, func(f reconcile.Finding) bool { return f.RequestID == id && f.Kind == reconcile.UndeclaredSignature }) {
						t.Errorf("%s dated %q: got %+v, want an undeclared signature in request %s", name, at, got.findings, id)
					}
				}
				if _, err := json.Marshal(reconcile.Result{Findings: got.findings, Summary: got.summary}); err != nil {
					t.Errorf("%s dated %q: %v", name, at, err)
				}
			}
		}
	}
}

// A request near the end of the log may lack a response because it is still in flight. A
// request that is dated in the far future must not be treated as in flight.
func TestImplausibleTimestampWithoutResponse(t *testing.T) {
	var id string
	w := worldWith(unhashedLog, func(w *world) {
		e := w.request("read", "transit/export/signing-key/"+ring)
		e.responded, e.sender, id = false, admin, e.requestID
	})
	cfg := w.config()
	cfg.Log.Stdin = strings.NewReader(redate(string(w.log()), id, implausibleTimes[0]))
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "export", reconcile.Export)
	if year := got.summary.LogTo.Year(); year != 2026 {
		t.Errorf("got a log that ends in the year %d, want 2026", year)
	}
}
