package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
	"signet/testutil/realtest"
)

// TestCheckAsRoot runs `signet serve --check` as root, in a directory that belongs to the user
// of the service. If root owns one of the files, the check can read and write it, but the service
// cannot. The configuration is valid all the same, but a note must name the setting of that file and
// the user of the service.
func TestCheckAsRoot(t *testing.T) {
	t.Parallel()
	realtest.Need(t, os.Geteuid() == 0, "root, to become another user")
	const nobody = 65534
	for name, c := range map[string]struct {
		ofRoot   string   // the file that root owns; "" = none
		wantNote []string // parts of the note; nil = there must be no note
	}{
		"the service owns all files": {},
		"root owns a secret":         {ofRoot: "token", wantNote: []string{"note: nobody owns ", "vault.auth.token"}},
		"root owns the records":      {ofRoot: "records.jsonl", wantNote: []string{"note: audit.file: the user nobody cannot write it"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			etc, err := os.MkdirTemp("/srv", "signet") // not t.TempDir, which is in a directory that only root can enter
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(etc) })
			if err := os.Chown(etc, nobody, nobody); err != nil {
				t.Fatal(err)
			}
			for file, text := range map[string]string{
				"signet.yaml":   goodConfig + "audit: {file: records.jsonl}\n",
				"token":         "x",
				"clients.yaml":  "clients: [{id: a}]\n",
				"records.jsonl": "",
			} {
				path := filepath.Join(etc, file)
				filetest.Write(t, path, text)
				if file == c.ofRoot {
					continue
				}
				if err := os.Chown(path, nobody, nobody); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "--check", "--config", "signet.yaml")
			cmd.Dir = etc
			cmd.Env = append(os.Environ(), asMain+"=1")
			output, err := cmd.CombinedOutput()
			if err != nil || !strings.HasSuffix(string(output), " is valid\n") {
				t.Errorf("%v\n%s", err, output)
			}
			clitest.WantTexts(t, string(output), c.wantNote...)
			if c.wantNote == nil && strings.Contains(string(output), "note: ") {
				t.Errorf("it has a note:\n%s", output)
			}
		})
	}
}

func TestCheckNotesPlainHTTP(t *testing.T) {
	t.Parallel()
	for address, wantNote := range map[string]bool{":8080": true, "127.0.0.1:8080": false} {
		dir := clitest.NewDir(t, map[string]string{"signet.yaml": strings.Replace(goodConfig, "127.0.0.1:0", address, 1), "clients.yaml": "clients: []\n"})
		_, stderr := signetExits(t, exitDone, "serve", "--check", "--without-secrets", "--config", filepath.Join(dir, "signet.yaml"))
		if strings.Contains(stderr, "plain HTTP") != wantNote {
			t.Errorf("%s: want a note about plain HTTP: %v, got:\n%s", address, wantNote, stderr)
		}
	}
}
