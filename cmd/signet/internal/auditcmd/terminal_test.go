package auditcmd

import (
	"testing"

	"signet/testutil/expect"
)

func TestJoinNotices(t *testing.T) {
	for name, c := range map[string]struct{ a, b, want string }{
		"same remedy":    {"a is late; wait; or copy", "b is late; wait; or copy", "a is late, and b is late; wait; or copy"},
		"another remedy": {"a is late; wait", "b is late; copy", ""},
		"no remedy":      {"a is late", "b is late", ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, ok := joinNotices(c.a, c.b)
			if !ok {
				got = ""
			}
			expect.Equal(t, "notice", got, c.want)
		})
	}
}
