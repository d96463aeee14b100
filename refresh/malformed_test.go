package refresh

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/testutil/expect"
)

// The store has neither keys nor Redis, so these tokens must be rejected without a lookup.
func TestMalformedTokenNeedsNoKey(t *testing.T) {
	t.Parallel()
	key := make([]byte, 32)
	newlines := tokenPrefix + strings.Repeat("\n", TokenLength-len(tokenPrefix)) // decodes to nothing
	otherFormat := make([]byte, rawLen)
	otherFormat[0], otherFormat[2] = tokenVersion+1, 1
	for token, want := range map[string]Cause{
		"not a token":             CauseMalformed,
		newlines:                  CauseMalformed,
		encode(otherFormat):       CauseMalformed,
		mint(key, 0, Family{}, 1): CauseRetiredKey,
	} {
		if _, err := new(Store).authenticate(t.Context(), token); causeOf(err) != want {
			t.Errorf("%q: got %v, want cause %s", token, err, want)
		}
	}
}

// Listing reads records without protocol.lua, which has the same checks.
func TestMalformedRecordHeader(t *testing.T) {
	t.Parallel()
	withTimes := func(rotated, idle, absolute int64) string {
		r := record{rotatedAt: rotated, idleExpiry: idle, absoluteExpiry: absolute, mac: make([]byte, recordMACLen), body: []byte("body")}
		return r.encode()
	}
	valid := withTimes(maxTime, maxTime, maxTime)
	if _, ok := parseRecord(valid); !ok {
		t.Fatal("a valid header was rejected")
	}
	for name, text := range map[string]string{
		"unknown format":             "2" + valid[1:],
		"idle after absolute expiry": withTimes(1, 3, 2),
		"expiry out of range":        withTimes(1, 2, maxTime+1),
		"rotation out of range":      withTimes(maxTime+1, 2, 3),
	} {
		if _, ok := parseRecord(text); ok {
			t.Errorf("%s: the record was accepted", name)
		}
	}
}

// Listing skips the MAC, so it can meet any text, and must still encode the session as JSON.
func TestMalformedActor(t *testing.T) {
	t.Parallel()
	for actor, want := range map[string]error{`{"sub":"admin"}`: nil, `{"sub":`: errMalformedBody} {
		if err := new(Session).decodeLines(encodeLines(&Session{Actor: []byte(actor)})); !errors.Is(err, want) {
			t.Errorf("%s: got error %v, want %v", actor, err, want)
		}
	}
}

func TestMalformedCursor(t *testing.T) {
	t.Parallel()
	for prefix, want := range map[string]error{"1 5 ": nil, "1 +5 ": ErrInvalidCursor, "5 ": ErrInvalidCursor} {
		cursor := base64.RawURLEncoding.EncodeToString([]byte(prefix + Family{}.SID()))
		if _, err := parseCursor(cursor); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", prefix, err, want)
		}
	}
}

func TestMalformedScriptResult(t *testing.T) {
	t.Parallel()
	for _, result := range [][]any{{}, {"1", "2", "a", "3", "b"}} {
		if _, err := parseIndexResult(redis.NewCmdResult(result, nil)); !errors.Is(err, errMalformedResult) {
			t.Errorf("parseIndexResult(%q): got %v, want errMalformedResult", result, err)
		}
		if _, err := parseVerdict(redis.NewCmdResult(result, nil)); !errors.Is(err, errMalformedResult) {
			t.Errorf("parseVerdict(%q): got %v, want errMalformedResult", result, err)
		}
	}
	if _, err := new(Store).sessionFrom(t.Context(), "sid", verdict{outcome: "current"}); !errors.Is(err, errMalformedResult) {
		t.Errorf("verdict without a record: got %v, want errMalformedResult", err)
	}
}

func TestMalformedTombstoneIsNotTrusted(t *testing.T) {
	t.Parallel()
	v, err := parseVerdict(redis.NewCmdResult([]any{string(outcomeRevoked), "1", "1r"}, nil))
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "outcome", v.outcome, outcomeBad)
}

func TestOnlyLostResponseIsRetried(t *testing.T) {
	t.Parallel()
	for result, want := range map[error]int{nil: 1, errMalformedResult: 1, io.EOF: 2} {
		calls := 0
		_, retried, err := retryOnLostResponse(func() (verdict, error) {
			calls++
			return verdict{}, result
		})
		expect.Equal(t, fmt.Sprintf("after %v: calls", result), calls, want)
		expect.Equal(t, fmt.Sprintf("after %v: retried", result), retried, want > 1)
		if !errors.Is(err, result) {
			t.Errorf("got error %v, want %v", err, result)
		}
	}
}
