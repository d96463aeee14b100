package sessionscmd

import "signet/cmd/signet/internal/clitest"

var signet = clitest.New(New)

// Most fixtures have no replica to wait for.
func init() { replicaPatience = 0 }
