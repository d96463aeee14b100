package httpapi

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// A read deadline does not stop a body whose bytes have already arrived.
func TestEvictedBodyStopsReading(t *testing.T) {
	t.Parallel()
	body := &trackedBody{Reader: strings.NewReader("more"), limiter: &bodyLimiter{limit: 1}, size: maxUntrackedBody + 1, evicted: true}
	if _, err := io.ReadAll(body); !errors.Is(err, errBodyEvicted) {
		t.Errorf("got %v, want errBodyEvicted", err)
	}
}
