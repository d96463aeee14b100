// Package uncached is the input of TestResultIsNotCached.
package uncached

import (
	"testing"

	"signet/testutil/realtest"
)

func TestUse(t *testing.T) { realtest.Use(t, "a program") }
