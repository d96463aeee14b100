package main

import (
	"runtime/debug"
	"testing"
)

func TestUnversionedBuildNamesItsCommit(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	checkout := func(revision, modified string) []debug.BuildSetting {
		return []debug.BuildSetting{
			{Key: "vcs", Value: "git"},
			{Key: "vcs.revision", Value: revision},
			{Key: "vcs.modified", Value: modified},
		}
	}

	for name, c := range map[string]struct {
		linked   string
		settings []debug.BuildSetting
		want     string
	}{
		"clean checkout":   {"dev", checkout(commit, "false"), "dev+0123456789ab"},
		"edited checkout":  {"dev", checkout(commit, "true"), "dev+0123456789ab-dirty"},
		"short revision":   {"dev", checkout("42", "false"), "dev+42"},
		"no checkout":      {"dev", nil, "dev"},
		"set at link time": {"1.2.3", checkout(commit, "true"), "1.2.3"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := withCommit(c.linked, c.settings); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
