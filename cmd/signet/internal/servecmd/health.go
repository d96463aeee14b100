package servecmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
)

const (
	healthTimeout = 3 * time.Second
	maxHealthBody = 4 << 10 // Docker keeps only this much of a health check's output
)

// NewHealth returns the `signet health` command.
func NewHealth() *cobra.Command {
	var path, ops string
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that the local replica is ready",
		Long: `Request /readyz from the replica or keeper on this host, and exit with code 0 if it is
ready or 1 if it is not. Use this command as a container's health check.

A replica is ready from the time it has loaded its keys until it starts to shut down. It
stays ready during a Vault or Redis outage.

The command reads only ops.address from the configuration, and needs no secrets.`,
		Example: `  signet health
  signet health --config /etc/signet/signet.yaml
  signet health --ops-address 127.0.0.1:9091`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if ops == "" {
				var err error
				if ops, err = config.LoadOpsAddress(path); err != nil {
					return err
				}
			}
			target, err := readinessURL(ops)
			if err != nil {
				return err
			}
			if err := probeReadiness(cmd.Context(), target); err != nil {
				return fmt.Errorf("not ready: %w", err)
			}
			cmd.Println("ready")
			return nil
		},
	}
	cli.AddConfigFlag(cmd.Flags(), &path)
	cmd.Flags().StringVar(&ops, "ops-address", "", "host:port to probe, overriding ops.address")
	return cmd
}

// readinessURL returns the URL of /readyz on a local listener. A wildcard host is replaced
// with 127.0.0.1, which also works for [::] because Go listens on both address families.
func readinessURL(listenAddress string) (string, error) {
	host, port, err := net.SplitHostPort(listenAddress)
	if err != nil {
		return "", cli.Usagef("--ops-address %q: use host:port", listenAddress) // only the flag can be invalid; ops.address was validated on load
	}
	if port == "0" {
		return "", fmt.Errorf("cannot probe %s, because port 0 means that a port is chosen at startup; pass the actual port with --ops-address", listenAddress)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return (&url.URL{Scheme: "http", Host: net.JoinHostPort(host, port), Path: "/readyz"}).String(), nil
}

// probeReadiness returns an error unless target responds with 200.
func probeReadiness(ctx context.Context, target string) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}
	// A bare Transport ignores HTTP_PROXY and does not follow redirects.
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("no response from %s: %w", target, err)
	}
	defer resp.Body.Close() //nolint:errcheck // read-only
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxHealthBody)) // a partial explanation is still useful
	return fmt.Errorf("%s returned %s: %s", target, resp.Status, strings.TrimSpace(string(body)))
}
