package reconcile

import (
	"fmt"
	"strings"
	"testing"
)

// A kind that bypasses defineKind fails the first test that produces it.
func TestUndefinedKind(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "kind forgotten was not created with defineKind") {
			t.Errorf("got panic %q, want one that names the kind", got)
		}
	}()
	newRun(Config{}, secondPass{}).findings.add(&Finding{Kind: "forgotten"})
}

func TestKindsAreDistinct(t *testing.T) {
	if len(Kinds) != len(kindDetails) {
		t.Errorf("got %d names for %d kinds: %q", len(kindDetails), len(Kinds), Kinds)
	}
}
