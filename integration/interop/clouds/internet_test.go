package clouds

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
)

// issuer is the iss claim of Signet's tokens. Its host name resolves to Signet on the
// private network and to the JWKS mirror on the internet.
const issuer = "https://tokens.example.com"

// fakeInternet serves every request in process, routing by host and path. The SDKs and the
// fake clouds use it as their http.RoundTripper, so no request leaves the machine,
// regardless of an SDK's default endpoints.
type fakeInternet struct{ *http.ServeMux }

// newFakeInternet returns a fakeInternet whose only host is the issuer's. That host serves
// the files in publicDir.
func newFakeInternet(publicDir string) fakeInternet {
	net := fakeInternet{http.NewServeMux()}
	net.Handle("tokens.example.com/", http.FileServerFS(os.DirFS(publicDir)))
	return net
}

// RoundTrip implements [http.RoundTripper].
func (net fakeInternet) RoundTrip(r *http.Request) (*http.Response, error) {
	// Handlers need Host and Body, which outgoing requests may omit.
	serverReq := r.Clone(r.Context())
	serverReq.Host = r.URL.Host
	if r.Body == nil {
		serverReq.Body = http.NoBody
	}
	defer serverReq.Body.Close() //nolint:errcheck // RoundTrip must close the body
	recorder := httptest.NewRecorder()
	net.ServeHTTP(recorder, serverReq)
	response := recorder.Result()
	response.Request = r
	return response, nil
}

// verify uses OIDC discovery to verify a token and validate its claims, as a cloud provider
// does. It returns the subject.
func (net fakeInternet) verify(ctx context.Context, token, audience string, algorithms ...string) (subject string, err error) {
	ctx = oidc.ClientContext(ctx, &http.Client{Transport: net})
	provider, err := oidc.NewProvider(ctx, issuer)
	if err != nil {
		return "", err
	}
	verifier := provider.VerifierContext(ctx, &oidc.Config{ClientID: audience, SupportedSigningAlgs: algorithms})
	verified, err := verifier.Verify(ctx, token)
	if err != nil {
		return "", err
	}
	return verified.Subject, nil
}

func respond(t *testing.T, w http.ResponseWriter, status int, contentType, body string) {
	t.Helper()
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	if _, err := w.Write([]byte(body)); err != nil {
		t.Error(err)
	}
}
