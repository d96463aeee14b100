package harness

// PID returns the replica's process ID, for a program that signals it.
func (s *Signet) PID() int { return s.process.cmd.Process.Pid }

// PID returns the server's process ID. The test must first call OnlyOn(t, Process).
func (v *Vault) PID() int {
	if v.configured != nil {
		return v.configured.process.cmd.Process.Pid
	}
	return v.devServer.cmd.Process.Pid
}
