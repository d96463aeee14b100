package packaging

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestSignetDev installs signet-dev in each format on a host without Signet. With an empty
// environment, and therefore without Go, it must answer the requests in docs/integrate/signet-dev.md.
func TestSignetDev(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/integrate/signet-dev.md")
	// Each function returns the path of the program, and of the directory with the licenses.
	for format, install := range map[string]func(*host) (program, licenses string){
		"deb": func(h *host) (string, string) {
			h.dpkg("--install", debPath(h.t, "signet-dev"))
			return "usr/bin/signet-dev", "usr/share/doc/signet-dev/licenses"
		},
		"rpm": func(h *host) (string, string) {
			h.rpm("--install", rpmPath(h.t, "signet-dev"))
			return "usr/bin/signet-dev", "usr/share/doc/signet-dev/licenses"
		},
		"archive": func(h *host) (string, string) {
			name := fmt.Sprintf("signet-dev-%s-linux-%s", testutil.Version(h.t), runtime.GOARCH)
			commands := strings.ReplaceAll(page.BlockWith(h.t, "tar -x"), "amd64", runtime.GOARCH)
			if want := "tar -xzf " + name + ".tar.gz\n" + name + "/signet-dev\n"; commands != want {
				h.t.Errorf("the manual has the commands\n%swant\n%s", commands, want)
			}
			if out, err := exec.CommandContext(h.t.Context(), "tar", "-xzf", distFile(h.t, name+".tar.gz"), "-C", h.root).CombinedOutput(); err != nil {
				h.t.Fatalf("%v\n%s", err, out)
			}
			return name + "/signet-dev", name + "/licenses"
		},
	} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			h := newEmptyHost(t)
			program, licenses := install(h)
			if h.has("usr/bin/signet") {
				t.Error("the package contains /usr/bin/signet, so it conflicts with the signet package")
			}
			for _, module := range []string{"github.com/alicebob/miniredis/v2", "github.com/labstack/echo/v4"} { // one from each binary
				if found, _ := filepath.Glob(h.path(licenses + "/" + module + "@*/LICENSE")); len(found) != 1 {
					t.Errorf("the license of %s is missing", module)
				}
			}

			// The program runs outside the host, because it needs /proc to find its directory.
			issuer := "http://" + harness.FreeAddr(t)
			server := harness.StartChild(t, "signet-dev", "env", "-i", "TMPDIR="+h.path("tmp"), "SIGNET_DEV_ISSUER="+issuer, h.path(program))
			harness.Eventually(t, time.Minute, "signet-dev is ready", func() bool {
				if server.Exited() {
					t.Fatalf("signet-dev exited:\n%s", server.Log())
				}
				return strings.Contains(server.Log(), "signet-dev is ready")
			})
			requests := page.BlockWith(t, "grant_type=client_credentials", "http://localhost:8080", issuer)
			out, err := exec.CommandContext(t.Context(), "sh", "-ec", requests).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if n := strings.Count(string(out), `"access_token":"ey`); n != 2 {
				t.Errorf("got %d access tokens, want 2:\n%s", n, out)
			}
			if !strings.Contains(string(out), `"refresh_token":"sgr_`) {
				t.Errorf("got no refresh token:\n%s", out)
			}
			server.Stop(t)
		})
	}
}
