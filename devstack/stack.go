package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"signet/devstack/stack"
	"signet/devstack/vaultserver"
)

// runStack runs Vault (in this process), Redis and Signet until ctx is done.
func runStack(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	cfg, err := stack.FromArgs(args, stdout, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	cfg.StartVault = startVault
	return stack.Run(ctx, cfg)
}

// startVault implements stack.Config.StartVault with an in-process Vault.
func startVault(ctx context.Context, cfg stack.VaultConfig) (stack.Vault, error) {
	server, err := vaultserver.Start(ctx, vaultserver.Config{Listener: cfg.Listener, Storage: cfg.Storage, LogOutput: cfg.Log})
	if err != nil {
		return stack.Vault{}, err
	}
	return stack.Vault{Description: "embedded", RootToken: server.RootToken, Failed: server.Failed(), Close: server.Close}, nil
}
