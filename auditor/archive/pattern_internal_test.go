package archive

import (
	"slices"
	"testing"
)

func TestMovingDirectoryIsListed(t *testing.T) {
	want := []string{"archive/a"}
	for name, listings := range map[string][][]string{
		"missed by the first listing":  {nil, want, want},
		"missed by the second listing": {{"recent/a"}, nil, want, want},
	} {
		t.Run(name, func(t *testing.T) {
			glob := func(string) (files []string, err error) {
				files, listings = listings[0], listings[1:]
				return files, nil
			}
			if got, err := globSettled(glob, "*/a"); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		})
	}
}
