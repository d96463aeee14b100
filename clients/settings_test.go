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
	_, err := open(t, entry+"permissions: [x]\n")
	settings, found := strings.CutPrefix(violations(t, err)[0].Remedy, "use one of ")
	if !found {
		t.Fatalf("got %v, want a list of the settings", err)
	}
	manual := doctest.Read(t, "docs/configuration.md").Text
	for setting := range strings.SplitSeq(settings, ", ") {
		t.Run(setting, func(t *testing.T) {
			if !strings.Contains(manual, "`"+setting+"`") {
				t.Error("is missing from docs/configuration.md")
			}
			if _, err := open(t, entry+setting+": null\n"); err == nil && !slices.Contains(nullable, setting) {
				t.Error("accepts null; pass it to RejectNull")
			}
		})
	}
}
