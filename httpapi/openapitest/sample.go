package openapitest

import (
	"sync"
	"sync/atomic"

	"github.com/getkin/kin-openapi/openapi3"
)

// Load tests send hundreds of thousands of requests, and a check costs 0.3 ms of CPU under
// the race detector. After the first exchanges of each kind, only a sample is checked.
const (
	alwaysCheckFirst = 1000
	sampleInterval   = 100
)

// An exchangeKind groups exchanges for sampling.
type exchangeKind struct {
	operation *openapi3.Operation
	status    int
}

var counters sync.Map // exchangeKind to *atomic.Int64

// isSampled counts an exchange and reports whether to check it.
func isSampled(kind exchangeKind) bool {
	counter, _ := counters.LoadOrStore(kind, new(atomic.Int64))
	n := counter.(*atomic.Int64).Add(1) //nolint:forcetypeassert // nothing else is stored
	return n <= alwaysCheckFirst || n%sampleInterval == 0
}
