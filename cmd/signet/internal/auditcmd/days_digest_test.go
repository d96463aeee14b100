package auditcmd

import (
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/ledger"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// Signet 0.19.0 stored these digests for the same logs. With any other, an upgrade would replace
// the ID with which the day was accepted.
func TestDaysKeepsReleasedDigests(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(c *collector)
		want   []string
	}{
		"both logs start late": {
			damage: func(c *collector) { c.configure("01T10:00", "01T08:00") },
			want:   []string{"not_judged bda1071e0b6ed4881676c65320aa7b25", "not_judged 32121308b5563fc1bf31061734b9ceb6"},
		},
		"both logs end early": {
			damage: func(c *collector) { c.delay("", march(1, 13), never, never) },
			want: []string{
				"not_judged be547ee0ade554b6ebf8697ff56087d1",
				"not_judged ce1ae959c2e05cf5241847b209f1ce70",
			},
		},
		"no Vault log": {
			damage: func(c *collector) { c.delay("vault", march(1, 0), never, never) },
			want:   []string{"not_judged 6377d0a02c81374a76117b7ffd5de69c"},
		},
		"no records": {
			damage: func(c *collector) { c.delay("signet", march(1, 0), never, never) },
			want:   []string{"not_judged 945f6be5fb2e06acccf26077516e6951", "not_judged 79d00370c832daf3591d7dbd3b021b14"},
		},
		"other replicas": {
			damage: func(c *collector) { c.appendTo("signet.yaml", "  replicas: [signet-2]\n") },
			want:   []string{"not_judged 6f88e5f18e18b293cef978fc0cecb431", "not_judged 1a646f23c34f2d9f1569115f46d11b91"},
		},
		"torn line": {
			damage: func(c *collector) {
				_, lines := c.forge(march(1, 15))
				lines.text = lines.text[:100] + "\n"
			},
			want: []string{"damaged_log 159cdb0f9c12e325c32af235fe22f844"},
		},
		"lost records": {
			damage: func(c *collector) { c.delay("signet", march(1, 11), march(1, 13), never) },
			want:   []string{"broken_chain 6917edd8a9f9167daa52fcfce5063706"},
		},
		"lost signature": {
			damage: func(c *collector) { c.delay("vault", march(1, 11), march(1, 13), never) },
			want:   []string{"not_judged 4ecb5bc2cec63e0aee4b23ae614e0ab4"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			logs := newCollector(t, 1)
			c.damage(logs)
			logs.deliver(march(2, 3))

			var out strings.Builder
			code := signet.Exec(t.Context(), []string{"audit", "days", "--until", march(2, 2).Format(time.RFC3339)}, &out, &out)

			days, err := ledger.Load("results", march(1, 0), march(2, 2))
			if err != nil || len(days) != 1 || code == clitest.ExitOK {
				t.Fatalf("got %d days (%v) and exit code %d, want one open day:\n%s", len(days), err, code, &out)
			}
			var digests []string
			for _, f := range days[0].Findings {
				if f.Digest != "" {
					digests = append(digests, string(f.Kind)+" "+f.Digest)
				}
			}
			expect.Equal(t, "digests", digests, c.want)
		})
	}
}
