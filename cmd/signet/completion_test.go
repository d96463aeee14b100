package main

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// The trailing ":4" is cobra's directive to suppress file name completion.
func TestCompletion(t *testing.T) {
	t.Parallel()
	config := testutil.TempFile(t, "signet.yaml", clitest.ValidConfig)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"client", "new", "--grant"}, "client_credentials\nrefresh_token\nissue\ntoken_exchange\n:4\n"},
		{[]string{"client", "new", "--sessions"}, "none\nown\nall\n:4\n"},
		{[]string{"init", "--for"}, "replica\nkeeper\nauditor\n:4\n"},
		{[]string{"keys", "list", "--output"}, "table\njson\n:4\n"},
		{[]string{"audit", "tokens", "-o"}, "table\njson\ncsv\n:4\n"},
		{[]string{"keys", "rotate", "--config", config, "--ring"}, "signet-es256\n:4\n"},
		{[]string{"keys", "revoke", "--config", config, "--config", "other.yaml", "--ring"}, "signet-es256\n:4\n"},
		{[]string{"keys", "list", "--config", "/nowhere/signet.yaml", "--ring"}, ":4\n"},
	} {
		args := append([]string{"__complete"}, c.args...)
		if stdout, _ := signet.Run(t, clitest.ExitOK, append(args, "")...); stdout != c.want {
			t.Errorf("%q: got %q, want %q", c.args, stdout, c.want)
		}
	}
}
