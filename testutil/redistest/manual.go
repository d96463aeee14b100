package redistest

import (
	"fmt"
	"path/filepath"
	"strings"

	"signet/testutil"
)

// OnHost adapts commands that the manual runs on a Redis server's own host, so that they reach
// the server at port without root.
func OnHost(port, commands string) string {
	save := fmt.Sprintf("sh %q -p %s", filepath.Join(testutil.Root(), "deploy/redis/save.sh"), port)
	return strings.NewReplacer("sudo -E sh save.sh", save, "redis-cli", "redis-cli -p "+port, "sudo ", "").Replace(commands)
}

// ContinueIfNotSaved keeps `sh -e` from stopping at a line that ends with save.sh, for a test that
// looks for NOT SAVED in the output.
func ContinueIfNotSaved(commands string) string {
	return strings.ReplaceAll(commands, "save.sh\n", "save.sh || true\n")
}
