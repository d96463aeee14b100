package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"signet/internal/subprocess"
)

// A replica is an additional Signet process that shares the devstack's Vault and Redis.
type replica struct {
	cmd         *exec.Cmd
	wait        func() error
	public, ops string // host:port
}

// replacedSettings matches the lines of the devstack's signet.yaml that must not be copied
// into an additional replica's configuration.
var replacedSettings = regexp.MustCompile(`(?m)^(listen|ops|keeper|audit): .*\n`)

// chartMemoryLimit is the Go memory limit that Signet chooses in the Helm chart's 256 MiB.
const chartMemoryLimit = "204MiB"

// startReplica starts a replica and waits until it is ready. The edits are pairs of old and
// new strings, as for [strings.NewReplacer], and are applied to the replica's
// configuration. The caller must stop the replica.
func (s *stack) startReplica(ctx context.Context, name string, edits ...string) (*replica, error) {
	publicPort, opsPort, err := twoFreePorts()
	if err != nil {
		return nil, err
	}
	r := &replica{public: "127.0.0.1:" + publicPort, ops: "127.0.0.1:" + opsPort}
	original, err := os.ReadFile(s.env["SIGNET_CONFIG"])
	if err != nil {
		return nil, fmt.Errorf("reading the devstack's configuration: %w", err)
	}
	config := replacedSettings.ReplaceAllString(string(original), "") +
		fmt.Sprintf("listen: {address: %q, drain: 0s}\nops: {address: %q}\n", r.public, r.ops) +
		fmt.Sprintf("audit: {stdout: false, file: %[1]s.jsonl, replica: %[1]s}\n", name)
	path := filepath.Join(s.dir, name+".yaml")
	if err := os.WriteFile(path, []byte(strings.NewReplacer(edits...).Replace(config)), 0o600); err != nil {
		return nil, fmt.Errorf("writing the replica's configuration: %w", err)
	}
	r.cmd = exec.Command("bin/signet", "serve", "--config", path) //nolint:noctx // terminated by stop
	r.cmd.Env = append(os.Environ(), "GOMEMLIMIT="+chartMemoryLimit)
	if r.wait, err = subprocess.Start(r.cmd); err != nil {
		return nil, fmt.Errorf("starting the %s replica: %w", name, err)
	}
	// /readyz waits for the revocation log, and /readyz/sign until the replica can sign.
	for _, probe := range []string{"/readyz", "/readyz/sign"} {
		if err := awaitOK(ctx, r.ops, rawRequest("GET "+probe, r.ops, "Accept: */*", "")); err != nil {
			r.stop()
			return nil, fmt.Errorf("waiting for the %s replica: %w", name, err)
		}
	}
	return r, nil
}

// series returns a series that sends r the requests from next. Each response must contain marker once.
func (r *replica) series(marker string, next func() ([]byte, error)) series {
	ser := newSeries(r.public, next, marker, 1)
	ser.ops, ser.pid = r.ops, r.cmd.Process.Pid
	return ser
}

func (r *replica) stop() {
	_ = r.cmd.Process.Signal(syscall.SIGTERM)
	_ = r.wait() // the results do not depend on its exit status
}

// withReplica returns a copy of p that measures pid as the Signet process. If pid is zero,
// it returns p, which measures the devstack's replica.
func (p *processes) withReplica(pid int) *processes {
	if pid == 0 || p.pids == nil {
		return p
	}
	pids := maps.Clone(p.pids)
	pids[signetProcess] = pid
	return &processes{pids: pids}
}
