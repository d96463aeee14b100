package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"signet/devstack/vaultserver"
)

// runVault runs Vault until ctx is done. It imitates the flags and environment variables of
// `vault server -dev`. It also prints the unseal key and root token in that command's
// format, because tests parse the output.
func runVault(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("devstack server", flag.ContinueOnError)
	flags.SetOutput(stderr)
	dev := flags.Bool("dev", false, "run in development mode; required, because this Vault is for development only")
	rootToken := flags.String("dev-root-token-id", os.Getenv("VAULT_DEV_ROOT_TOKEN_ID"), "root token ID; generated if empty (VAULT_DEV_ROOT_TOKEN_ID)")
	addr := flags.String("dev-listen-address", cmp.Or(os.Getenv("VAULT_DEV_LISTEN_ADDRESS"), "127.0.0.1:8200"), "address that the API listens on (VAULT_DEV_LISTEN_ADDRESS)")
	flags.Bool("dev-no-store-token", true, "ignored; accepted for compatibility with vault server")
	flags.String("config", "", "ignored; accepted because make run passes it to vault server")
	logLevel := flags.String("log-level", cmp.Or(os.Getenv("VAULT_LOG_LEVEL"), "warn"), "log level: trace, debug, info, warn or error (VAULT_LOG_LEVEL)")
	storage := flags.String("storage", "", "directory for Vault's data and unseal key; if empty, data is kept in memory")
	tlsAddr := flags.String("tls-address", "", "address of an additional HTTPS listener that accepts client certificates, for the cert auth method")
	certFile := flags.String("tls-cert", "", "PEM certificate for -tls-address")
	keyFile := flags.String("tls-key", "", "PEM private key for -tls-cert")
	raft := flags.Bool("raft", false, "use integrated storage (Raft), which supports snapshots; requires -storage")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	if *raft && *storage == "" {
		return fmt.Errorf("%w: -raft requires -storage DIR", errUsage)
	}
	if !*dev {
		return fmt.Errorf("%w: -dev is required; this Vault is for development only", errUsage)
	}

	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", *addr)
	if err != nil {
		return fmt.Errorf("opening Vault's API listener (use -dev-listen-address to choose another address): %w", err)
	}
	config := vaultserver.Config{
		Listener:  listener,
		Storage:   *storage,
		Raft:      *raft,
		RootToken: *rootToken,
		LogLevel:  *logLevel,
		LogOutput: stderr,
	}
	if *tlsAddr != "" {
		config.TLSListener, err = listenTLS(*tlsAddr, *certFile, *keyFile)
		if err != nil {
			return errors.Join(err, listener.Close())
		}
	}
	server, err := vaultserver.Start(ctx, config)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	_, _ = fmt.Fprintf(stdout, "==> Vault server started! Development mode; do not use in production.\n\n"+
		"    $ export VAULT_ADDR='http://%s'\n\nUnseal Key: %s\nRoot Token: %s\n\nListening on %s\n",
		listener.Addr(), server.UnsealKey, server.RootToken, listener.Addr())
	return watchVault(ctx, server, stderr)
}

// listenTLS returns a TLS listener that requests client certificates but does not verify
// them. Vault's cert auth method does the verification.
func listenTLS(addr, certFile, keyFile string) (net.Listener, error) {
	certificate, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot load -tls-cert and -tls-key, which -tls-address requires: %w", errUsage, err)
	}
	listener, err := tls.Listen("tcp", addr, &tls.Config{
		Certificates: []tls.Certificate{certificate},
		ClientAuth:   tls.RequestClientCert,
		MinVersion:   tls.VersionTLS12,
	})
	if err != nil {
		return nil, fmt.Errorf("opening Vault's HTTPS listener: %w", err)
	}
	return listener, nil
}

// watchVault blocks until the server fails or ctx is done. If ctx is done, it closes the
// server. Like Vault itself, it reopens the audit logs on SIGHUP to support log rotation.
func watchVault(ctx context.Context, server *vaultserver.Server, stderr io.Writer) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	for {
		select {
		case <-hangup:
			if err := server.ReopenAudit(); err != nil {
				_, _ = fmt.Fprintln(stderr, "devstack:", err)
			}
		case err := <-server.Failed():
			return fmt.Errorf("serving Vault's API: %w", err)
		case <-ctx.Done():
			closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
			defer cancel()
			return server.Close(closeCtx)
		}
	}
}
