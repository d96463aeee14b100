package servecmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/cmd/signet/internal/keyscmd"
)

var signet = clitest.New(NewServe, NewKeeper, keyscmd.New)

func TestMain(m *testing.M) { signet.Main(m) }
