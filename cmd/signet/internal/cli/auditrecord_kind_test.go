package cli_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

func TestRecordKindSurvivesRenaming(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{Use: "logout", Annotations: cli.MutatingAnnotations}
	(&cobra.Command{Use: "signet"}).AddCommand(cmd)
	cli.RecordAs(cmd, audit.SessionsRevoke)
	var stderr strings.Builder
	cmd.SetErr(&stderr)
	cli.WriteAuditRecord(cmd, config.Audit{Replica: "r1"}, audit.Record{}, nil)
	if want := `"kind":"sessions revoke"`; !strings.Contains(stderr.String(), want) {
		t.Errorf("got %q, want a record with %s", &stderr, want)
	}
	if other := cli.RecordKind(&cobra.Command{Annotations: cli.MutatingAnnotations}); other != "" {
		t.Errorf("got kind %q for a command that shares the annotations, want none", other)
	}
}
