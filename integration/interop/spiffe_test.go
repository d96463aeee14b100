package interop

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
)

const (
	signetID = "spiffe://example.com/signet"
	ordersID = "spiffe://example.com/shop/orders"
)

// issueSVID returns an X.509-SVID, which is valid for both client and server authentication.
func issueSVID(t *testing.T, ca *pemtest.Certificate, id string) *pemtest.Certificate {
	t.Helper()
	return ca.Issue(t, id, func(c *x509.Certificate) {
		c.BasicConstraintsValid = true
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	})
}

// TestX509SVID checks that a workload can authenticate with an X.509-SVID. An intermediate
// CA issues the SVIDs for both Signet and the workload, as happens when SPIRE has an
// upstream authority.
func TestX509SVID(t *testing.T) {
	t.Parallel()
	root := pemtest.NewCA(t)
	ca := root.Intermediate(t)
	server, address := issueSVID(t, ca, signetID), harness.FreeAddr(t)
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ",
		address, "https://"+address, testutil.TempFile(t, "svid.pem", server.PEM()), testutil.TempFile(t, "svid-key.pem", server.KeyPEM(t)))
	stack := harness.New(t, &harness.Options{
		Clients: fmt.Sprintf("  - {id: orders, certificates: [{ca_cert: %q, uri: %q}], grants: [client_credentials], audiences: [https://api.example.com]}\n",
			testutil.TempFile(t, "bundle.pem", root.PEM()), ordersID),
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
	})
	serverID := spiffeid.RequireFromString(signetID)
	bundle := x509bundle.FromX509Authorities(serverID.TrustDomain(), root.Chain)

	requestToken := func(id string) (*oauth2.Token, error) {
		certificate := issueSVID(t, ca, id)
		svid, err := x509svid.Parse([]byte(certificate.PEM()), []byte(certificate.KeyPEM(t)))
		if err != nil {
			t.Fatal(err)
		}
		transport := &http.Transport{TLSClientConfig: tlsconfig.MTLSClientConfig(svid, bundle, tlsconfig.AuthorizeID(serverID))}
		defer transport.CloseIdleConnections()
		config := clientcredentials.Config{ClientID: "orders", TokenURL: "https://" + address + "/oauth2/token"}
		return config.Token(context.WithValue(t.Context(), oauth2.HTTPClient, &http.Client{Transport: transport, Timeout: 15 * time.Second}))
	}

	token, err := requestToken(ordersID)
	if err != nil {
		t.Fatal(err)
	}
	if !stack.Signet(0).Active(t, stack.Demo, token.AccessToken) {
		t.Error("token is not active")
	}
	_, err = requestToken("spiffe://example.com/shop/billing")
	if retrieveErr, ok := errors.AsType[*oauth2.RetrieveError](err); !ok || retrieveErr.ErrorCode != "invalid_client" {
		t.Errorf("another workload's SVID: got %v, want invalid_client", err)
	}
}
