package clients_test

import "testing"

func TestRejectedEntryCanDisableButNotEnable(t *testing.T) {
	t.Parallel()
	entry := func(more string) string { return `clients: [{id: a, secrets: ["` + hashA + `"]` + more + "}]\n" }
	f := newFixture(t, newClientsFile(t))

	for _, step := range []struct {
		text     string
		disabled bool
	}{
		{entry(""), false},
		{entry(", enabled: false"), true},
		{entry(", scopse: []"), true},
		{entry(", enabled: true"), false},
		{entry(", enabled: false, scopse: []"), true},
		{entry(", enabled: false, scopes: ["), true},
		{entry(""), false},
		{entry(`, enabled: "true"`), false},
		{entry(", enabled: no"), true},
		{entry(""), false},
		{entry(", enabled: false, scopes: ["), true},
		{entry(""), false},
		{entry(", enabled: true, enabled: false"), true},
		{entry(""), false},
		{entry("}, {id: a, enabled: false"), true},
	} {
		replaceFile(t, f.path, step.text)
		_ = f.Reload() // some steps are invalid
		if c, _ := f.Lookup("a"); c.Disabled != step.disabled {
			t.Fatalf("%sgot disabled = %t, want %t", step.text, c.Disabled, step.disabled)
		}
	}
}
