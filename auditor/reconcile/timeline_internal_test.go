package reconcile

import (
	"slices"
	"testing"
)

func TestRevokeAdvice(t *testing.T) {
	t.Parallel()
	inGap := Finding{Kind: UndeclaredSignature, Command: "revoke a", Missing: "records of a"}
	for name, c := range map[string]struct {
		other Finding
		want  []string
	}{
		"all in the gap":      {inGap, []string{restoreFirst, "revoke a"}},
		"one outside the gap": {Finding{Kind: UndeclaredSignature, Command: "revoke a"}, []string{"revoke a"}},
		"another kind":        {Finding{Kind: Export, Command: "revoke a"}, []string{"revoke a"}},
		"another host":        {Finding{Kind: UndeclaredSignature, Command: "revoke b"}, []string{"revoke b", restoreFirst, "revoke a"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rows := Timeline([]Finding{inGap, c.other, inGap})
			if got := RevokeAdvice(rows, UndeclaredSignature); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
