package issuer_test

import (
	"testing"

	"signet/admin/clientsfile"
	"signet/issuer"
	"signet/testutil/expect"
)

func TestDefaultRingCanDifferFromTheFirst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ entry, request, want string }{
		"no ring named":        {want: "fast"},
		"named by the client":  {entry: "main", want: "main"},
		"named by the request": {request: "main", want: "main"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, func(cfg *issuer.Config) { cfg.DefaultRing = func() string { return "fast" } })
			h.changePolicy("wide", func(e *clientsfile.Entry) { e.Ring = c.entry })

			if _, err := h.Issue(t.Context(), h.caller("wide"), issuer.IssueRequest{Subject: "alice", Ring: c.request}); err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "ring", h.lastSignature().Key.Ring, c.want)
		})
	}
}
