package sessionscmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/refresh"
)

func TestNarrowListShowsTheEarlierExpiry(t *testing.T) {
	inDays := func(n int) time.Time { return time.Now().UTC().AddDate(0, 0, n).Add(30 * time.Minute) }
	sessions := []refresh.Session{
		{SID: "idle", IdleExpiresAt: inDays(2), ExpiresAt: inDays(9)},
		{SID: "absolute", IdleExpiresAt: inDays(9), ExpiresAt: inDays(2)},
	}
	list := clitest.Program(func() *cobra.Command {
		return &cobra.Command{RunE: func(cmd *cobra.Command, _ []string) error {
			table := cli.NewTable(cmd.OutOrStdout())
			writeSessions(table, &selection{owner: refresh.Owner{Subject: "user:alice"}}, sessions)
			return table.Flush()
		}}
	})

	for columns := uint16(45); columns <= 80; columns++ {
		t.Run(fmt.Sprint(columns), func(t *testing.T) {
			screen := list.RunOnTerminal(t, columns, "", clitest.ExitOK, "list")
			for _, row := range strings.Split(screen, "\n")[1:3] {
				if columns == 80 || strings.Contains(row, "in 9d") {
					clitest.WantContains(t, row, "in 2d")
				}
			}
		})
	}
}
