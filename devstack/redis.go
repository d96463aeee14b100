package main

import (
	"context"
	"flag"
	"fmt"
	"io"

	"signet/devstack/stack"
)

// runRedis runs the embedded in-memory Redis, which supports Lua scripts, until ctx is done.
func runRedis(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("devstack redis", flag.ContinueOnError)
	flags.SetOutput(stderr)
	addr := flags.String("addr", "127.0.0.1:6379", "address to listen on")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	redis, err := stack.StartMiniredis(*addr)
	if err != nil {
		return fmt.Errorf("starting the embedded Redis on %s: %w", *addr, err)
	}
	defer redis.Close()
	_, _ = fmt.Fprintf(stdout, "embedded Redis (miniredis): Ready to accept connections on %s\n", redis.Addr())
	<-ctx.Done()
	return nil
}
