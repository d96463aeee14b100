package stack

import (
	"context"
	"fmt"
	"net"
	"strconv"
)

const host = "127.0.0.1"

// listen listens on a loopback port, or on any free one if port is "" or "0". variable is
// the environment variable that sets the port, for use in error messages.
func listen(ctx context.Context, port, variable string) (net.Listener, error) {
	if port == "" {
		port = "0"
	}
	// The round trip rejects leading zeros, which ParseUint accepts.
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || strconv.FormatUint(n, 10) != port {
		return nil, fmt.Errorf("%s=%q is not a valid port; use a number from 1 to 65535", variable, port)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, fmt.Errorf("port %s is unavailable; set %s to another port: %w", port, variable, err)
	}
	return l, nil
}

// findAddress returns a currently free address for a child process. If another program
// takes it first, the child fails.
func findAddress(ctx context.Context, port, variable string) (string, error) {
	l, err := listen(ctx, port, variable)
	if err != nil {
		return "", err
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		return "", fmt.Errorf("releasing %s: %w", addr, err)
	}
	return addr, nil
}
