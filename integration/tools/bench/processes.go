package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Names of the measured processes, in the order in which the results table lists them.
const (
	vaultProcess  = "vault"
	redisProcess  = "redis"
	signetProcess = "signet"
	floorProcess  = "floor" // the baseline server (package floor)
	loadProcess   = "load"
)

var processNames = []string{vaultProcess, redisProcess, signetProcess, floorProcess, loadProcess}

// processes holds the processes whose CPU time and memory are measured.
type processes struct {
	pids map[string]int // by name
	note string         // explains missing measurements, if any
}

type usage struct {
	cpu  time.Duration
	peak int64 // bytes, since the last resetPeaks
}

// findProcesses locates the processes to measure, given the PIDs of the devstack and the
// baseline server. Vault runs inside the devstack's process, and Redis and Signet are
// children of that process.
func findProcesses(devstack, floor int) *processes {
	if _, err := readUsage(os.Getpid()); err != nil {
		return &processes{note: "CPU time and memory are not available on this machine: " + err.Error()}
	}
	p := &processes{pids: map[string]int{vaultProcess: devstack, floorProcess: floor, loadProcess: os.Getpid()}}
	if redis := findChild(devstack, "redis-server"); redis > 0 {
		p.pids[redisProcess] = redis
	} else {
		p.note = "Redis is embedded in the devstack's process, so its CPU time is attributed to Vault."
	}
	if signet := findChild(devstack, "signet"); signet > 0 {
		p.pids[signetProcess] = signet
	} else {
		p.note = "Signet's process was not found, so its CPU time and memory are missing."
	}
	return p
}

// findChild returns the PID of the process that has the given parent and name, or 0 if
// there is no such process.
func findChild(parent int, name string) int {
	paths, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the process has exited
		}
		status := string(text)
		if strings.HasPrefix(status, "Name:\t"+name+"\n") && strings.Contains(status, fmt.Sprintf("\nPPid:\t%d\n", parent)) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			return pid
		}
	}
	return 0
}

// readUsage returns a process's CPU time and peak memory. The CPU time comes from the
// process's CPU clock, which is more precise than /proc. The peak memory comes from /proc
// (see proc_pid_status(5)).
func readUsage(pid int) (u usage, err error) {
	// Compute the clock ID as clock_getcpuclockid(3) does (CPUCLOCK_SCHED).
	const cpuClockSched = 2
	clockID := int32(^pid<<3 | cpuClockSched)
	var t unix.Timespec
	if err := unix.ClockGettime(clockID, &t); err != nil {
		return u, fmt.Errorf("reading the clock of process %d: %w", pid, err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return u, fmt.Errorf("reading a process's memory: %w", err)
	}
	_, peak, _ := strings.Cut(string(status), "\nVmHWM:")
	if _, err := fmt.Sscan(peak, &u.peak); err != nil {
		return u, fmt.Errorf("reading a process's memory: %w", err)
	}
	return usage{cpu: time.Duration(t.Nano()), peak: u.peak << 10}, nil // KiB to bytes
}

// read returns each process's usage, keyed by name. It silently omits processes that have
// exited, because an exit also makes requests fail, and the request errors are more useful.
func (p *processes) read() map[string]usage {
	usages := map[string]usage{}
	for name, pid := range p.pids {
		if u, err := readUsage(pid); err == nil {
			usages[name] = u
		}
	}
	return usages
}

// resetPeaks resets each process's peak memory, if Linux allows it.
func (p *processes) resetPeaks() {
	for _, pid := range p.pids {
		// Writing 5 resets the peak resident set size (see proc_pid_clear_refs(5)).
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	}
}

// clearLogs keeps Vault's audit log and the issuance records from growing to gigabytes. It
// truncates the audit log, because Vault keeps that file open. It removes the records file,
// which Signet then recreates.
func (s *stack) clearLogs() error {
	if err := os.Remove(s.env["SIGNET_RECORDS"]); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("clearing the logs: %w", err)
	}
	if err := os.Truncate(s.env["SIGNET_VAULT_LOG"], 0); err != nil {
		return fmt.Errorf("clearing the logs: %w", err)
	}
	return nil
}
