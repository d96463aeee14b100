package redisconn_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

// When a cluster's topology cannot be discovered, commands and the startup check must name
// the cause.
func TestClusterDiscoveryErrors(t *testing.T) {
	t.Parallel()
	node := redistest.Start(t, "--cluster-enabled", "yes", "--cluster-port", testutil.FreePort(t), "--requirepass", "right",
		"--user", "restricted", "on", ">right", "~*", "+@all", "-cluster")
	for name, c := range map[string]struct{ address, username, password, want string }{
		"wrong password":       {node, "", "wrong", "WRONGPASS"},
		"no password":          {node, "", "", "NOAUTH"},
		"command denied":       {node, "restricted", "right", "NOPERM"},
		"server is down":       {"127.0.0.1:" + testutil.FreePort(t), "", "", "connection refused"},
		"server is standalone": {redistest.Start(t), "", "", "cluster support disabled"},
	} {
		client := open(t, redisconn.Config{
			Addresses: []string{c.address}, Cluster: true, Username: c.username, Password: c.password, Timeout: 10 * time.Second,
		})
		if err := client.Get(t.Context(), "x").Err(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want an error about %q", name, err, c.want)
		}
		requireWarnings(t, redisconn.CheckServer(t.Context(), client, defaultCheck), c.want)
	}
}
