package keyscmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

var signet = clitest.New(New)

func TestMain(m *testing.M) { signet.Main(m) }
