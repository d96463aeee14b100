package redistest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/testutil/realtest"
)

// Process is a running redis-server, which ends with the test.
type Process struct {
	Addr string // 127.0.0.1:PORT
	Port string
	Dir  string // the directory with its data and configuration file; "" if StartProcess started it

	cmd *exec.Cmd
}

// StartProcess starts a server as Start does, and returns it as a Process, which the test can halt.
func StartProcess(t testing.TB, args ...string) *Process {
	t.Helper()
	path := redisServer(t)
	port := FreePort(t)
	if !slices.Contains(args, "PORT") {
		args = append([]string{"--port", "PORT"}, args...)
	}
	allArgs := []string{"--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir()}
	for _, arg := range args {
		allArgs = append(allArgs, strings.ReplaceAll(arg, "PORT", port))
	}
	return launch(t, port, path, allArgs...)
}

// StartConfigured starts a server with a configuration file. With the argument --sentinel it starts a
// Redis Sentinel. config is the text of the file, in which PORT is replaced by the port of the server,
// and DIR by a directory that is deleted after the test.
func StartConfigured(t testing.TB, config string, args ...string) *Process {
	t.Helper()
	path := redisServer(t)
	port := FreePort(t)
	dir := t.TempDir()
	file := filepath.Join(dir, configFile)
	config = strings.NewReplacer("PORT", port, "DIR", dir).Replace(config)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p := launch(t, port, path, append([]string{file}, args...)...)
	p.Dir = dir
	return p
}

// Stop ends the server with SIGTERM, so that it saves its data first. It returns when the server
// has ended.
func (p *Process) Stop(t testing.TB) {
	t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = p.cmd.Wait() // a Sentinel exits with an error after SIGTERM
}

// Restart starts the server again after Stop. The server must be one of StartConfigured. It reads
// the same configuration file, including any changes that it has written there itself, as a Sentinel
// does.
func (p *Process) Restart(t testing.TB, args ...string) {
	t.Helper()
	file := filepath.Join(p.Dir, configFile)
	restarted := launch(t, p.Port, p.cmd.Path, append([]string{file}, args...)...)
	p.cmd = restarted.cmd
}

const configFile = "redis.conf"

// redisServer returns the path of the program redis-server. If it is not installed, the test is skipped,
// or fails if SIGNET_TEST_STRICT is set.
func redisServer(t testing.TB) string {
	t.Helper()
	return realtest.NeedProgram(t, "redis-server", "redis-server")
}

// launch starts redis-server, and returns when its log says that it is ready.
func launch(t testing.TB, port, path string, args ...string) *Process {
	t.Helper()
	p := &Process{Addr: "127.0.0.1:" + port, Port: port, cmd: exec.CommandContext(t.Context(), path, args...)}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stderr = p.cmd.Stdout // errors in the configuration are written there
	if err := p.cmd.Start(); err != nil {
		t.Fatalf("starting redis-server: %v", err)
	}
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait() // always an error, because the process was killed
	})
	var log strings.Builder
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		line := lines.Text()
		log.WriteString(line + "\n")
		isReady := strings.Contains(line, "Ready to accept connections")
		isSentinelReady := strings.Contains(line, "Sentinel ID is")
		if isReady || isSentinelReady {
			// Read the rest of the log, too: otherwise the server blocks when the pipe is full.
			go func() { _, _ = io.Copy(io.Discard, out) }()
			return p
		}
	}
	t.Fatalf("redis-server ended before it was ready:\n%s", log.String())
	return nil
}

// Suspend suspends the server with SIGSTOP. As on a machine that hangs, its connections stay open, and it
// answers nothing. Halt returns when the process has stopped. Resume continues it.
func (p *Process) Suspend(t testing.TB) {
	t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	stat := fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(stat)
		if err != nil { // a system without /proc cannot tell: trust the signal
			return
		}
		isStopped := strings.Contains(string(text), ") T ") // the state after the name, see proc(5)
		if isStopped {
			return
		}
		<-tick.C
	}
}

// Resume continues the server after Halt.
func (p *Process) Resume(t testing.TB) {
	t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}
