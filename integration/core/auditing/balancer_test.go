package auditing_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/integration/harness"
)

// TestBalancer runs three replicas behind HAProxy, configured as in deploy/haproxy. It
// fills the disks that hold their issuance records, which prevents the replicas from
// signing. When one disk is full, HAProxy must route around the affected replica without
// callers noticing. When two are full, it must find the third replica. When all are full, it
// must still serve the JWKS and introspection.
func TestBalancer(t *testing.T) {
	t.Parallel()
	// Each records file is a symlink to a file on the replica's own disk.
	recordsDir := t.TempDir()
	disks := []string{smallDisk(t, "1m"), smallDisk(t, "4m"), smallDisk(t, "4m")}
	for i, disk := range disks {
		name := "signet-" + strconv.Itoa(i) + ".yaml.jsonl"
		if err := os.Symlink(filepath.Join(disk, name), filepath.Join(recordsDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	stack := harness.New(t, &harness.Options{Replicas: 3, Times: &steadyKeyTimes, LogLevel: "warn", Records: recordsDir})
	balancer := harness.StartBalancer(t, stack.Signet(0), stack.Signet(1), stack.Signet(2))

	grant := url.Values{"grant_type": {"client_credentials"}}
	post := func(path string, form url.Values) (status int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, balancer.URL+path, strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.SetBasicAuth(stack.Demo.ID, stack.Demo.Secret)
		return statusOf(t, req)
	}
	requestToken := func() (status int) { return post("/oauth2/token", grant) }
	requestJWKS := func() (status int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, balancer.URL+"/.well-known/jwks.json", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		return statusOf(t, req)
	}
	cannotSign := func(replica int) bool {
		r, err := stack.Signet(replica).TryPost("/oauth2/token", stack.Demo, grant)
		return err == nil && r.Status == http.StatusServiceUnavailable
	}

	harness.Eventually(t, time.Minute, "the load balancer serves requests", func() bool {
		return requestToken() == http.StatusOK && requestJWKS() == http.StatusOK
	})

	fillDisk(t, disks[0])
	harness.Eventually(t, time.Minute, "the first replica cannot sign", func() bool { return cannotSign(0) })
	failures := 0
	for range 500 {
		start := time.Now()
		if status := requestToken(); status != http.StatusOK {
			t.Logf("got status %d after %v", status, time.Since(start))
			failures++
		}
	}
	if failures > 0 {
		t.Errorf("%d of 500 token requests failed\n%s", failures, balancer.Log())
	}

	fillDisk(t, disks[1])
	harness.Eventually(t, time.Minute, "the second replica cannot sign", func() bool { return cannotSign(1) })
	harness.Eventually(t, time.Minute, "the load balancer reaches the third replica", func() bool { return requestToken() == http.StatusOK })

	fillDisk(t, disks[2])
	harness.Eventually(t, time.Minute, "no replica can sign", func() bool { return cannotSign(2) })
	harness.Eventually(t, time.Minute, "the load balancer notices", func() bool {
		return strings.Contains(balancer.Log(), "backend 'tokens' has no server available")
	})
	if status := post("/oauth2/introspect", url.Values{"token": {"unknown"}}); status != http.StatusOK {
		t.Errorf("introspection: got status %d, want 200", status)
	}
	if status := requestToken(); status != http.StatusServiceUnavailable {
		t.Errorf("token request: got status %d, want 503", status)
	}
	if status := requestJWKS(); status != http.StatusOK {
		t.Errorf("JWKS request: got status %d, want 200", status)
	}
}

// A replica that is shutting down still passes the signing check, and one that cannot sign
// is still ready. Neither may receive token requests while another replica can serve them.
func TestBalancerNeedsBothChecks(t *testing.T) {
	t.Parallel()
	const served = http.StatusAccepted
	replica := func(failedCheck string, status int) *harness.Signet {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case failedCheck:
				w.WriteHeader(http.StatusServiceUnavailable)
			case "/oauth2/token":
				w.WriteHeader(status)
			}
		}))
		t.Cleanup(server.Close)
		return &harness.Signet{URL: server.URL, OpsURL: server.URL}
	}
	balancer := harness.StartBalancer(t, replica("/readyz", http.StatusOK), replica("/readyz/sign", http.StatusOK), replica("", served))
	harness.Eventually(t, 30*time.Second, "requests go to the third replica", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, balancer.URL+"/oauth2/token", http.NoBody)
		return err == nil && statusOf(t, req) == served
	})
}

// statusOf sends req and returns the response status, or 0 on a transport error.
func statusOf(t *testing.T, req *http.Request) int {
	t.Helper()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0 // the balancer may not be listening yet
	}
	defer resp.Body.Close() //nolint:errcheck // the body was only read
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Error(err)
	}
	return resp.StatusCode
}

// fillDisk uses up all free space on dir's file system.
func fillDisk(t *testing.T, dir string) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // the content of the file does not matter
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
}
