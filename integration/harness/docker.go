package harness

import (
	"context"
	"os/exec"
	"sync"
	"time"

	"github.com/testcontainers/testcontainers-go"
)

func vaultImage() string { return envOr("VAULT_IMAGE", "hashicorp/vault:1.21") }
func redisImage() string { return envOr("REDIS_IMAGE", "redis:7") }

// dockerAvailable reports whether Docker is running and has the Vault and Redis images. It pulls
// neither, but testcontainers later pulls Ryuk, which removes the containers of a killed test.
//
// Tests use both the docker command and testcontainers. These can reach different daemons, as
// with Colima, because testcontainers ignores Docker contexts.
var dockerAvailable = sync.OnceValue(func() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, image := range []string{vaultImage(), redisImage()} {
		if exec.CommandContext(ctx, "docker", "image", "inspect", image).Run() != nil || !testcontainersHas(ctx, image) {
			return false
		}
	}
	return true
})

// testcontainersHas reports whether testcontainers finds a daemon that has the image.
func testcontainersHas(ctx context.Context, image string) bool {
	defer func() { _ = recover() }() // testcontainers can panic while it looks for the daemon
	client, err := testcontainers.NewDockerClientWithOpts(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = client.Close() }()

	_, err = client.ImageInspect(ctx, image)
	return err == nil
}
