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
	"signet/internal/waiting"
	"signet/vaultkeys/vaulttest"
)

// serve serves Signet's API and POST /dev/jwt until ctx ends, or until a part of it fails.
//
// The port is open from the start. Requests that come before signet can sign are not refused: they wait.
func (p program) serve(ctx context.Context, s settings) error {
	_, _ = fmt.Fprintln(p.stdout, "signet-dev is for tests only: its keys are worth nothing, and the secret of each client is its id")
	public, err := listenPublic(ctx, s.addresses)
	if err != nil {
		return fmt.Errorf("%w: change the port in %s, or the address in %s", err, issuerVariable.name, hostVariable.name)
	}
	dir, err := os.MkdirTemp("", "signet-dev-")
	if err != nil {
		return fmt.Errorf("making a directory for signet's configuration: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // what is left has no secrets

	vault := newVault(s.rings)
	vaultListener, err := listen(ctx, anyPort)
	if err != nil {
		return err
	}
	redis := miniredis.NewMiniRedis()
	if err := redis.StartAddr(anyPort); err != nil {
		return fmt.Errorf("starting the redis in memory: %w", err)
	}
	defer redis.Close()
	cfg, err := s.writeConfig(ctx, dir, vaultListener.Addr().String(), redis.Addr())
	if err != nil {
		return err
	}

	// When a part ends, ctx ends with its error, and with ctx the other parts.
	ctx, end := context.WithCancelCause(ctx)
	var parts sync.WaitGroup
	parts.Go(func() { end(serveHTTP(ctx, vaultListener, vault)) })
	parts.Go(func() { expireKeys(ctx, redis) })
	parts.Go(func() { end(p.runSignet(ctx, cfg.Path(), s.logLevel)) })
	parts.Go(func() {
		handler, err := p.publicHandler(ctx, cfg, vault, s)
		if err != nil {
			end(err)
			return
		}
		for _, l := range public {
			parts.Go(func() { end(serveHTTP(ctx, l, handler)) })
		}
	})
	parts.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil // a signal has ended the program
}

// publicHandler waits until signet can sign.
func (p program) publicHandler(ctx context.Context, cfg *config.Config, vault *vaulttest.Fake, s settings) (http.Handler, error) {
	registry, err := s.openClients(cfg)
	if err != nil {
		return nil, err
	}
	jwts, err := newJWTs(ctx, cfg, vault, s.audience, registry)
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
			jwts.ServeHTTP(w, r)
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

// expireKeys has the keys of a miniredis expire as time passes, until ctx ends. By itself miniredis keeps them.
func expireKeys(ctx context.Context, redis *miniredis.Miniredis) {
	last := time.Now()
	for waiting.Sleep(ctx, 100*time.Millisecond) {
		now := time.Now()
		redis.FastForward(now.Sub(last))
		last = now
	}
}

// anyPort has the system choose a port that only this machine can reach.
const anyPort = "127.0.0.1:0"

func listen(ctx context.Context, address string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, "tcp", address)
}

// Only the first address must exist: the second is ::1, which a machine without IPv6 lacks.
func listenPublic(ctx context.Context, addresses []string) (listeners []net.Listener, err error) {
	for i, address := range addresses {
		l, err := listen(ctx, address)
		isLacking := errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
		if i > 0 && isLacking {
			continue
		}
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

func freeAddress(ctx context.Context) (string, error) {
	l, err := listen(ctx, anyPort)
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

// serveHTTP serves until ctx ends, which is no error.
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
	for getOK(ctx, url) != nil && waiting.Sleep(ctx, 10*time.Millisecond) {
	}
}

// direct ignores HTTP_PROXY, which Docker may set in each container. No proxy reaches these addresses.
var direct = &http.Client{Transport: &http.Transport{}, Timeout: 5 * time.Second}

func getOK(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	answer, err := direct.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, answer.Status)
	}
	return nil
}
