package service_test

import (
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// TestMutualTLSCommands checks that `signet token` discovers the mutual TLS listener from
// the server metadata, and that `signet client list` then shows when the certificate was
// last used.
func TestMutualTLSCommands(t *testing.T) {
	t.Parallel()
	s := harness.NewMTLSStack(t)
	request := func(client string, wantCode int) (stdout, stderr string) {
		t.Helper()
		certificate := s.CA.Issue(t, harness.SPIFFEID(client))
		result := harness.Command{}.Run(t, "token", "--issuer", s.Signet(0).URL, "--ca-cert", s.ServerCert, "--client", "billing",
			"--cert", testutil.TempFile(t, "cert.pem", certificate.PEM()), "--key", testutil.TempFile(t, "key.pem", certificate.KeyPEM(t))).Want(t, wantCode)
		return result.Stdout, result.Stderr
	}
	if token, _ := request("billing", 0); strings.Count(token, ".") != 2 {
		t.Errorf("got %q, want a JWT", token)
	}
	if _, stderr := request("orders", 1); !strings.Contains(stderr, "invalid_client") {
		t.Errorf("with another client's certificate: got %q, want invalid_client", stderr)
	}
	testutil.PollUntil(t, time.Minute, "client list shows the certificate's last use", func() bool {
		out := harness.Command{}.Run(t, "client", "list", "--config", s.Config(0)).Want(t, 0).Stdout
		// The "20" is the start of the timestamp's year.
		return strings.Contains(out, "certificate "+harness.SPIFFEID("billing")+"  20")
	})
}
