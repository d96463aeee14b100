package redisconn

import (
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyAHangUpSuggestsProtectedMode(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]bool{
		io.EOF:                 true,
		syscall.ECONNRESET:     true,
		syscall.EPIPE:          true,
		syscall.ECONNREFUSED:   false,
		os.ErrDeadlineExceeded: false,
	} {
		t.Run(cause.Error(), func(t *testing.T) {
			t.Parallel()
			remedy := unreachableFinding(&net.OpError{Op: "read", Err: cause}, "").Remedy
			for _, advice := range []string{"protected mode", "maxclients"} {
				if strings.Contains(remedy, advice) != want {
					t.Errorf("got %q, want it to name %s: %t", remedy, advice, want)
				}
			}
		})
	}
}

func TestSummaryOmitsWhyRedisIsUnreachable(t *testing.T) {
	t.Parallel()
	got := summarize(findings{unreachableFinding(io.EOF, "")})
	if want := "Redis is unreachable"; len(got) != 1 || got[0].Problem != want {
		t.Errorf("got %v, want only %q", got, want)
	}
}
