package servecmd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
	"signet/internal/subprocess"
)

// A stallableWriter blocks each write while its mutex is held.
type stallableWriter struct {
	sync.Mutex

	out io.Writer
}

func (w *stallableWriter) Write(b []byte) (int, error) {
	w.Lock()
	defer w.Unlock()
	return w.out.Write(b)
}

// newReplica returns a runningReplica for a command that the caller starts.
func newReplica(t *testing.T, secret string) *runningReplica {
	return &runningReplica{t: t, log: &logBuffer{}, code: make(chan int, 1), secret: secret, client: &http.Client{Timeout: 20 * time.Second}}
}

// start runs `signet serve` in this process, with the given streams.
func (r *runningReplica) start(config string, stdout, stderr io.Writer) {
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	go func() { r.code <- signet.Exec(ctx, []string{"serve", "--config", config}, stdout, stderr) }()
	r.t.Cleanup(func() {
		r.stop()
		r.exitCode()
	})
}

// waitForToken waits until a token request succeeds.
func (r *runningReplica) waitForToken() {
	r.t.Helper()
	r.waitUntil("a token request succeeds", func() bool {
		code, _ := r.token()
		return code == http.StatusOK
	})
}

func TestRecordsMustNotGoOnlyToTheNullDevice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		audit, stdout string
		sharesStderr  bool
		rejected      bool
	}{
		"null device":            {stdout: os.DevNull, rejected: true},
		"null device for both":   {stdout: os.DevNull, sharesStderr: true, rejected: true},
		"null device and a file": {audit: "audit: {file: records.jsonl}\n", stdout: os.DevNull},
		"regular file":           {stdout: filepath.Join(t.TempDir(), "stdout")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, vault := clitest.FakeTransit(t)
			files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
			files["signet.yaml"] += c.audit
			stdout, err := os.Create(c.stdout)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = stdout.Close() })

			r := newReplica(t, secret)
			var stderr io.Writer = r.log
			if c.sharesStderr {
				stderr = stdout
			}
			r.start(clitest.WriteConfig(t, files), stdout, stderr)
			if !c.rejected {
				r.waitListening()
				r.waitForToken()
				return
			}

			if code := r.exitCode(); code != clitest.ExitFailed {
				t.Errorf("got exit code %d, want %d", code, clitest.ExitFailed)
			}
			if want := "standard output is the null device"; !c.sharesStderr && !strings.Contains(r.log.String(), want) {
				t.Errorf("got %q, want %q", r.log, want)
			}
		})
	}
}

func TestStalledLogHangsNeitherRequestsNorShutdown(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	r := newReplica(t, secret)
	stderr := &stallableWriter{out: r.log}
	r.start(clitest.WriteConfig(t, files), io.Discard, stderr)
	r.waitListening()
	stderr.Lock()
	defer stderr.Unlock()
	for range 300 { // their lines fill several batches
		r.waitForToken()
	}
	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("got exit code %d, want 0", code)
	}
}

func TestStalledRecordsStopSigning(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	r := newReplica(t, secret)
	stdout := &stallableWriter{out: io.Discard}
	r.start(clitest.WriteConfig(t, files), stdout, r.log)
	r.waitListening()
	r.waitForToken()
	stdout.Lock()
	if code, err := r.token(); code != http.StatusServiceUnavailable {
		t.Errorf("got %d, %v, want 503", code, err)
	}
	stdout.Unlock()
	r.waitForToken()
}

func TestFatalErrorWithStalledLog(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, _ := replicaFiles(t, vault, clitest.ClosedAddr(t), "tls: {cert: /nowhere.pem, key: /nowhere.key}")
	r := newReplica(t, "")
	stderr := &stallableWriter{out: r.log}
	stderr.Lock()
	defer stderr.Unlock()
	r.start(clitest.WriteConfig(t, files), io.Discard, stderr)
	if code := r.exitCode(); code != clitest.ExitFailed {
		t.Errorf("got exit code %d, want %d", code, clitest.ExitFailed)
	}
}

func TestLibrariesLogThroughBuffer(t *testing.T) { // not parallel, because the default logger is global
	var stderr logBuffer
	cmd := &cobra.Command{}
	cmd.SetErr(&stderr)
	_ = runService(cmd, slog.LevelInfo, func(io.Writer, *slog.Logger) error {
		log.Print("from a library")
		return nil
	})
	clitest.WantContains(t, stderr.String(), `"msg":"from a library"`)
}

// As after 2>&1, the log and the records go to one pipe, which fills up.
func TestLogAndRecordsShareOnePipe(t *testing.T) {
	t.Parallel()
	reader, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reader.Close() }()
	fd, err := syscall.Dup(int(stdout.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	syscall.CloseOnExec(fd)
	stderr := os.NewFile(uintptr(fd), "stderr")
	defer func() { _, _ = stdout.Close(), stderr.Close() }()
	cmd := &cobra.Command{}
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	record := strings.Repeat("r", 1<<20) + "\n"
	const records = 8

	go func() {
		_ = runService(cmd, slog.LevelInfo, func(out io.Writer, logger *slog.Logger) error {
			for range records {
				for range 1000 {
					logger.Info("request")
				}
				_, _ = io.WriteString(out, record) // the reader notices a failure
			}
			return nil
		})
	}()

	for lines, seen := bufio.NewReader(reader), 0; seen < records; {
		line, err := lines.ReadString('\n')
		switch {
		case err != nil:
			t.Fatal(err)
		case line == record:
			seen++
		case !json.Valid([]byte(line)):
			t.Fatalf("got a torn line that ends in %q", line[max(0, len(line)-100):])
		}
	}
}

// A replica and a keeper survive SIGHUP and the exit of their log's reader, and count the lines
// that they lose.
func TestStraySignals(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"serve", "keeper"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			_, vault := clitest.FakeTransit(t)
			files, _ := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
			files["signet.yaml"] += keeperSection + "audit: {stdout: false, file: records.jsonl}\n"
			files["keeper-token"] = "hvs.KEEPER"
			reader, stderr, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], command, "--config", clitest.WriteConfig(t, files), "--log-level", "debug")
			cmd.Env = append(os.Environ(), clitest.AsMain+"=1")
			cmd.Stderr = stderr
			wait, err := subprocess.Start(cmd)
			_ = stderr.Close()
			if err != nil {
				t.Fatal(err)
			}
			r := newReplica(t, "")
			go func() { _, _ = io.Copy(r.log, reader) }()
			r.waitListening()

			if err := errors.Join(cmd.Process.Signal(syscall.SIGHUP), reader.Close()); err != nil {
				t.Fatal(err)
			}
			dropped := regexp.MustCompile(`(?m)^signet_log_lines_dropped_total [1-9]`)
			r.waitUntil("the line about a scrape is dropped", func() bool { return dropped.MatchString(r.page("/metrics")) })
			if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), wait()); err != nil {
				t.Errorf("got %v, want a clean exit after SIGTERM", err)
			}
		})
	}
}
