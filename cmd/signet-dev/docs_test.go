package main

import (
	"regexp"
	"slices"
	"testing"

	"signet/testutil/doctest"
)

func TestVariablesAreDocumented(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/configuration.md").Section(t, "Environment variables").Text
	var documented, read []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(SIGNET_DEV_\\w+)`").FindAllStringSubmatch(section, -1) {
		documented = append(documented, row[1])
	}
	for _, v := range variables {
		read = append(read, v.name)
	}
	if !slices.Equal(documented, read) {
		t.Errorf("the manual lists %q, want %q", documented, read)
	}
}
