package tokencmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/jws"
	"signet/internal/regularfile"
	"signet/internal/tlsutil"
	"signet/internal/waiting"
)

// podVolume has the lines of a pod's YAML that make Kubernetes give the pod a token for Signet. %s
// stands for Signet's issuer.
const podVolume = `  containers:
    - volumeMounts: [{name: signet, mountPath: /var/run/secrets/signet, readOnly: true}]
  volumes:
    - name: signet
      projected: {sources: [{serviceAccountToken: {path: token, audience: "%s"}}]}`

// New returns the command `signet token`.
func New() *cobra.Command {
	var o tokenRequest
	var out string
	cmd := &cobra.Command{
		Use:   "token --issuer URL",
		Short: "Get an access token for the workload that this runs in",
		Long: `Get an access token for the workload in which this command runs, and print it.

The workload authenticates by an assertion of its platform, or as a client with a
secret. By default, the file that Kubernetes gives a pod has a token for the API
server of Kubernetes, which is not sent to Signet. These lines give a pod a token for
Signet, too. Name its file with --assertion-file /var/run/secrets/signet/token:

` + fmt.Sprintf(podVolume, "https://tokens.example.com") + `

With --out, the command keeps a fresh token in a file, for programs that read it
there. It runs until a signal ends it, and renews the token after about half of its
life. While Signet cannot be reached, the file stays as it is. The file is replaced
as a whole. Only its owner may read a new file, and an existing file keeps its
readers. In containers, mount the file's directory, because a file that is mounted
alone cannot be replaced.

With --jwt, the command gets a JWT for another server, such as GitHub, instead of an
access token. Signet's configuration names these JWTs.`,
		Example: `  signet token --issuer https://tokens.example.com --audience https://billing.example.com

  signet token --issuer https://tokens.example.com --client orders --client-secret-file secret --out /run/orders/token

  signet token --issuer https://tokens.example.com --client release --client-secret-file secret --jwt release-bot`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.assertionGiven = cmd.Flags().Changed("assertion-file")
			// With an empty name, the command would get an access token of Signet. The user would then send
			// the access token to the other server.
			if cmd.Flags().Changed("jwt") && o.jwt == "" {
				return cli.Usagef("--jwt is empty: name one of the configuration's jwts, such as release-bot")
			}
			if err := o.check(); err != nil {
				return err
			}
			if out != "" {
				if cli.IsSameFile(out, o.secretFile) || cli.IsSameFile(out, o.assertionFile) {
					return cli.Usagef("--out names the file that proves who this is: the token would replace it")
				}
				return keepToken(cmd, &o, out)
			}
			token, _, err := o.get(cmd.Context())
			if err != nil {
				return err
			}
			_, err = io.WriteString(cmd.OutOrStdout(), token+"\n")
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.issuer, "issuer", "", "where Signet is, such as https://tokens.example.com (required)")
	flags.StringArrayVar(&o.audiences, "audience", nil, "who the token is for (default: the client's first audience); may repeat")
	flags.StringArrayVar(&o.scopes, "scope", nil, "what it is for (default: the client's own scopes); may repeat")
	flags.StringVar(&o.jwt, "jwt", "", "the name of a JWT for another server")
	flags.StringVar(&o.assertionFile, "assertion-file", "/var/run/secrets/kubernetes.io/serviceaccount/token", "a JWT of the platform that says who this is; read anew each time")
	flags.StringVar(&o.client, "client", "", "the client's id: with a secret, or if an assertion proves several clients")
	flags.StringVar(&o.secretFile, "client-secret-file", "", "the file with its secret, instead of an assertion; read anew each time")
	flags.StringVar(&o.caCert, "ca-cert", "", "a PEM file of the authorities that may vouch for Signet (default: the system's)")
	flags.StringVar(&out, "out", "", "the file to keep a fresh token in")
	cli.RequireFlags(cmd, "issuer")
	return cmd
}

// keepToken writes a token into a file, and replaces it with a fresh one before it expires, until a
// signal ends ctx.
//
// Before the first token, keepToken returns an error unless it is an outage, because the command
// line may be wrong. After the first token, it tries again after every error: the command line has
// worked, so somebody may repair what has changed since.
func keepToken(cmd *cobra.Command, o *tokenRequest, out string) error {
	ctx := cmd.Context()
	written := false
	failures := 0 // since the last success
	for {
		life, err := writeToken(ctx, o, out)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // a signal is how this command ends
		}
		if err != nil && !written && !errors.Is(err, errAway) {
			return err
		}
		var pause time.Duration
		if err != nil {
			pause = retryAfter(failures)
			failures++
			cmd.PrintErrf("signet: %v; %s stays as it is, and the next try is in %v\n", err, out, pause.Round(time.Millisecond))
		} else {
			pause = renewAfter(life)
			if !written || failures > 0 {
				cmd.PrintErrf("signet: %s has a fresh token\n", out)
			}
			written = true
			failures = 0
		}
		if !waiting.Pause(ctx, pause) {
			return nil
		}
	}
}

// writeToken gets a token and writes it into the file out. It writes no newline after the token,
// because some programs would take the newline for a part of the token.
func writeToken(ctx context.Context, o *tokenRequest, out string) (life time.Duration, err error) {
	token, life, err := o.get(ctx)
	if err != nil {
		return 0, err
	}
	return life, regularfile.Rewrite(out, func(w io.Writer) error {
		_, err := io.WriteString(w, token)
		return err
	})
}

// renewAfter returns the time after which to replace a token: a half to two thirds of its life.
// During the rest of its life Signet may be down without harm. The time is random, so that
// workloads that started together do not all ask Signet at the same moment.
func renewAfter(life time.Duration) time.Duration {
	return life/2 + rand.N(life/6+1) //nolint:gosec // G404: it is no secret
}

// retryAfter returns the pause after a failed try. failures is the number of failures in a row
// before that try. The longest pause is 1 s, then 2 s, 4 s and so on, up to a minute. A random part
// of up to a half is taken off, so that workloads do not all try again at the same moment.
func retryAfter(failures int) time.Duration {
	doublings := min(failures, 6) // 2^6 s is more than the limit of a minute
	longest := min(time.Second<<doublings, time.Minute)
	return longest - rand.N(longest/2) //nolint:gosec // G404: it is no secret
}

// tokenRequest is what a workload asks Signet for, and how it proves who it is: by a secret if
// secretFile is set, or else by an assertion.
type tokenRequest struct {
	issuer, caCert string

	audiences, scopes []string
	jwt               string // the profile of a JWT for another server; "" = an access token

	assertionFile  string
	assertionGiven bool // --assertion-file was given; false = assertionFile is the default
	client         string
	secretFile     string
}

// The same request may succeed later, although nobody has changed anything.
var errAway = errors.New("no token from Signet")

func (o *tokenRequest) check() error {
	if !isIssuerURL(o.issuer) {
		return cli.Usagef("--issuer must be the URL of Signet's issuer, such as https://tokens.example.com")
	}
	if o.secretFile != "" && (o.client == "" || o.assertionGiven) {
		return cli.Usagef("--client-secret-file belongs to a --client, and takes the place of --assertion-file")
	}
	if o.jwt == "" {
		return nil
	}
	hasAudienceOrScope := len(o.audiences)+len(o.scopes) > 0
	clientByAssertion := o.client != "" && o.secretFile == ""
	if hasAudienceOrScope || clientByAssertion {
		return cli.Usagef("--jwt goes with neither --audience nor --scope, for Signet's configuration says all of it, and with --client only beside --client-secret-file")
	}
	return nil
}

func isIssuerURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && !strings.ContainsAny(text, "?#")
}

// get asks Signet for a token. life is how long the token is still valid. Platforms replace the
// files of assertions and secrets, so get reads them at each call.
func (o *tokenRequest) get(ctx context.Context) (token string, life time.Duration, err error) {
	proof, err := o.readProof()
	if err != nil {
		return "", 0, fmt.Errorf("%w; name another file with --assertion-file, or --client and --client-secret-file; a pod gets /var/run/secrets/signet/token by\n"+podVolume, err, o.issuer)
	}
	client, err := tlsutil.NewClient(o.caCert)
	if err != nil {
		return "", 0, fmt.Errorf("--ca-cert: %w", err)
	}
	const timeout = 10 * time.Second // Signet answers within 4 s
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := o.newHTTPRequest(ctx, proof)
	if err != nil {
		return "", 0, err
	}
	resp, err := client.Do(req)
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "", 0, fmt.Errorf("the certificate of %s is not trusted: %w; %s", o.issuer, bad.Err, tlsutil.Remedy(bad, "name the file of its authority with --ca-cert"))
	}
	if err != nil {
		return "", 0, fmt.Errorf("%w: %w; see whether --issuer is right and can be reached from here", errAway, err)
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return "", 0, fmt.Errorf("%w: the answer of %s broke off: %w", errAway, o.endpoint(), err)
	}
	return readResponse(o.endpoint(), resp.StatusCode, body)
}

// readProof reads the client's secret or the assertion.
//
// Without --assertion-file, readProof reads the default file of Kubernetes. That file may have a
// token for another server, such as the API server of Kubernetes. Signet must not get such a token,
// so readProof returns an error then.
func (o *tokenRequest) readProof() (string, error) {
	if o.secretFile != "" {
		secret, err := config.Secret{File: o.secretFile}.Read()
		return strings.TrimSpace(secret), err // no secret begins with a blank
	}
	proof, err := o.readAssertion()
	if err != nil {
		return "", err
	}
	isDefaultFile := !o.assertionGiven
	if isDefaultFile && !hasAudience(proof, o.issuer) {
		return "", fmt.Errorf("%s is not for %s, and was not sent", o.assertionFile, o.issuer)
	}
	return proof, nil
}

// readAssertion finds the assertion in the whole answer of a platform too, as GitHub gives it.
func (o *tokenRequest) readAssertion() (string, error) {
	file := config.Secret{File: o.assertionFile}
	text, err := file.ReadLines()
	if err != nil {
		return "", err
	}
	found := jws.Find(text)
	switch len(found) {
	case 0: // Signet says what is wrong with the text
		text, err = file.Read()
		return strings.TrimSpace(text), err
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%s has %d JWTs, and none was sent: keep only the one that says who this is", o.assertionFile, len(found))
}

// endpoint returns the URL for an access token, or for a JWT for another server if --jwt names one.
func (o *tokenRequest) endpoint() string {
	issuer := strings.TrimRight(o.issuer, "/")
	if o.jwt != "" {
		return issuer + "/v1/jwts/" + url.PathEscape(o.jwt)
	}
	return issuer + "/oauth2/token"
}

// newHTTPRequest returns the request to the endpoint. A secret is always sent in the Authorization
// header (RFC 6749 section 2.3.1). An assertion is sent in that header if the request is for a JWT
// for another server, and in the form if it is for an access token.
func (o *tokenRequest) newHTTPRequest(ctx context.Context, proof string) (*http.Request, error) {
	body := "" // the endpoint for JWTs takes no parameters
	if o.jwt == "" {
		body = o.form(proof).Encode()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, o.endpoint(), strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	switch {
	case o.secretFile != "":
		req.SetBasicAuth(url.QueryEscape(o.client), url.QueryEscape(proof))
	case o.jwt != "":
		req.Header.Set("Authorization", "Bearer "+proof)
	}
	return req, nil
}

// form returns the form for the token endpoint. The form contains the assertion (RFC 7523 section
// 2.2), but never a secret.
func (o *tokenRequest) form(proof string) url.Values {
	form := url.Values{
		"grant_type": {"client_credentials"},
		"audience":   o.audiences,
		"scope":      {strings.Join(o.scopes, " ")},
	}
	if o.secretFile == "" {
		form.Set("client_id", o.client) // an empty parameter counts as none
		form.Set("client_assertion", proof)
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
	}
	return form
}

// hasAudience reports whether issuer is the only audience of a JWT. Signet accepts no other
// assertions.
func hasAudience(text, issuer string) bool {
	token, err := jws.Parse(text)
	if err != nil {
		return false
	}
	var audience jwt.Audience
	jws.Decode(token.Claims, map[string]any{"aud": &audience})
	return len(audience) == 1 && strings.TrimRight(audience[0], "/") == strings.TrimRight(issuer, "/")
}

// readResponse returns the token in a response, or an error that says why there is none. It reads
// the responses of both endpoints: the token endpoint (RFC 6749 sections 5.1 and 5.2), and the
// endpoint for JWTs for other servers, whose errors have the form of RFC 9457.
func readResponse(endpoint string, status int, body []byte) (token string, life time.Duration, err error) {
	var response struct {
		AccessToken string `json:"access_token"` // of the token endpoint
		JWT         string `json:"jwt"`          // of the endpoint for JWTs
		ExpiresIn   int64  `json:"expires_in"`

		Error       string `json:"error"`
		Description string `json:"error_description"` // of the token endpoint
		Detail      string `json:"detail"`            // of the endpoint for JWTs
	}
	err = json.Unmarshal(body, &response)
	token = cmp.Or(response.AccessToken, response.JWT)
	validLife := response.ExpiresIn > 0 && response.ExpiresIn < math.MaxInt32 // so that it fits into a time.Duration
	if status == http.StatusOK && err == nil && token != "" && validLife {
		return token, time.Duration(response.ExpiresIn) * time.Second, nil
	}
	description := cmp.Or(response.Description, response.Detail, http.StatusText(status))
	switch {
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests:
		return "", 0, fmt.Errorf("%w: %s answered %d: %q", errAway, endpoint, status, description)
	case err != nil || response.Error == "" || status == http.StatusNotFound: // Signet answers 404 at a path without an endpoint
		return "", 0, fmt.Errorf("%s answered %d, and not as a token endpoint does: --issuer must be Signet's own URL, and --jwt needs Signet 0.3.0 or newer", endpoint, status)
	}
	return "", 0, fmt.Errorf("%s refused with %q: %q; see the client's entry in clients.yaml, and whether it is this workload's", endpoint, response.Error, description)
}
