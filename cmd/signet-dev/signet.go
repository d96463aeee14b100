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
	"strings"
	"syscall"
	"time"

	"signet/config"
	"signet/internal/subprocess"
)

// vaultAuthVariable names the environment variable that holds signet's Vault token. The fake
// Vault accepts any value.
const vaultAuthVariable = "SIGNET_DEV_LOGIN"

func (s settings) writeConfig(ctx context.Context, dir, vault, redis string) (*config.Config, error) {
	addresses, err := freeAddresses(ctx, 2)
	if err != nil {
		return nil, err
	}
	public, ops := addresses[0], addresses[1]
	clients, err := s.clientsFile("http://" + public + "/.well-known/jwks.json")
	if err != nil {
		return nil, err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "issuer: %q\n", s.issuer)
	fmt.Fprintf(&b, "listen: {address: %q, drain: 0s}\n", public)
	fmt.Fprintf(&b, "ops: {address: %q}\n", ops)
	fmt.Fprintf(&b, "vault: {address: %q, insecure: true, auth: {method: token, token: {env: %s}}}\n", "http://"+vault, vaultAuthVariable)
	fmt.Fprintf(&b, "redis: {addresses: [%q], insecure: true, timeout: 1s}\n", redis)
	b.WriteString("rings:\n")
	for _, r := range s.rings { // use the highest permitted max_ttl, so that any client's ttl is valid
		size := ""
		if r.rsaBits != 0 {
			size = fmt.Sprintf("rsa_bits: %d, ", r.rsaBits)
		}
		fmt.Fprintf(&b, "  - {name: %q, algorithm: %q, %smax_ttl: 12h}\n", r.name, r.algorithm, size)
	}
	if s.rings[0].algorithm.PostQuantum() { // as `signet init` does
		b.WriteString("keys: {publish_post_quantum: true}\n")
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
		return nil, fmt.Errorf("the environment variables produce an invalid configuration: %w", err)
	}
	_, err = s.openClients(cfg)
	return cfg, err
}

// runSignet runs `signet serve` until ctx is done, and then returns nil. It discards the
// issuance records that signet writes to standard output.
func (p program) runSignet(ctx context.Context, configPath, logLevel string) error {
	cmd := exec.CommandContext(ctx, p.signet, "serve", "--config", configPath, "--log-level", logLevel) //nolint:gosec // G204: the binary next to this one
	cmd.Env = append(os.Environ(), vaultAuthVariable+"=any")
	cmd.Stdout = io.Discard // a pipe, because signet rejects the null device
	cmd.Stderr = &signetLog{out: p.stderr}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	wait, err := subprocess.Start(cmd)
	if err == nil {
		err = wait()
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // stopped on request
	}
	return fmt.Errorf("signet exited: %w", err)
}

// signetLog forwards signet's log, dropping warnings about the fake Vault and Redis.
type signetLog struct {
	out  io.Writer
	line []byte // buffers the current line until it is complete
}

// fakeBackendWarning matches log lines from signet's deployment checks, which can be
// recognized by their "check" field.
var fakeBackendWarning = regexp.MustCompile(`"check":"(vault|redis|keeper)"`)

func (l *signetLog) Write(text []byte) (int, error) {
	for part := range bytes.Lines(text) {
		l.line = append(l.line, part...)
		if !bytes.HasSuffix(part, []byte("\n")) {
			break
		}
		if !fakeBackendWarning.Match(l.line) {
			if _, err := l.out.Write(l.line); err != nil {
				return 0, err
			}
		}
		l.line = l.line[:0]
	}
	return len(text), nil
}
