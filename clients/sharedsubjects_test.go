package clients_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// Each case saves a sequence of files, of which the first exist at startup.
func TestDefaultSubjectsHaveOneProvider(t *testing.T) {
	t.Parallel()
	team := func(id, provider, subject string) string {
		return "issuers: [{name: sso, issuer: 'https://" + provider + "'}]\nclients:\n" +
			"  - {id: " + id + ", grants: [token_exchange], audiences: [api], users: [{issuer: sso" + subject + "}]}\n"
	}
	a, b := team("a", "one", ""), team("b", "two", "")

	for name, c := range map[string]struct {
		steps []files
		want  string
	}{
		"neither wins at startup":                  {[]files{{"a.yaml": a, "b.yaml": b}}, ""},
		"neither wins at a later reload":           {[]files{{"a.yaml": a, "b.yaml": b}, {"c.yaml": "clients: []"}}, ""},
		"a typo in the first file ends no tie":     {[]files{{"a.yaml": a, "b.yaml": b}, {"a.yaml": a + "\tx"}}, ""},
		"a typo in the second file ends no tie":    {[]files{{"a.yaml": a, "b.yaml": b}, {"b.yaml": b + "\tx"}}, ""},
		"removing the second file ends the tie":    {[]files{{"a.yaml": a, "b.yaml": b}, {"b.yaml": "clients: []"}}, "a"},
		"the earlier provider stays":               {[]files{{"b.yaml": b}, {"a.yaml": a}}, "b"},
		"a typo hands nothing over":                {[]files{{"b.yaml": b}, {"a.yaml": a}, {"b.yaml": b + "\tx"}}, ""},
		"the repair restores the provider":         {[]files{{"b.yaml": b}, {"a.yaml": a}, {"b.yaml": b + "\tx"}, {"b.yaml": b}}, "b"},
		"the owner is removed":                     {[]files{{"a.yaml": a, "b.yaml": b}, {"a.yaml": "clients: []"}}, "b"},
		"one of the owner's files is removed":      {[]files{{"c.yaml": team("c", "two", ""), "b.yaml": b}, {"a.yaml": a}, {"b.yaml": "clients: []"}}, "c"},
		"one of the owner's files changes its URL": {[]files{{"a.yaml": team("a", "two", ""), "b.yaml": b}, {"a.yaml": a}}, "b"},
		"one provider in two files":                {[]files{{"a.yaml": a, "b.yaml": team("b", "one/", "")}}, "a b"},
		"subjects are shared on purpose":           {[]files{{"a.yaml": a, "b.yaml": team("b", "two", ", subject: 'sso:{sub}'")}}, "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, newDir(t, c.steps[0]))
			for _, step := range c.steps[1:] {
				for file, text := range step {
					testutil.WriteFile(t, filepath.Join(f.path, file), text)
				}
				_ = f.Reload() // most steps are rejected
			}

			served := slices.DeleteFunc(f.IDs(), func(id string) bool {
				client, _ := f.Lookup(id)
				return client.HasRejectedIssuer("sso:42")
			})
			expect.Equal(t, "clients that serve users", strings.Join(served, " "), c.want)
		})
	}
}
