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

// The processes that share the machine, in the order of the table.
const (
	vaultProcess  = "vault"
	redisProcess  = "redis"
	signetProcess = "signet"
	floorProcess  = "floor" // the baseline server of package floor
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

// findProcesses locates the processes to measure, given two PIDs. Vault runs inside the
// devstack, and Redis and Signet are its children.
func findProcesses(devstack, floor int) *processes {
	if _, err := readUsage(os.Getpid()); err != nil {
		return &processes{note: "CPU time and memory are not available on this machine: " + err.Error()}
	}
	p := &processes{pids: map[string]int{vaultProcess: devstack, floorProcess: floor, loadProcess: os.Getpid()}}
	if redis := child(devstack, "redis-server"); redis > 0 {
		p.pids[redisProcess] = redis
	} else {
		p.note = "Redis is embedded in the devstack's process: its CPU time is counted as Vault's."
	}
	if signet := child(devstack, "signet"); signet > 0 {
		p.pids[signetProcess] = signet
	} else {
		p.note = "Signet's process was not found, so its CPU time and memory are missing."
	}
	return p
}

// child returns the PID of parent's child with the given name, or 0 if there is none.
func child(parent int, name string) int {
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

// readUsage reads the CPU time of a process from its clock, which is more precise than /proc, and
// its peak memory from /proc (proc_pid_status(5)).
func readUsage(pid int) (u usage, err error) {
	// Compute the clock ID as clock_getcpuclockid(3) does (CPUCLOCK_SCHED).
	const scheduled = 2
	clockID := int32(^pid<<3 | scheduled)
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
	return usage{cpu: time.Duration(t.Nano()), peak: u.peak << 10}, nil // from KiB
}

// read returns each process's usage by name. It omits processes that have exited, because
// the resulting request failures give a more useful error.
func (p *processes) read() map[string]usage {
	usages := map[string]usage{}
	for name, pid := range p.pids {
		if u, err := readUsage(pid); err == nil {
			usages[name] = u
		}
	}
	return usages
}

// resetPeaks resets each process's peak memory, where Linux allows it.
func (p *processes) resetPeaks() {
	for _, pid := range p.pids {
		// 5 resets the peak (proc_pid_clear_refs(5)).
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	}
}

// emptyLogs keeps Vault's audit log and the issuance records from growing to gigabytes.
// Vault keeps its file open, so it is truncated; Signet recreates a removed file.
func (s *stack) emptyLogs() error {
	if err := os.Remove(s.env["SIGNET_RECORDS"]); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("emptying the logs: %w", err)
	}
	if err := os.Truncate(s.env["SIGNET_VAULT_LOG"], 0); err != nil {
		return fmt.Errorf("emptying the logs: %w", err)
	}
	return nil
}
