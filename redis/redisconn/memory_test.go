package redisconn

import (
	"math"
	"testing"

	"signet/testutil/expect"
)

func TestMemoryShare(t *testing.T) {
	for name, test := range map[string]struct {
		info string
		want float64
	}{
		"limited":        {"# Memory\r\nused_memory:80\r\nmaxmemory:100\r\n", 0.8},
		"over the limit": {"used_memory:150\nmaxmemory:100", 1.5},
		"buffers":        {"used_memory:90\nmaxmemory:100\nmem_not_counted_for_evict:40", 0.5},
		"no limit":       {"used_memory:80\nmaxmemory:0", 0},
		"hidden limit":   {"used_memory:80", 0},
		"hidden use":     {"maxmemory:100", 0},
		"not a number":   {"used_memory:NaN\nmaxmemory:100", 0},
		"out of range":   {"used_memory:99999999999999999999\nmaxmemory:100", 0},
		"denied":         {"", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got, limit := memoryShare(test.info); got != test.want || (limit > 0) != (test.want > 0) {
				t.Errorf("got %v, %v, want %v", got, limit, test.want)
			}
		})
	}
}

func FuzzMemoryShare(f *testing.F) {
	f.Add("used_memory:90\r\nmaxmemory:100\r\nmem_not_counted_for_evict:95\r\n")
	f.Fuzz(func(t *testing.T, info string) {
		share, limit := memoryShare(info)
		if share < 0 || math.IsInf(share, 0) {
			t.Errorf("share = %v, want a finite number that is not negative", share)
		}
		expect.Equal(t, "known", limit > 0, share > 0)
	})
}
