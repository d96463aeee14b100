package manual

import (
	"fmt"
	"net"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/internal/shellword"
	"signet/testutil/doctest"
)

// loginSection is the heading under which docs/integrate/login.md shows how to run the login service.
const loginSection = "Run the example login service"

// A LoginService is a running docs/examples/login.
type LoginService struct {
	*harness.Child

	Address string
}

// StartLoginService starts the example login service with the commands in docs/integrate/login.md. The
// service authenticates to the first replica as stack.Demo, with the given secret.
func StartLoginService(t *testing.T, stack *harness.Stack, clientSecret string) LoginService {
	t.Helper()
	address := harness.FreeAddr(t)
	program := harness.Build(t, "login-example", "./docs/examples/login")
	env := fmt.Sprintf("export SIGNET_URL=%s SIGNET_CLIENT_ID=%s SIGNET_CLIENT_SECRET=%s", stack.Signet(0).URL, stack.Demo.ID, clientSecret)
	commands := doctest.Read(t, "docs/integrate/login.md").Code(t, loginSection, 0,
		". .devstack/env", env, "127.0.0.1:8090", address, "go run ./docs/examples/login", "exec "+shellword.Quote(program))
	service := LoginService{Child: harness.StartChild(t, "login", "sh", "-ec", commands), Address: address}
	harness.Eventually(t, time.Minute, "the login service listens", func() bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
	return service
}
