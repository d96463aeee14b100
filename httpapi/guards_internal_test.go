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

// An ID with an empty secret names a client that authenticates with its certificate.
func TestBasicNeedsColon(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{"Basic YXBwOg==": "app", "Basic YXBw": ""} {
		if creds, ok := parseBasic(header); ok || creds.id != want {
			t.Errorf("parseBasic(%q) = ID %q, %t, want %q, false", header, creds.id, ok, want)
		}
	}
}

func TestNullDoesNotHideDuplicateBatch(t *testing.T) {
	t.Parallel()
	_, err := parseBatch([]byte(`{"tokens":null,"tokens":[{}]}`))
	if err == nil || !strings.Contains(err.Error(), "more than once") {
		t.Errorf("got %v, want an error about the duplicate member", err)
	}
}

func TestInternalErrorIsNotBlamedOnToken(t *testing.T) {
	t.Parallel()
	if err := new(Server).explainForeignToken("token", io.EOF); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the original error", err)
	}
}
