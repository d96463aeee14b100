package manual

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

// The signet-dev image, as `make images` builds it and as the manual names it.
const (
	SignetDevImage           = "signet-dev:dev"
	DocumentedSignetDevImage = "registry.example.com/signet-dev"
)

// NeedImage skips the test unless it uses the Docker backend and an image that `make images`
// builds is available.
func NeedImage(t *testing.T, image string) {
	t.Helper()
	harness.OnlyOn(t, harness.Docker)
	harness.Need(t, exec.CommandContext(t.Context(), "docker", "image", "inspect", image).Run() == nil, "the image "+image+" (make images)")
}

// ComposeTimeout bounds a test that uses Docker Compose, excluding cleanup.
const ComposeTimeout = 5 * time.Minute

// A Compose is a Docker Compose project.
type Compose struct {
	Command []string // docker-compose or docker compose, ending in the project's name
	Env     []string
}

// NewCompose returns a project for the given file. The project has a random name, so that
// several projects can run concurrently.
func NewCompose(ctx context.Context, t *testing.T, file string) *Compose {
	t.Helper()
	var command []string
	switch {
	case exec.CommandContext(ctx, "docker-compose", "version").Run() == nil:
		command = []string{"docker-compose"}
	case exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil:
		command = []string{"docker", "compose"}
	default:
		harness.Need(t, false, "docker-compose")
	}
	command = append(command, "--file", file, "--project-name", "signet-test-"+strings.ToLower(rand.Text()[:10]))
	return &Compose{Command: command, Env: os.Environ()}
}

// Up starts the given services, or all services if none are given. When the test ends, the
// project is removed along with its volumes and locally built images.
func (c *Compose) Up(ctx context.Context, t *testing.T, services ...string) {
	t.Helper()
	c.removeAtCleanup(ctx, t)
	if out, err := c.run(ctx, append([]string{"up", "--detach"}, services...)...); err != nil {
		t.Fatalf("docker-compose up: %v\n%s", err, out)
	}
}

func (c *Compose) removeAtCleanup(ctx context.Context, t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		// The test's context is already canceled.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if t.Failed() {
			out, _ := c.run(ctx, "logs", "--no-color")
			t.Logf("the containers' logs:\n%s", out)
		}
		if out, err := c.run(ctx, "down", "--volumes", "--rmi", "local", "--timeout", "5"); err != nil {
			t.Errorf("docker-compose down: %v\n%s", err, out)
		}
	})
}

// run runs a Compose subcommand and returns its output.
func (c *Compose) run(ctx context.Context, args ...string) (string, error) {
	command := slices.Concat(c.Command, args)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = c.Env
	out, err := cmd.CombinedOutput()
	return string(out), err
}
