package refresh

import (
	"slices"
	"testing"
)

func TestBatchPages(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sizes []int
		want  [][]int
	}{
		"only empty pages":  {[]int{0, 0}, nil},
		"a full batch":      {[]int{0, 1, 0, MaxLimit - 1}, [][]int{{1, MaxLimit - 1}}},
		"one entry further": {[]int{2, MaxLimit - 1, 1}, [][]int{{2}, {MaxLimit - 1, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var pages []indexPage
			for _, size := range c.sizes {
				pages = append(pages, indexPage{entries: make([]entry, size)})
			}

			var got [][]int
			for _, batch := range batchPages(pages) {
				var sizes []int
				for _, page := range batch {
					sizes = append(sizes, len(page.entries))
				}
				got = append(got, sizes)
			}

			if !slices.EqualFunc(got, c.want, slices.Equal) {
				t.Errorf("got batches %v, want %v", got, c.want)
			}
		})
	}
}
