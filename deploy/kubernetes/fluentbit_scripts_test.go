package main

import (
	"bufio"
	"crypto/rand"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	core "k8s.io/api/core/v1"

	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// runBusyBox runs script in dir with the shell and utilities that the example's containers have.
func runBusyBox(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), realtest.NeedProgram(t, "busybox-static", "busybox"), "sh", "-c", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// archiveScript returns the collector's script, which then makes one round, on 2026-03-01.
func archiveScript(t *testing.T) string {
	t.Helper()
	return `date() { if [ "$1" = +%s ]; then echo 1772330000; else command date "$@"; fi; }; sleep() { :; }; wait() { exit 0; }
` + find[*core.ConfigMap](t, exampleObjects(t), "audit-collector").Data["archive.sh"]
}

// The nightly audit tells by a file's time whether the day's run has already read it.
func TestArchiveKeepsModificationTimes(t *testing.T) {
	const written = "1772100000"
	dir := t.TempDir()
	runBusyBox(t, dir, `mkdir -p recent/20260226; cd recent/20260226; echo line >'a log'; touch -d @`+written+` 'a log'`)

	// find would otherwise run the host's gzip, which may keep the time by itself.
	runBusyBox(t, dir, `mkdir bin; "$(which busybox)" --install -s bin; PATH=$PWD/bin; `+archiveScript(t))

	if got := strings.TrimSpace(runBusyBox(t, dir, "stat -c %Y archive/*/*.gz")); got != written {
		t.Errorf("got the modification time %s, want %s", got, written)
	}
}

func TestArchiveDeletesOnlyAfterRetention(t *testing.T) {
	script := archiveScript(t)
	all := []string{
		"archive/20260129-1/log.gz", "archive/20260130-1/log.gz", "archive/20260226-1/log.gz", "archive/20260226-1772330000/log.gz",
		"archive/own/log.gz", "recent/20260227/log", "recent/20260301/log",
	}
	for keep, want := range map[string][]string{"": all, "30": all[1:], "0": all, "-1": all, "030": all, "30d": all, "999999999999999": all} {
		t.Run("KEEP_DAYS="+keep, func(t *testing.T) {
			dir := t.TempDir()
			runBusyBox(t, dir, `for day in archive/20260129-1 archive/20260130-1 archive/20260226-1 archive/own \
				recent/20260226 recent/20260227 recent/20260301; do mkdir -p $day; echo line >$day/log; done`)
			out := runBusyBox(t, dir, "KEEP_DAYS="+keep+"\n"+script)
			if valid := keep == "" || keep == "30"; valid != (out == "") {
				t.Errorf("got output %q, want a message only for an invalid value", out)
			}
			if got := strings.Fields(runBusyBox(t, dir, "find * -type f | sort")); !slices.Equal(got, want) {
				t.Errorf("got files %q, want %q", got, want)
			}
		})
	}
}

// startAs starts a process whose command line is "PROGRAM SUBCOMMAND", and which runs onHangup at
// each SIGHUP. It ends when its standard input is closed.
func startAs(t *testing.T, dir, program, subcommand, onHangup string) {
	t.Helper()
	testutil.WriteIn(t, dir, subcommand, "trap '"+onHangup+"' HUP; exec 3<&0; cat <&3 & echo ready; until wait; do :; done")
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, program), subcommand)
	cmd.Args[0], cmd.Dir = program, dir
	var stdout io.Reader
	_, err := cmd.StdinPipe()
	if err == nil {
		stdout, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
}

func TestRotationHook(t *testing.T) {
	realtest.NeedLinux(t, "/proc")

	// Under nohup, children would inherit an ignored SIGHUP, which a shell cannot trap.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	const (
		grow     = "echo 0123456789 >>shipped.log"
		reopen   = "touch shipped.log; echo server >>signaled"
		received = "timeout 60 sh -c 'until [ -s signaled ]; do usleep 10000; done'"
	)
	for name, c := range map[string]struct {
		setup    string
		onHangup string   // if empty, no server runs
		sleeps   []string // what happens during each of the hook's sleeps
		want     string   // the contents of the rotated files, the signaled processes and the report
	}{
		"large file":     {onHangup: reopen, sleeps: []string{grow, received}, want: "0123456789 server"},
		"small file":     {onHangup: reopen, sleeps: []string{"echo >>shipped.log"}},
		"no device":      {setup: "rm shipped.log", onHangup: reopen, sleeps: []string{":"}},
		"starting Vault": {setup: grow, onHangup: reopen, sleeps: []string{":", ":"}},
		"no server": {
			sleeps: []string{grow},
			want:   "audit log rotation failed: no process is named 'vault server'; correct the postStart hook",
		},
		"failed reload": {
			onHangup: `trap "" HUP; echo server >>signaled`,
			sleeps:   []string{grow, received},
			want:     "0123456789 server audit log rotation failed: vault did not reopen shipped.log after SIGHUP; check its log and the volume",
		},
		"old files, one of them held open": {
			setup:  "for n in 1 2 3 4; do echo file$n >shipped.log.${n}Z; done; ln shipped.log.1Z held",
			sleeps: []string{":"},
			want:   "file3 file4",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			runBusyBox(t, dir, "touch shipped.log; "+c.setup)
			program := "vault" + rand.Text()[:8] // so that the hook never signals a real Vault
			if err := os.Symlink("/bin/sh", filepath.Join(dir, program)); err != nil {
				t.Fatal(err)
			}
			if c.onHangup != "" {
				startAs(t, dir, program, "server", c.onHangup)
			}
			startAs(t, dir, program, "status", "echo status >>signaled")

			hook := parseYAML[vaultValues](t, exampleFile(t, "vault-new-file.yaml")).Server.PostStart[2]
			hook = doctest.Replace(t, "the hook", hook,
				"program=vault", "program="+program, "/vault/audit/", "", "100 << 20", "10", "3 << 30", "10", "/proc/1/fd/2", "report")
			testutil.WriteIn(t, dir, "sleeps", strings.Join(c.sleeps, "\n")+"\n")
			out := runBusyBox(t, dir, `exec 4<sleeps; sleep() { read -r event <&4 || exit; eval "$event"; }
`+hook+"wait; cat held shipped.log.*Z signaled report 2>/dev/null || true")
			if got := strings.Join(strings.Fields(strings.ReplaceAll(out, program, "vault")), " "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestAuditScriptSelectsCommand(t *testing.T) {
	// This kubectl prints the arguments that a patch sets, and reports a pod with exit code 3.
	const kubectl = `kubectl() {
	case "$*" in
	*--patch*) cat >/dev/null; echo "$*" | grep -oE 'args(/.)?", "value": (."audit", )?"[^"]*' | sed 's/.*"//' ;;
	*"create -f"*) cat ;;
	*" get "*) echo 3 ;;
	esac
}
`

	for _, c := range []struct{ args, want string }{
		{"days --all", "^--all 3$"},
		{"reconcile", "^reconcile --since=yesterday --until=today 3$"},
		{"reconcile --since=2d", "^reconcile --until=today --since=2d 3$"},
		{"reconcile --since 15m --until 1m", "^reconcile --since 15m --until 1m 3$"},
		{"reconcile --month 2026-11", "^reconcile --month 2026-11 3$"},
		{"check --wait 1m", "^check --wait 1m 3$"},
		{"status -o json", "^status -o json 3$"},
		{"accept ID --by alice", "^accept ID --by alice 3$"},
	} {
		t.Run(c.args, func(t *testing.T) {
			out := runBusyBox(t, "../fluent-bit", kubectl+"(set -- "+c.args+"; . ./audit.sh); echo $?")
			if got := strings.Join(strings.Fields(out), " "); !regexp.MustCompile(c.want).MatchString(got) {
				t.Errorf("got output and exit code %q, want %q", got, c.want)
			}
		})
	}
}
