package watch_test

import (
	"testing"

	"signet/auditor/watch"
	"signet/testutil"
	"signet/testutil/expect"
)

// Release 0.23.0 has stored the files in this form.
func TestStoredAcceptanceEndsItsAlarm(t *testing.T) {
	const (
		rest = `"kind":"undeclared_signature","time":"2026-03-02T14:02:11Z","who":"a root token from 10.0.0.17",
			"description":"signed by Vault without an issuance record","signer":"other","level":"misuse",
			"seen":"2026-03-02T14:02:30Z","raised":true,"from":"2026-03-02T14:01:38Z","checked":"2026-03-02T14:02:30Z"`
		state = `{"v":1,"data":{"alarms":[{"id":"accepted",` + rest + `},{"id":"open",` + rest + `}]}}`
		ended = `{"v":1,"data":[{"id":"accepted",` + rest + `,"ended":"2026-03-02T14:10:00Z","by":"auditor","reason":"a drill"}]}`
	)
	dir := t.TempDir()
	testutil.WriteIn(t, dir, "state.json", state)
	testutil.WriteIn(t, dir, "ended.json", ended)

	s, err := watch.Load(dir)
	if err != nil {
		t.Fatal(err)
	}

	var paging []string
	for _, alarm := range s.Paging() {
		paging = append(paging, alarm.ID)
	}
	expect.Equal(t, "alarms that page", paging, []string{"open"})
}
