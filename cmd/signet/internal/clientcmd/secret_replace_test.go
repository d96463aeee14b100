package clientcmd

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestReplaceDeletesAllSecrets(t *testing.T) {
	t.Parallel()
	template := "clients:\n- id: orders\n  secrets: [%s]\n- id: other\n  secrets: [" + clients.Hash("other") + "]\n"
	var hashes []string
	for i := range clients.MaxSecrets {
		hashes = append(hashes, clients.Hash(strconv.Itoa(i)))
	}
	before := fmt.Sprintf(template, strings.Join(hashes, ", "))
	file := testutil.TempFile(t, "clients.yaml", before)
	args := []string{"client", "secret", "orders", "--file", file, "--replace"}

	for _, flag := range []string{"--drop-old", "--expire-old=7d", "--dry-run"} {
		signet.Run(t, clitest.ExitUsage, append(args, flag)...)
		if got := string(testutil.ReadFile(t, file)); got != before {
			t.Fatalf("%s changed the file to\n%s", flag, got)
		}
	}

	stdout, _ := signet.Run(t, clitest.ExitOK, args...)
	want := fmt.Sprintf(template, clients.Hash(regexp.MustCompile(`sgc_\S+`).FindString(stdout)))
	if got := string(testutil.ReadFile(t, file)); got != want {
		t.Errorf("got file\n%s\nwant\n%s", got, want)
	}
	if n := strings.Count(stdout, "Deleted the old secret"); n != len(hashes) || strings.Contains(stdout, "stay valid") {
		t.Errorf("got %q, want all %d secrets reported as deleted", stdout, len(hashes))
	}

	_, closed := io.Pipe()
	_ = closed.Close() // cannot fail
	var stderr strings.Builder
	if code := signet.Exec(t.Context(), args, closed, &stderr); code != clitest.ExitFailed {
		t.Errorf("with a closed stdout: got exit code %d, want 1", code)
	}
	clitest.WantContains(t, stderr.String(), "run the command again")
}

func TestReplaceNeedsASecret(t *testing.T) {
	t.Parallel()
	es256, _ := clitest.NewJWKs(t)
	key, err := es256.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	before := "clients:\n- id: orders\n  keys: " + string(key) + "\n"
	file := testutil.TempFile(t, "clients.yaml", before)
	_, stderr := signet.Run(t, clitest.ExitFailed, "client", "secret", "orders", "--file", file, "--replace")
	clitest.WantContains(t, stderr, "has no secret to replace")
	if got := string(testutil.ReadFile(t, file)); got != before {
		t.Errorf("the file was changed to\n%s", got)
	}
}
