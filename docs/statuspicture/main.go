// Command statuspicture regenerates docs/status.png, a screenshot of the status page. It
// needs Chromium and the Signet instance that "make run" starts. It first requests some
// tokens and rotates the key so that the page has something to show. Run it from the
// repository root:
//
//	. .devstack/env && go run ./docs/statuspicture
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
	if err := takePicture(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "statuspicture:", err)
		os.Exit(1)
	}
}

func takePicture(ctx context.Context) error {
	if os.Getenv("SIGNET_OPS_URL") == "" {
		return errors.New("SIGNET_OPS_URL is not set: start `make run`, then run `. .devstack/env`")
	}
	if err := requestTokens(ctx); err != nil {
		return err
	}
	if err := run(ctx, "bin/signet", "keys", "rotate", "--config", os.Getenv("SIGNET_CONFIG"), "--ring", os.Getenv("SIGNET_RING"), "--yes"); err != nil {
		return err
	}
	statusURL := os.Getenv("SIGNET_OPS_URL") + "/status"
	if err := awaitNewKey(ctx, statusURL); err != nil {
		return err
	}
	picture, err := screenshot(ctx, statusURL)
	if err != nil {
		return err
	}
	return os.WriteFile("docs/status.png", picture, 0o644) //nolint:gosec // G306: the manual is public
}

func requestTokens(ctx context.Context) error {
	form := url.Values{
		"grant_type": {"client_credentials"}, "client_id": {os.Getenv("SIGNET_CLIENT_ID")}, "client_secret": {os.Getenv("SIGNET_CLIENT_SECRET")},
	}
	for range 400 {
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
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(form.Encode())) //nolint:gosec // G704: the user supplies the URL
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(request) //nolint:gosec // G704: as above
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", address, response.Status)
	}
	return io.ReadAll(response.Body)
}

// screenshot returns a PNG image of the top of the page at address.
func screenshot(ctx context.Context, address string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "signet-status")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "status.png")
	err = run(ctx, "chromium", "--headless", "--no-sandbox", "--hide-scrollbars", "--window-size=1280,820",
		"--user-data-dir="+dir, "--screenshot="+path, address)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path) //nolint:gosec // G304: created above
}

func run(ctx context.Context, program string, args ...string) error {
	if output, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil { //nolint:gosec // G204: the programs are named above
		return fmt.Errorf("%s: %w\n%s", program, err, output)
	}
	return nil
}
