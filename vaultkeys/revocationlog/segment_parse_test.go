package revocationlog

import (
	"fmt"
	"testing"
	"time"

	"signet/testutil/expect"
)

func TestParseSegmentAcceptsOnlyKnownFormat(t *testing.T) {
	for _, c := range []struct {
		name, text string
		want       bool
	}{
		{"valid", `{"v":1,"log":"x","n":3,"first":3,"writes":[{"tag":"t"}]}`, true},
		{"later format", `{"v":2,"log":"x","writes":[{"tag":"t"}]}`, false},
		{"no log", `{"v":1,"writes":[{"tag":"t"}]}`, false},
		{"no writes", `{"v":1,"log":"x"}`, false},
		{"negative start", `{"v":1,"log":"x","first":-1,"writes":[{"tag":"t"}]}`, false},
		{"start beyond the head", `{"v":1,"log":"x","n":3,"first":4,"writes":[{"tag":"t"}]}`, false},
	} {
		_, err := parseSegment(c.text, time.Now())
		expect.Equal(t, c.name, err == nil, c.want)
	}
}

func TestParseSegmentDiscardsInvalidEntries(t *testing.T) {
	for _, c := range []struct {
		name, entry string
		want        int
	}{
		{"valid", "token 0 9999999999 a", 0},
		{"no kind", " 0 9 a", 1},
		{"no key", "token 0 9 ", 1},
		{"negative time", "token -1 9 a", 1},
		{"no expiry", "token 0 0 a", 1},
		{"expiry beyond the limit", "token 0 10000000000 a", 1},
	} {
		s, err := parseSegment(fmt.Sprintf(`{"v":1,"log":"x","writes":[{"tag":"t","entries":[%q]}]}`, c.entry), time.Now())
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		expect.Equal(t, c.name, s.discarded, c.want)
	}
}
