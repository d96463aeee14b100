package logscan_test

import (
	"testing"

	"signet/auditor/logscan"
)

// Setting a key twice replaces its value, so a single Delete removes the key.
func TestQueueSet(t *testing.T) {
	t.Parallel()
	var q logscan.Queue[int, string]
	q.Set(1, "a")
	q.Set(2, "b")
	q.Set(1, "c")
	for _, want := range []string{"c", "b"} {
		key, value := q.Oldest()
		if value == nil || *value != want {
			t.Fatalf("oldest value = %v, want %q", value, want)
		}
		q.Delete(key)
	}
	if q.Len() != 0 {
		t.Errorf("Len() = %d, want 0", q.Len())
	}
}
