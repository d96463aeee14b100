package clientsfile

import (
	"fmt"
	"strings"
	"testing"

	"signet/clients"
)

// The steps of an edit must not parse the other clients again.
func TestCostOfRotationDoesNotGrowWithSteps(t *testing.T) {
	newHash := func() string {
		_, hash := clients.NewSecret()
		return hash
	}
	for name, layout := range map[string]struct{ start, entry, end string }{
		"block":    {"clients:\n", "  - id: c%d\n    secrets: [%s]\n", ""},
		"one line": {"clients: [", "{id: c%d, secrets: [%s]}, ", "]"},
	} {
		text := layout.start
		for n := range 200 {
			text += fmt.Sprintf(layout.entry, n, strings.Join([]string{newHash(), newHash(), newHash()}, ", "))
		}
		text += layout.end

		allocations := func(replace bool) float64 {
			r := Rotation{New: clients.Secret{Hash: newHash()}, Replace: replace}
			return testing.AllocsPerRun(1, func() {
				if _, _, _, err := r.Apply(clients.NewCache(), "clients.yaml", text, "c100"); err != nil {
					t.Fatal(err)
				}
			})
		}
		if one, four := allocations(false), allocations(true); four > 1.1*one {
			t.Errorf("%s: got %.0f allocations for four steps, want about the %.0f for one", name, four, one)
		}
	}
}
