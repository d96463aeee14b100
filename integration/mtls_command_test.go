package integration_test

import (
	"strings"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
	"signet/testutil/polltest"
)

// `signet token` finds the mutual TLS listener in the metadata, and `signet client list` then
// shows the certificate's use.
func TestMutualTLSCommands(t *testing.T) {
	t.Parallel()
	s := newMTLSStack(t)
	request := func(client string, wantCode int) (stdout, stderr string) {
		t.Helper()
		certificate := s.ca.Issue(t, spiffeID(client))
		result := integration.Command{}.Run(t, "token", "--issuer", s.Signet(0).URL, "--ca-cert", s.serverCert, "--client", "billing",
			"--cert", filetest.New(t, "cert.pem", certificate.PEM()), "--key", filetest.New(t, "key.pem", certificate.KeyPEM(t))).Want(t, wantCode)
		return result.Stdout, result.Stderr
	}
	if token, _ := request("billing", 0); strings.Count(token, ".") != 2 {
		t.Errorf("got %q, want a JWT", token)
	}
	if _, stderr := request("orders", 1); !strings.Contains(stderr, "invalid_client") {
		t.Errorf("with another client's certificate: got %q, want invalid_client", stderr)
	}
	polltest.Until(t, time.Minute, "the certificate's use is listed", func() bool {
		listed := integration.Command{}.Run(t, "client", "list", "--config", s.Config(0)).Want(t, 0).Stdout
		return strings.Contains(listed, "certificate "+spiffeID("billing")+"  20")
	})
}
