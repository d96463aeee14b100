package keyscmd

import (
	"testing"
	"time"

	"signet/admin/replicas"
	"signet/cmd/signet/internal/clitest"
)

var signet = clitest.New(New)

// Most fixtures have no replica to wait for.
func init() { dropLimits = func(time.Duration) replicas.Limits { return replicas.Limits{} } }

func TestMain(m *testing.M) { signet.Main(m) }
