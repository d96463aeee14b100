package stack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
)

// Config is the configuration of a stack. Ports are decimal numbers; "" and "0" mean any free port.
type Config struct {
	// Dir is a directory for the stack's files. Each run replaces them. Required.
	Dir string
	// Data is a directory in which Vault and Redis keep their data after a restart; "" = they have
	// their data in memory.
	Data string
	// Signet is the path of the signet binary. Required.
	Signet string
	// Algorithms are the algorithms of the key rings. A key ring is a transit key in Vault, whose
	// versions sign tokens. The first ring is the default. Required.
	Algorithms []string
	// RSABits is the size of the RSA keys. Zero selects Signet's default.
	RSABits int
	// RedisServer is the program to run as Redis; "" = redis-server.
	RedisServer string
	// PublicPort and OpsPort are the ports of Signet: for its API, and for operators.
	PublicPort, OpsPort string
	// VaultPort and RedisPort are the ports of Vault and Redis.
	VaultPort, RedisPort string
	// StartVault starts an unsealed Vault. Required.
	StartVault func(context.Context, VaultConfig) (Vault, error)
	// Out is where the stack prints its progress, and the commands to try. Required.
	Out io.Writer
}

// VaultConfig is the configuration of the Vault that Config.StartVault starts.
type VaultConfig struct {
	// Listener is for Vault's API. StartVault takes it over: the stack closes it only after an
	// error.
	Listener net.Listener
	// Storage is a directory for Vault's data; "" = in memory.
	Storage string
	// Log is the file for Vault's log.
	Log *os.File
	// AuditLog is the path of the audit log, which the stack switches on later.
	AuditLog string
}

// Vault is a running, unsealed Vault.
type Vault struct {
	// What describes the Vault to the user.
	What      string
	RootToken string
	// Failed delivers an error when Vault has ended by itself.
	Failed <-chan error
	// Close ends Vault.
	Close func(context.Context) error
}

// stack is a stack that is starting or running. The steps of the start set its fields.
type stack struct {
	Config
	progress *progress
	closers  []func() // what close must call: see onClose

	vaultLog string // the file with Vault's audit log
	records  string // the file with issuance records, which Signet writes for auditors
	addr     addresses
	vault    Vault
	redis    *redisServer
	signet   *child
	secret   string // the client secret of demoClient
}

// Run starts a stack, prints how to use it, and returns when it has ended. It ends when ctx ends,
// which is no error, or when Vault, Redis or Signet ends.
func Run(ctx context.Context, cfg Config) error {
	s, err := newStack(cfg)
	if err != nil {
		return err
	}
	defer s.close()
	err = s.start(ctx)
	if err == nil {
		err = s.watch(ctx)
	}
	if ctx.Err() != nil {
		return nil // the end of ctx has caused the error
	}
	return err
}

// newStack returns a stack that has not been started. It makes the paths absolute, and returns an
// error if they cannot be used.
func newStack(cfg Config) (*stack, error) {
	s := &stack{Config: cfg, progress: &progress{out: cfg.Out}}
	if s.RedisServer == "" {
		s.RedisServer = "redis-server"
	}
	var err error
	if s.Dir, err = filepath.Abs(cfg.Dir); err != nil {
		return nil, fmt.Errorf("finding %s: %w", cfg.Dir, err)
	}
	if s.Signet, err = filepath.Abs(cfg.Signet); err != nil {
		return nil, fmt.Errorf("finding %s: %w", cfg.Signet, err)
	}
	if _, err := os.Stat(s.Signet); err != nil {
		return nil, fmt.Errorf("there is no signet binary, build it with `make build` or name it with -signet: %w", err)
	}
	// If Vault runs in a container, the directory of the logs is mounted there (see dockerArgs). The
	// rest of Dir is not.
	logDir := filepath.Join(s.Dir, "logs")
	if cfg.Data != "" {
		if s.Data, err = filepath.Abs(cfg.Data); err != nil {
			return nil, fmt.Errorf("finding %s: %w", cfg.Data, err)
		}
		if s.Data == s.Dir {
			return nil, fmt.Errorf("%s cannot be both -data and SIGNET_DEVSTACK_DIR, whose files each run replaces", s.Data)
		}
		// The audit log has hashes with a salt, which only the Vault that wrote them knows. So the
		// log is kept with that Vault's data.
		logDir = s.Data
	}
	s.vaultLog = filepath.Join(logDir, "vault-audit.log")
	s.records = filepath.Join(logDir, "issuance.jsonl")
	return s, nil
}

// onClose adds a function that close must call. close calls the functions in reverse order.
func (s *stack) onClose(f func()) { s.closers = append(s.closers, f) }

func (s *stack) close() {
	for _, f := range slices.Backward(s.closers) {
		f()
	}
}

// watch returns when ctx ends, or with an error when a part of the stack ends.
func (s *stack) watch(ctx context.Context) error {
	var redisDone chan struct{} // an embedded Redis cannot end: nil blocks for ever
	if s.redis.child != nil {
		redisDone = s.redis.child.done
	}
	select {
	case <-ctx.Done():
		s.progress.say("stopping ...")
		return nil
	case <-s.signet.done:
		return s.signet.endError()
	case <-redisDone:
		return s.redis.child.endError()
	case err := <-s.vault.Failed:
		return fmt.Errorf("vault's API ended: %w", err)
	}
}

// removeOld removes a file of an earlier run, if there is one.
func removeOld(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("removing a file of an earlier run: %w", err)
	}
	return nil
}
