package stack

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
)

// A redisServer is a running Redis server. It is either a child process or embedded in this
// process.
type redisServer struct {
	addr        string
	description string               // shown to the user
	child       *child               // nil if Redis is embedded
	embedded    *miniredis.Miniredis // nil if Redis is a child process
}

func (r *redisServer) stop() {
	if r.child != nil {
		r.child.stop()
		return
	}
	r.embedded.Close()
}

// findRedis returns the path of the first program that is installed and new enough for
// Signet's session scripts.
func findRedis(ctx context.Context, programs []string) (string, error) {
	var rejected strings.Builder
	for _, name := range programs {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		// The output begins like "Redis server v=7.0.15". A failure leaves no version to parse.
		out, _ := exec.CommandContext(ctx, path, "--version").Output() //nolint:gosec // the user's own program
		_, version, _ := strings.Cut(string(out), " v=")
		var major, minor int
		switch _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); {
		case err != nil:
			fmt.Fprintf(&rejected, "%s does not report its version; ", path)
		case major < 6, major == 6 && minor < 2:
			fmt.Fprintf(&rejected, "%s is version %d.%d; ", path, major, minor)
		default:
			return path, nil
		}
	}
	return "", fmt.Errorf("%sinstall redis-server 6.2 or later, or valkey-server", &rejected)
}

// startRedis starts an installed Redis or Valkey if one is usable, and the embedded Redis
// otherwise. The embedded Redis cannot persist data, so it is not used if cfg.Data is set.
func startRedis(ctx context.Context, cfg Config) (*redisServer, error) {
	path, notFound := findRedis(ctx, cfg.RedisServers)
	if notFound != nil && cfg.Data != "" {
		return nil, fmt.Errorf("--data requires a real Redis: %w", notFound)
	}
	addr, err := findAddress(ctx, cfg.RedisPort, "SIGNET_REDIS_PORT")
	if err != nil {
		return nil, err
	}
	if notFound != nil {
		embedded, err := StartMiniredis(addr)
		if err != nil {
			return nil, fmt.Errorf("starting the embedded Redis: %w", err)
		}
		return &redisServer{addr: addr, embedded: embedded, description: fmt.Sprintf("embedded miniredis; %v, to use a real server", notFound)}, nil
	}
	redis, err := redisProgram(path, addr, cfg)
	if err != nil {
		return nil, err
	}
	c, err := redis.start()
	if err != nil {
		return nil, err
	}
	err = c.awaitReady(ctx, 30*time.Second, func(ctx context.Context) error { return pingRedis(ctx, addr) })
	if err != nil {
		c.stop()
		return nil, err
	}
	return &redisServer{addr: addr, child: c, description: path}, nil
}

// redisProgram creates the Redis data directory and returns the redis-server command.
func redisProgram(path, addr string, cfg Config) (program, error) {
	dir := filepath.Join(cfg.Dir, "throwaway-redis")
	if cfg.Data != "" {
		dir = filepath.Join(cfg.Data, "redis")
	} else if err := os.RemoveAll(dir); err != nil { // it describes the keys of an earlier Vault
		return program{}, fmt.Errorf("removing the Redis data of an earlier run: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return program{}, fmt.Errorf("creating the Redis directory: %w", err)
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return program{}, fmt.Errorf("parsing the Redis address: %w", err)
	}
	return program{
		Name: filepath.Base(path),
		Path: path,
		Args: []string{
			"--bind", host, "--port", port, "--dir", dir, "--save", "",
			// Signet warns about a Redis without an append-only file, even in a throwaway stack.
			"--appendonly", "yes",
			// Evicting sessions would log users out.
			"--maxmemory-policy", "noeviction",
		},
		Log: filepath.Join(cfg.Dir, "redis.log"),
	}, nil
}
