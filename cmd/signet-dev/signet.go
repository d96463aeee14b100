package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"signet/config"
)

// loginVariable has what signet logs in with. The fake Vault takes anything.
const loginVariable = "SIGNET_DEV_LOGIN"

func (s settings) writeConfig(ctx context.Context, dir, vault, redis string) (*config.Config, error) {
	public, err := freeAddress(ctx)
	if err != nil {
		return nil, err
	}
	ops, err := freeAddress(ctx)
	if err != nil {
		return nil, err
	}
	clients, err := s.clientsFile("http://" + public + "/.well-known/jwks.json")
	if err != nil {
		return nil, err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "issuer: %q\n", s.issuer)
	fmt.Fprintf(&b, "listen: {address: %q, drain: 0s}\n", public)
	fmt.Fprintf(&b, "ops: {address: %q}\n", ops)
	fmt.Fprintf(&b, "vault: {address: %q, insecure: true, auth: {method: token, token: {env: %s}}}\n", "http://"+vault, loginVariable)
	fmt.Fprintf(&b, "redis: {addresses: [%q], insecure: true, timeout: 1s}\n", redis)
	b.WriteString("rings:\n")
	for _, r := range s.rings { // with the longest max_ttl, so that a client may have any ttl
		fmt.Fprintf(&b, "  - {name: %q, algorithm: %q, max_ttl: 12h}\n", r.name, r.algorithm)
	}
	path := filepath.Join(dir, "signet.yaml")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, config.DefaultClientsFile), []byte(clients), 0o600); err != nil {
		return nil, err
	}
	cfg, err := config.Load(path)
	if err != nil {
		return nil, fmt.Errorf("signet refuses what the variables say: %w", err)
	}
	_, err = s.openClients(cfg)
	return cfg, err
}

// runSignet runs `signet serve` until ctx ends, which is no error. Its standard output, which has the issuance
// records, is lost.
func (p program) runSignet(ctx context.Context, configPath, logLevel string) error {
	cmd := exec.CommandContext(ctx, p.signet, "serve", "--config", configPath, "--log-level", logLevel) //nolint:gosec // G204: the program beside this one
	cmd.Env = append(os.Environ(), loginVariable+"=any")
	cmd.Stderr = &signetLog{out: p.stderr}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	// The kernel kills signet if this process is killed. It would also do so if the thread that started
	// signet ended (prctl(2)), so this thread must last as long as signet.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := cmd.Run()
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("signet has ended: %w", err)
}

// signetLog passes on the log of signet, without its warnings about the Vault and the Redis of signet-dev.
type signetLog struct {
	out  io.Writer
	line []byte // the beginning of a line whose end has not come yet
}

var aboutFakes = regexp.MustCompile(`"msg":"(vault check: |redis: |no keeper is running)`)

func (l *signetLog) Write(text []byte) (int, error) {
	for part := range bytes.Lines(text) {
		l.line = append(l.line, part...)
		if !bytes.HasSuffix(part, []byte("\n")) {
			break
		}
		if !aboutFakes.Match(l.line) {
			if _, err := l.out.Write(l.line); err != nil {
				return 0, err
			}
		}
		l.line = l.line[:0]
	}
	return len(text), nil
}
