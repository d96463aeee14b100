package stack

import (
	"context"
	"fmt"
	"net"
	"strconv"
)

const host = "127.0.0.1"

// listen listens on the given loopback port, or on any free port if port is "" or "0".
// Error messages refer to envName, the environment variable that sets the port.
func listen(ctx context.Context, port, envName string) (net.Listener, error) {
	if port == "" {
		port = "0"
	}
	// Formatting the number again detects leading zeros, which ParseUint accepts.
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || strconv.FormatUint(n, 10) != port {
		return nil, fmt.Errorf("%s=%q is not a valid port; use a number from 1 to 65535", envName, port)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, fmt.Errorf("port %s is unavailable; set %s to another port: %w", port, envName, err)
	}
	return l, nil
}

// findAddress returns an address that is currently free, for a child process to listen on.
// If another program binds the address first, the child fails to start.
func findAddress(ctx context.Context, port, envName string) (string, error) {
	l, err := listen(ctx, port, envName)
	if err != nil {
		return "", err
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		return "", fmt.Errorf("releasing %s: %w", addr, err)
	}
	return addr, nil
}
