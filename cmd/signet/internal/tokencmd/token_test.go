package tokencmd

import (
	"strings"
	"testing"
	"time"

	"signet/testutil/filetest"
)

// TestTokenTimes checks the two random times of the command. A token must be renewed after a half
// to two thirds of its life. The longest pause after a failure must double with each failure, up to
// a minute, and the pause must be a half to the whole of it.
func TestTokenTimes(t *testing.T) {
	t.Parallel()
	for range 1000 { // the times are random
		const life = 5 * time.Minute
		if d := renewAfter(life); d < life/2 || d > life*2/3+time.Second {
			t.Fatalf("a token of %v is renewed after %v", life, d)
		}
		for failures, longest := range map[int]time.Duration{
			0:    time.Second,
			1:    2 * time.Second,
			5:    32 * time.Second,
			6:    time.Minute,
			1000: time.Minute,
		} {
			if d := retryAfter(failures); d <= longest/2 || d > longest {
				t.Fatalf("after %d failures the next try is in %v, want %v to %v", failures, d, longest/2, longest)
			}
		}
	}
}

// TestSidecar parses the command line of the pod in docs/kubernetes.md. The command must accept its
// flags, and write a file.
func TestSidecar(t *testing.T) {
	t.Parallel()
	page := string(filetest.Read(t, "../../../../docs/kubernetes.md"))
	_, rest, _ := strings.Cut(page, "args: [token, ")
	line, _, _ := strings.Cut(rest, "]\n")
	cmd := New()
	if err := cmd.ParseFlags(strings.Split(line, ", ")); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	if err := cmd.ValidateRequiredFlags(); err != nil {
		t.Errorf("%q: %v", line, err)
	}
	if !cmd.Flags().Changed("out") {
		t.Errorf("%q writes no file", line)
	}
}
