package clientcmd

import "signet/cmd/signet/internal/clitest"

var signet = clitest.New(New)
