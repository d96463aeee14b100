package openapitest

import (
	"sync"
	"sync/atomic"

	"github.com/getkin/kin-openapi/openapi3"
)

// Load tests make hundreds of thousands of HTTP exchanges, and checking one costs 0.3 ms of
// CPU time under the race detector. Therefore, after alwaysCheckFirst exchanges of the same
// kind, only one in every sampleInterval is checked.
const (
	alwaysCheckFirst = 1000
	sampleInterval   = 100
)

// An exchangeKind groups exchanges for sampling.
type exchangeKind struct {
	operation *openapi3.Operation
	status    int
}

var counters sync.Map // maps exchangeKind to *atomic.Int64

// isSampled counts an exchange of the given kind and reports whether it should be checked.
func isSampled(kind exchangeKind) bool {
	counter, _ := counters.LoadOrStore(kind, new(atomic.Int64))
	n := counter.(*atomic.Int64).Add(1) //nolint:forcetypeassert // nothing else is stored
	return n <= alwaysCheckFirst || n%sampleInterval == 0
}
