//go:build cluster

// Command workload plays the other programs in the cluster tests' pods, so that the tests need
// no image from a registry.
//
//	workload                        do nothing
//	workload cat FILE               print a file
//	workload untar DIR              extract standard input
//	workload proxy URL              terminate TLS on port 8443, like an Ingress
//	workload status ID:SECRET URL   print the status of a token request
//	workload traffic ID:SECRET URL  request and verify tokens, printing one line for each
package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 0:
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
		defer stop()
		<-ctx.Done()
		return nil
	case len(args) == 2 && args[0] == "cat":
		text, err := os.ReadFile(args[1])
		if err != nil {
			return err
		}
		_, err = os.Stdout.Write(text)
		return err
	case len(args) == 2 && args[0] == "untar":
		return untar(args[1])
	case len(args) == 2 && args[0] == "proxy":
		target, err := url.Parse(args[1])
		if err != nil {
			return err
		}
		return http.ListenAndServeTLS(":8443", "/tls/tls.crt", "/tls/tls.key", httputil.NewSingleHostReverseProxy(target))
	case len(args) == 3 && args[0] == "status":
		status, _, err := requestToken(ctx, http.DefaultClient, args[1], args[2])
		fmt.Println(status)
		return err
	case len(args) == 3 && args[0] == "traffic":
		traffic(ctx, args[1], args[2])
		return nil
	}
	return fmt.Errorf("unknown command %q", args)
}

// untar extracts the regular files of the archive on standard input into dir.
func untar(dir string) error {
	archive := tar.NewReader(os.Stdin)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if header.Typeflag != tar.TypeReg || !filepath.IsLocal(header.Name) {
			continue
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		path := filepath.Join(dir, header.Name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		// A Job may be reading the file that this one replaces.
		part := filepath.Join(dir, ".part")
		if err := os.WriteFile(part, text, 0o644); err != nil {
			return err
		}
		if err := os.Rename(part, path); err != nil {
			return err
		}
	}
}
