package reconcile_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
	"signet/testutil/doctest"
)

func TestManualListsMembersOfFinding(t *testing.T) {
	t.Parallel()
	text := doctest.Read(t, "docs/audit/reference.md").Section(t, "Members of a finding").Text
	for _, field := range slices.Concat(
		reflect.VisibleFields(reflect.TypeFor[reconcile.Finding]()),
		reflect.VisibleFields(reflect.TypeFor[vaultlog.Principal]()),
	) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.IsExported() && name != "-" && !strings.Contains(text, "`"+name+"`") {
			t.Errorf("the manual lacks the member %q", name)
		}
	}
}
