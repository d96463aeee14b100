package clients_test

import (
	"slices"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// A new setting must be documented. It must also reject null, because a restriction would
// otherwise disappear whenever a template leaves it unset.
func TestEverySettingIsDocumentedAndRejectsNull(t *testing.T) {
	t.Parallel()
	// Released versions accept null for these settings.
	nullable := strings.Fields(`assertions audiences certificates claims dpop_urls exchanges grants
		introspect jwts keys own_claims ring scopes secrets sessions subjects typ users`)
	const entry = "clients:\n  - id: x\n    "
	mustOpen(t, entry) // otherwise every setting would seem to be rejected
	_, err := open(t, entry+"permissions: [x]\n")
	settings, found := strings.CutPrefix(violations(t, err)[0].Remedy, "use one of ")
	if !found {
		t.Fatalf("got %v, want a list of the settings", err)
	}
	manual := doctest.Read(t, "docs/configuration.md").Section(t, "Client entries").Text
	for setting := range strings.SplitSeq(settings, ", ") {
		t.Run(setting, func(t *testing.T) {
			if !strings.Contains(manual, "\n| `"+setting+"` |") {
				t.Error("has no row in docs/configuration.md#client-entries")
			}
			if _, err := open(t, entry+setting+": null\n"); err == nil && !slices.Contains(nullable, setting) {
				t.Error("accepts null; pass it to RejectNull")
			}
		})
	}
}
