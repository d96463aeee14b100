package harness

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The docker command has the images, but testcontainers may reach another daemon. Each case runs
// in a child process, because testcontainers looks for its daemon only once.
func TestDockerBackendNeedsImagesInTestcontainers(t *testing.T) {
	if want := Backend(os.Getenv("WANT_BACKEND")); want != "" {
		if got := CurrentBackend(t); got != want {
			t.Errorf("got the backend %s, want %s", got, want)
		}
		return
	}

	test, dir := t.Name(), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "docker"), []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for want, status := range map[Backend]int{Docker: http.StatusOK, Process: http.StatusNotFound} {
		t.Run(string(want), func(t *testing.T) {
			daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, "/images/") {
					w.WriteHeader(status)
				}
				_, _ = io.WriteString(w, "{}")
			}))
			defer daemon.Close()

			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$")
			cmd.Env = []string{
				"WANT_BACKEND=" + string(want),
				"DOCKER_HOST=tcp://" + daemon.Listener.Addr().String(),
				"PATH=" + dir,
				"HOME=" + dir,
			}
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
