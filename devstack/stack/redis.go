package stack

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/alicebob/miniredis/v2"
)

var errNeedsRedis = errors.New("persistent data requires a real Redis; install redis-server or run without --data")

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

// startRedis starts redis-server if it is installed, and the embedded Redis otherwise. The
// embedded Redis cannot persist data, so redis-server is required if cfg.Data is set.
func startRedis(ctx context.Context, cfg Config) (*redisServer, error) {
	path, err := exec.LookPath(cfg.RedisServer)
	installed := err == nil
	if !installed && cfg.Data != "" {
		return nil, errNeedsRedis
	}
	addr, err := findAddress(ctx, cfg.RedisPort, "SIGNET_REDIS_PORT")
	if err != nil {
		return nil, err
	}
	if !installed {
		embedded, err := StartMiniredis(addr)
		if err != nil {
			return nil, fmt.Errorf("starting the embedded Redis: %w", err)
		}
		return &redisServer{addr: addr, embedded: embedded, description: "embedded miniredis; install redis-server to use a real Redis"}, nil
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
	dir := filepath.Join(cfg.Dir, "redis")
	appendOnly := "no"
	if cfg.Data != "" {
		dir = filepath.Join(cfg.Data, "redis")
		appendOnly = "yes"
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return program{}, fmt.Errorf("creating the Redis directory: %w", err)
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return program{}, fmt.Errorf("parsing the Redis address: %w", err)
	}
	return program{
		Name: "redis-server",
		Path: path,
		Args: []string{
			"--bind", host, "--port", port, "--dir", dir, "--save", "", "--appendonly", appendOnly,
			// Evicting sessions would log users out.
			"--maxmemory-policy", "noeviction",
		},
		Log: filepath.Join(cfg.Dir, "redis.log"),
	}, nil
}
