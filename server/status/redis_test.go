package status_test

import (
	"strings"
	"testing"
	"time"
)

func TestRedisMemory(t *testing.T) {
	for name, test := range map[string]struct {
		share    float64
		full     bool
		want     []string
		unwanted string
	}{
		"no limit":       {0, false, []string{"All is well"}, "memory limit"},
		"room to spare":  {0.799, false, []string{"All is well", "79% of its memory limit"}, "new sessions"},
		"filling":        {0.8, false, []string{"a warning about Redis", "80% of its memory limit"}, `id="alarm-`},
		"full":           {1.01, true, []string{"Only new sessions fail", "101% of", "#signetredisfilling"}, "deny every request"},
		"full, no limit": {0, true, []string{"Redis is out of memory", ">full<", "managed service"}, "memory limit"},
	} {
		t.Run(name, func(t *testing.T) {
			page := string(render(t, steadyExcept(func(r *replica, _ time.Time) {
				r.RedisMemory, r.RedisFull = test.share, test.full
				if test.full {
					r.RedisFault = "is out of memory"
				}
			})))
			for _, want := range test.want {
				if !strings.Contains(page, want) {
					t.Errorf("the page lacks %q", want)
				}
			}
			if strings.Contains(page, test.unwanted) {
				t.Errorf("the page contains %q", test.unwanted)
			}
		})
	}
}
