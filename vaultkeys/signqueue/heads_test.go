package signqueue

import (
	"testing"
	"time"
)

func TestHeadPauseDoubles(t *testing.T) {
	var pause *headPause
	now := time.Now()
	for want := time.Minute; want < time.Hour; want *= 2 {
		pause = pause.extended(now)
		if got := pause.until.Sub(now); got != want {
			t.Fatalf("got a pause of %v, want %v", got, want)
		}
		now = pause.until
	}
}
