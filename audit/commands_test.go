package audit_test

import (
	"slices"
	"testing"

	"signet/audit"
)

func TestRecordedFlags(t *testing.T) {
	r := audit.Record{Flags: []string{"--kid=a", "--kids=x", "--reason=see --kid=c", "--kid=b=", "--all=true"}}
	for name, want := range map[string][]string{"kid": {"a", "b="}, "reason": {"see --kid=c"}, "ring": nil} {
		t.Run(name, func(t *testing.T) {
			if got := r.FlagValues(name); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
	if r.Flag("all") != "true" || r.Flag("ring") != "" {
		t.Errorf("got --all=%q and --ring=%q, want true and nothing", r.Flag("all"), r.Flag("ring"))
	}
}
