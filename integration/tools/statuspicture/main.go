// Command statuspicture regenerates docs/status.png, a screenshot of the status page, and
// docs/report.png, one of the audit report's first page. It needs Chromium and a Signet
// instance that "make run" has just started. It requests some tokens, rotates the key and
// adds clients so that the pages have something to show. Run it from the repository root:
//
//	. .devstack/env && go run ./integration/tools/statuspicture
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"signet/internal/wait"
)

func main() {
	if err := takePictures(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "statuspicture:", err)
		os.Exit(1)
	}
}

func takePictures(ctx context.Context) error {
	if os.Getenv("SIGNET_OPS_URL") == "" {
		return errors.New("SIGNET_OPS_URL is not set: start `make run`, then run `. .devstack/env`")
	}
	if err := requestTokens(ctx, os.Getenv("SIGNET_CLIENT_ID"), os.Getenv("SIGNET_CLIENT_SECRET"), 400); err != nil {
		return err
	}
	if _, err := run(ctx, "bin/signet", "keys", "rotate", "--config", os.Getenv("SIGNET_CONFIG"), "--ring", os.Getenv("SIGNET_RING"), "--yes"); err != nil {
		return err
	}
	statusURL := os.Getenv("SIGNET_OPS_URL") + "/status"
	if err := awaitNewKey(ctx, statusURL); err != nil {
		return err
	}
	if err := screenshot(ctx, statusURL, 1250, "docs/status.png"); err != nil {
		return err
	}
	return pictureReport(ctx)
}

func requestTokens(ctx context.Context, clientID, secret string, n int) error {
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {clientID}, "client_secret": {secret}}
	for range n {
		if _, err := fetch(ctx, http.MethodPost, os.Getenv("SIGNET_URL")+"/oauth2/token", form); err != nil {
			return err
		}
	}
	return nil
}

var publishedVersion = regexp.MustCompile(`Version \d+ is published`)

// awaitNewKey waits until the status page shows the new key.
func awaitNewKey(ctx context.Context, statusURL string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for wait.Sleep(ctx, 100*time.Millisecond) {
		page, err := fetch(ctx, http.MethodGet, statusURL, nil)
		if err != nil {
			return err
		}
		if publishedVersion.Match(page) {
			return nil
		}
	}
	return fmt.Errorf("%s does not show the new key", statusURL)
}

func fetch(ctx context.Context, method, address string, form url.Values) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", address, response.Status)
	}
	return io.ReadAll(response.Body)
}

// screenshot saves the top of the page at address as a PNG image of the given height.
func screenshot(ctx context.Context, address string, height int, file string) error {
	dir, err := os.MkdirTemp("", "signet-picture")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "picture.png")
	_, err = run(ctx, "chromium", "--headless", "--no-sandbox", "--hide-scrollbars", fmt.Sprint("--window-size=1280,", height),
		"--user-data-dir="+dir, "--screenshot="+path, address)
	if err != nil {
		return err
	}
	picture, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(file, picture, 0o644)
}

// run runs a program and returns its standard output.
func run(ctx context.Context, program string, args ...string) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s%s", program, err, output, &stderr)
	}
	return output, nil
}
