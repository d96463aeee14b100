package tokencheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/internal/logsafe"
	"signet/internal/tlsutil"
	"signet/vaultkeys"
)

// A keySet is a JWKS, or the reason why none could be read.
type keySet struct {
	name string
	keys []jose.JSONWebKey
	err  error
}

// fetchKeys reads the complete JWKS or, because some gateways do not serve that document,
// the standard one.
func (c *Config) fetchKeys(ctx context.Context) (set keySet) {
	for _, set.name = range []string{vaultkeys.CompleteJWKS, vaultkeys.StandardJWKS} {
		if set.keys, set.err = c.fetchJWKS(ctx, set.name); set.err == nil {
			break
		}
	}
	return set
}

func (c *Config) fetchJWKS(ctx context.Context, name string) ([]jose.JSONWebKey, error) {
	r, err := c.get(ctx, "/.well-known/"+name, "")
	if err != nil {
		return nil, err
	}

	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	_ = json.Unmarshal(r.body, &set) // leaves Keys nil
	if r.status != http.StatusOK || set.Keys == nil {
		return nil, r.unexpected(name)
	}
	if len(set.Keys) == 0 { // the deployment has only HS256 keys
		return nil, nil
	}

	keys, err := jws.ParseOwnKeys(r.body)
	if err != nil {
		return nil, fmt.Errorf("%s %w", name, err)
	}
	return keys, nil
}

// A verification is what /v1/verify revealed about a token.
type verification struct {
	verdict   Verdict // empty if the response decides nothing
	active    bool    // the token is known to be genuine, current and not revoked
	requestID string
	err       error // why there is no response from Signet
}

func (c *Config) verify(ctx context.Context, t *token) verification {
	if t.issuer != c.Issuer {
		return verification{err: errors.New("the token was not sent, because it names another issuer")}
	}
	if len(t.audience) == 0 {
		return verification{err: errors.New("the token was not sent, because it has no audience")}
	}

	query := url.Values{"audience": {cmp.Or(c.Audience, t.audience[0])}}
	if len(c.Scopes) > 0 {
		query.Set("scope", strings.Join(c.Scopes, " "))
	}
	r, err := c.get(ctx, "/v1/verify?"+query.Encode(), t.compact)
	if err != nil {
		return verification{err: err}
	}

	v := verification{requestID: logsafe.Text(r.header.Get("X-Request-Id"))}
	// The status alone proves nothing, because it may come from a gateway. Signet checks the
	// binding and the scope only after it has found the token active.
	challenge := r.header.Get("WWW-Authenticate")
	hasCode := func(code string) bool {
		return strings.Contains(challenge, `realm="signet"`) && strings.Contains(challenge, `error="`+code+`"`)
	}
	switch {
	case r.status == http.StatusNoContent && r.header.Get("Signet-Subject") != "":
		v.verdict, v.active = Accepted, true
	case hasCode("insufficient_scope"):
		v.verdict, v.active = Rejected, true
	case hasCode("invalid_dpop_proof"):
		v.active = true
	case !hasCode("invalid_token"):
		v.err = r.unexpected("/v1/verify")
	case !t.hasCertificate(): // a missing certificate has the same code
		v.verdict = Rejected
	}
	return v
}

type response struct {
	status int
	header http.Header
	body   []byte
}

func (r *response) unexpected(endpoint string) error {
	switch r.status / 100 {
	case 3:
		return fmt.Errorf("%s returned a redirect (%d), which is not followed; pass Signet's own address with --url", endpoint, r.status)
	case 5:
		return fmt.Errorf("%s returned %d; retry, or ask Signet's operator to check its status page", endpoint, r.status)
	}
	return fmt.Errorf("%s returned an unexpected response (%d); if a gateway blocks it, pass Signet's own address with --url", endpoint, r.status)
}

// get requests a path from Signet, with a bearer token unless that is empty.
func (c *Config) get(ctx context.Context, path, bearer string) (*response, error) {
	const timeout = 10 * time.Second // Signet responds within 4s

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	base := strings.TrimRight(cmp.Or(c.URL, c.Issuer), "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
	if err != nil {
		return nil, err
	}
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}

	resp, err := c.do(req)
	if certErr, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return nil, fmt.Errorf("the certificate of %s is not trusted: %w; %s", base, certErr.Err, tlsutil.Remedy(certErr, "pass the PEM file of its CA with --ca-cert"))
	}
	if err != nil { // a *url.Error, which repeats the whole URL
		return nil, fmt.Errorf("%s is unreachable: %w; check the address, or pass another with --url", base, errors.Unwrap(err))
	}
	defer resp.Body.Close() //nolint:errcheck // read-only

	body, err := io.ReadAll(io.LimitReader(resp.Body, jws.MaxKeysSize+1)) // the JWKS is the largest response
	if err != nil {
		return nil, fmt.Errorf("reading the response from %s: %w", base, err)
	}
	if len(body) > jws.MaxKeysSize {
		return nil, fmt.Errorf("the response from %s %w", base, jws.ErrKeysTooLarge)
	}
	return &response{status: resp.StatusCode, header: resp.Header, body: body}, nil
}

// do sends req. It also accepts a certificate for the issuer's host, because that is what a
// port-forward presents.
func (c *Config) do(req *http.Request) (*http.Response, error) {
	resp, err := c.Client.Do(req)
	transport, ok := c.Client.Transport.(*http.Transport)
	issuer, _ := url.Parse(c.Issuer)
	if !errors.As(err, new(x509.HostnameError)) || !ok || issuer == nil {
		return resp, err
	}
	transport = transport.Clone()
	transport.TLSClientConfig.ServerName = issuer.Hostname()
	client := *c.Client
	client.Transport = transport
	return client.Do(req)
}
