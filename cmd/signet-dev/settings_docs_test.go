package main

import (
	"regexp"
	"slices"
	"testing"

	"signet/testutil/doctest"
)

func TestVariablesAreDocumented(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/reference/signet-yaml.md").Section(t, "Environment variables").Text
	documented := regexp.MustCompile(`SIGNET_DEV_\w+`).FindAllString(section, -1)
	var read []string
	for _, v := range variables {
		read = append(read, v.name)
	}
	if !slices.Equal(documented, read) {
		t.Errorf("the manual lists %q, want %q", documented, read)
	}
}
