package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/config"
	"signet/internal/wait"
	"signet/vaultkeys/vaulttest"
)

// serve serves Signet's API and POST /dev/jwt until ctx is done or a component fails. It
// starts listening immediately, and any early requests wait until signet is ready to sign.
func (p program) serve(ctx context.Context, s settings) error {
	_, _ = fmt.Fprintln(p.stdout, "signet-dev is for tests only: never trust its keys; each client's secret is its ID")
	publicListeners, err := listenPublic(ctx, s.addresses)
	if err != nil {
		return fmt.Errorf("%w: change the port in %s, or the address in %s", err, issuerVariable.name, hostVariable.name)
	}

	dir, err := os.MkdirTemp("", "signet-dev-")
	if err != nil {
		return fmt.Errorf("creating a directory for signet's configuration: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // leftovers contain no secrets

	vault := newVault(s.rings)
	vaultListener, err := listen(ctx, anyPort)
	if err != nil {
		return err
	}

	redis := miniredis.NewMiniRedis()
	if err := redis.StartAddr(anyPort); err != nil {
		return fmt.Errorf("starting the in-memory Redis: %w", err)
	}
	defer redis.Close()

	cfg, err := s.writeConfig(ctx, dir, vaultListener.Addr().String(), redis.Addr())
	if err != nil {
		return err
	}

	// The first component to exit cancels the others with its error.
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { cancel(serveHTTP(ctx, vaultListener, vault)) })
	wg.Go(func() { expireKeys(ctx, redis) })
	wg.Go(func() { cancel(p.runSignet(ctx, cfg.Path(), s.logLevel)) })
	wg.Go(func() {
		handler, err := p.publicHandler(ctx, cfg, vault, s)
		if err != nil {
			cancel(err)
			return
		}
		for _, l := range publicListeners {
			wg.Go(func() { cancel(serveHTTP(ctx, l, handler)) })
		}
	})

	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil // stopped by a signal
}

// publicHandler waits until signet is ready to sign, then returns the handler for the
// public port.
func (p program) publicHandler(ctx context.Context, cfg *config.Config, vault *vaulttest.Fake, s settings) (http.Handler, error) {
	registry, err := s.openClients(cfg)
	if err != nil {
		return nil, err
	}
	devJWTHandler, err := newJWTHandler(ctx, cfg, vault, s.audience, registry)
	if err != nil {
		return nil, err
	}

	signet := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: cfg.Listen.Address})
	waitUntilOK(ctx, "http://"+cfg.Ops.Address+"/readyz/sign")
	if ctx.Err() == nil {
		_, _ = fmt.Fprintln(p.stdout, "signet-dev is ready: issuer "+cfg.Issuer)
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/dev/jwt" {
			devJWTHandler.ServeHTTP(w, r)
		} else {
			signet.ServeHTTP(w, r)
		}
	}), nil
}

func newVault(rings []ring) *vaulttest.Fake {
	vault := vaulttest.New(nil)
	vault.CreateKey("signet-refresh", "hmac")
	for _, r := range rings {
		vault.CreateKey(r.name, r.keyType())
	}
	return vault
}

// expireKeys keeps advancing miniredis's clock until ctx is done. Without this, keys in
// miniredis would never expire.
func expireKeys(ctx context.Context, redis *miniredis.Miniredis) {
	last := time.Now()
	for wait.Sleep(ctx, 100*time.Millisecond) {
		now := time.Now()
		redis.FastForward(now.Sub(last))
		last = now
	}
}

// anyPort selects an ephemeral loopback port.
const anyPort = "127.0.0.1:0"

func listen(ctx context.Context, address string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, "tcp", address)
}

// listenPublic listens on the given addresses. The first is required. The second, ::1, is
// skipped if IPv6 is unavailable.
func listenPublic(ctx context.Context, addresses []string) (listeners []net.Listener, err error) {
	for i, address := range addresses {
		l, err := listen(ctx, address)
		unavailable := errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
		if i > 0 && unavailable {
			continue
		}
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

// freeAddresses returns n different loopback addresses for a child process to listen on. It holds
// every port until it has them all, because the kernel may assign a closed port again.
func freeAddresses(ctx context.Context, n int) (addresses []string, err error) {
	for range n {
		l, err := listen(ctx, anyPort)
		if err != nil {
			return nil, err
		}
		defer func() { _ = l.Close() }()
		if err := reservePort(ctx, l); err != nil {
			return nil, fmt.Errorf("reserving a port for signet: %w", err)
		}
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}

// reservePort leaves a connection to l in TIME_WAIT. For a minute, Linux then assigns the port to
// no other socket, but a listener with SO_REUSEADDR, which Go sets, can still ask for it.
func reservePort(ctx context.Context, l net.Listener) error {
	client, err := (&net.Dialer{}).DialContext(ctx, "tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	server, err := l.Accept()
	if err != nil {
		return err
	}
	return server.Close() // the side that closes first enters TIME_WAIT
}

// serveHTTP serves until ctx is done, and then returns nil.
func serveHTTP(ctx context.Context, l net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	err := server.Serve(l)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func checkReady(ctx context.Context, address string) error {
	return getOK(ctx, "http://"+address+"/.well-known/jwks.json")
}

func waitUntilOK(ctx context.Context, url string) {
	for getOK(ctx, url) != nil && wait.Sleep(ctx, 10*time.Millisecond) {
	}
}

// directClient ignores HTTP_PROXY, because a proxy cannot reach the local addresses that
// signet-dev connects to. Docker may set that variable in every container.
var directClient = &http.Client{Transport: &http.Transport{}, Timeout: 5 * time.Second}

func getOK(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := directClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", url, resp.Status)
	}
	return nil
}
