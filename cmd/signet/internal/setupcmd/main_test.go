package setupcmd

import "signet/cmd/signet/internal/clitest"

var signet = clitest.New(NewInit, NewVault)
