package openapitest

import (
	"maps"
	"slices"
	"sync"
	"testing"
)

// A Watcher collects violations of the OpenAPI spec and reports them as failures when the
// test ends. It is safe for concurrent use.
type Watcher struct {
	mu         sync.Mutex
	violations map[string]bool // error messages from Check
}

// Watch returns a Watcher for t.
func Watch(t testing.TB) *Watcher {
	w := &Watcher{violations: map[string]bool{}}
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, text := range slices.Sorted(maps.Keys(w.violations)) {
			t.Errorf("violates docs/openapi.yaml: %s", text)
		}
	})
	return w
}

// Check validates e against the spec and records any violation. It does nothing if w is
// nil.
func (w *Watcher) Check(e Exchange) {
	if w == nil {
		return
	}
	err := Check(e)
	if err == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.violations) < 20 { // a load test could produce one message per token
		w.violations[err.Error()] = true
	}
}
