package package_test

import (
	"strings"
	"testing"

	"signet/testutil"
)

// The Docker guide's signet.yaml has no listen.address, and a published port cannot reach loopback.
func TestImagesListenOnEveryInterface(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"../../Dockerfile", "../images/signet.Dockerfile"} {
		text := string(testutil.ReadFile(t, file))
		if lastStage := text[strings.LastIndex(text, "\nFROM "):]; !strings.Contains(lastStage, "\nENV SIGNET_CONTAINER=true\n") {
			t.Errorf("%s does not set SIGNET_CONTAINER=true", file)
		}
	}
}
