package logscan_test

import (
	"testing"

	"signet/admin/auditor/logscan"
)

// A key that is set twice must be gone after one deletion.
func TestQueueSet(t *testing.T) {
	t.Parallel()
	var q logscan.Queue[int, string]
	q.Set(1, "a")
	q.Set(2, "b")
	q.Set(1, "c")
	for _, want := range []string{"c", "b"} {
		key, value := q.Oldest()
		if value == nil || *value != want {
			t.Fatalf("the oldest value is %v, want %q", value, want)
		}
		q.Delete(key)
	}
	if q.Len() != 0 {
		t.Errorf("%d keys are left", q.Len())
	}
}
