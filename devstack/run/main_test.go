package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// asCommand makes the test binary act as the command, which may replace its own process.
const asCommand = "RUN_AS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
		return
	}
	m.Run()
}

// Each fake server prints its name and exits, so the output shows which ones were tried.
func TestChoiceOfServer(t *testing.T) {
	const (
		openBao = `[ "$1" != version ] || { echo OpenBao v2.6.2; exit; }`
		image   = `[ "$1" != image ] || { echo 0123456789ab; exit; }`
		noImage = "exit"
	)
	busy, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Close() }()
	_, busyPort, _ := strings.Cut(busy.Addr().String(), ":")

	for name, c := range map[string]struct {
		programs  map[string]string
		args, env []string
		want      []string
		wantText  string
	}{
		"nothing installed":    {want: []string{"devstack"}},
		"vault before bao":     {programs: map[string]string{"bao": openBao, "vault": ""}, want: []string{"vault"}},
		"image before bao":     {programs: map[string]string{"bao": openBao, "docker": image}, want: []string{"docker"}},
		"Docker without image": {programs: map[string]string{"bao": openBao, "docker": noImage}, want: []string{"bao", "devstack"}},
		"another bao":          {programs: map[string]string{"bao": ""}, want: []string{"devstack"}},
		"persistent data":      {programs: map[string]string{"bao": openBao}, args: []string{"--data", "data"}, want: []string{"devstack"}},
		"bao does not start": {
			programs: map[string]string{"bao": openBao},
			want:     []string{"bao", "devstack"},
			wantText: "`bao` did not start",
		},
		"a busy port is not blamed on bao": {
			programs: map[string]string{"bao": openBao},
			env:      []string{"SIGNET_VAULT_PORT=" + busyPort},
			wantText: "SIGNET_VAULT_PORT",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bin := filepath.Join(dir, "bin")
			if err := os.Mkdir(bin, 0o700); err != nil {
				t.Fatal(err)
			}
			install(t, bin, "make", "exit")
			install(t, bin, "signet", "")
			install(t, bin, "devstack", "")
			for program, script := range c.programs {
				install(t, bin, program, script)
			}
			self, err := os.Executable()
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), self, c.args...)
			cmd.Dir = dir
			cmd.Env = append([]string{asCommand + "=1", "PATH=" + bin, "SIGNET_PORT=0", "SIGNET_OPS_PORT=0"}, c.env...)

			out, _ := cmd.CombinedOutput() // the last server fails too

			var got []string
			for _, match := range regexp.MustCompile(`(?m)^started (\w+)$`).FindAllStringSubmatch(string(out), -1) {
				got = append(got, match[1])
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("started %q, want %q:\n%s", got, c.want, out)
			}
			if !strings.Contains(string(out), c.wantText) {
				t.Errorf("the output lacks %q:\n%s", c.wantText, out)
			}
		})
	}
}

// install writes a program that runs the script and, unless that exits, fails with its name.
func install(t *testing.T, dir, name, script string) {
	t.Helper()
	text := "#!/bin/sh\n" + script + "\necho started " + name + "\nexit 3\n"
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}
