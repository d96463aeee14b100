package tokencmd

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// echoToken is a handler that responds with an access token whose text describes the
// request.
func echoToken(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // a parse error shows up as a mismatch in the test
	text := fmt.Sprint(r.URL.Path, " ", r.PostForm.Encode(), r.Header.Get("Authorization"))
	if r.TLS != nil {
		text += " " + r.TLS.PeerCertificates[0].DNSNames[0]
	}
	clitest.Respond(http.StatusOK, fmt.Sprintf(`{"access_token":%q,"expires_in":300}`, text))(w, r)
}

func TestTokenWithCertificate(t *testing.T) {
	t.Parallel()
	listener := httptest.NewUnstartedServer(http.HandlerFunc(echoToken))
	listener.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12}
	listener.StartTLS()
	t.Cleanup(listener.Close)
	certificate := pemtest.NewCA(t).Issue(t, "orders.example.com")
	dir := clitest.NewDir(t, map[string]string{
		"cert": certificate.PEM(), "key": certificate.KeyPEM(t), "both": certificate.PEM() + certificate.KeyPEM(t),
		"other-ca": pemtest.NewCA(t).PEM(), "truncated": certificate.PEM() + certificate.KeyPEM(t) + certificate.PEM()[:100],
		"ca": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: listener.Certificate().Raw})),
	})
	metadataFor := func(base string) string {
		return `{"mtls_endpoint_aliases":{"token_endpoint":"` + base + `/oauth2/token"}}`
	}
	validMetadata := metadataFor(listener.URL)

	for _, c := range []struct {
		metadata, flags string
		code            int
		want            string
	}{
		{validMetadata, "--client orders --cert DIR/cert --key DIR/key", clitest.ExitOK, "/oauth2/token client_id=orders&grant_type=client_credentials&scope= orders.example.com\n"},
		{validMetadata, "--jwt bot --cert DIR/both", clitest.ExitOK, "/v1/jwts/bot  orders.example.com\n"},
		{validMetadata, "--client orders --cert DIR/cert", clitest.ExitFailed, "loading --cert and --key: "},
		{validMetadata, "--client orders --cert DIR/both --ca-cert DIR/other-ca", clitest.ExitFailed, "put both in the file"},
		{validMetadata, "--client orders --cert DIR/truncated", clitest.ExitOK, "the certificate is truncated"},
		{"{}", "--client orders --cert DIR/both", clitest.ExitFailed, "requires listen.mtls"},
		{metadataFor(strings.Replace(listener.URL, "https", "http", 1)), "--client orders --cert DIR/both", clitest.ExitFailed, "no https token endpoint"},
		{"<html>", "--client orders --cert DIR/both", clitest.ExitFailed, "without valid metadata"},
		{validMetadata, "--cert DIR/both", clitest.ExitUsage, "--cert requires --client"},
		{validMetadata, "--client orders --cert=", clitest.ExitUsage, "--cert is empty"},
		{validMetadata, "--client orders --key DIR/key", clitest.ExitUsage, "--key requires --cert"},
		{validMetadata, "--client orders --cert DIR/both --assertion-file -", clitest.ExitUsage, "cannot be combined"},
		{validMetadata, "--client orders --cert DIR/cert --key DIR/key --out DIR/key", clitest.ExitUsage, "would overwrite it"},
	} {
		issuer := httptest.NewServer(clitest.Respond(http.StatusOK, c.metadata))
		t.Cleanup(issuer.Close)
		args := append([]string{"token", "--issuer", issuer.URL}, strings.Fields(strings.ReplaceAll(c.flags, "DIR", dir))...)
		if !strings.Contains(c.flags, "--ca-cert") {
			args = append(args, "--ca-cert", dir+"/ca")
		}
		stdout, stderr := signet.Run(t, c.code, args...)
		clitest.WantContains(t, stdout+stderr, c.want)
	}
}

// With --out, a renewal is due as soon as the certificate and its key have both been replaced.
func TestAwaitRenewalNoticesNewCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ca := pemtest.NewCA(t)
		old, renewed := ca.Issue(t, "orders"), ca.Issue(t, "orders")
		r := &tokenRequest{certificate: *old.TLS()}
		const delay = 10 * time.Second
		for name, c := range map[string]struct {
			cert, key *pemtest.Certificate
			want      time.Duration
		}{
			"rewritten":            {old, old, delay},
			"only the certificate": {renewed, old, delay},
			"both":                 {renewed, renewed, certificateCheckInterval},
		} {
			r.certFile, r.keyFile = testutil.WriteIn(t, dir, "cert", c.cert.PEM()), testutil.WriteIn(t, dir, "key", c.key.KeyPEM(t))
			start := time.Now()
			if !r.awaitRenewal(t.Context(), delay) || time.Since(start) != c.want {
				t.Errorf("%s: waited %v, want %v", name, time.Since(start), c.want)
			}
		}
	})
}

func TestTokenReadsAssertionFromStdin(t *testing.T) {
	t.Parallel()
	issuer := newTokenEndpoint(t, echoToken)
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	jwtFor := func(subject string) string {
		return encode(`{"alg":"ES256"}`) + "." + encode(`{"sub":"`+subject+`"}`) + "." + encode(strings.Repeat("s", 64))
	}
	assertion := jwtFor("a")

	for _, c := range []struct {
		stdin, flags string
		code         int
		want         string
	}{
		{assertion + "\n", "", clitest.ExitOK, "client_assertion=" + assertion + "&"},
		{`{"value":"` + assertion + `"}`, "", clitest.ExitOK, "client_assertion=" + assertion + "&"},
		{"", "", clitest.ExitFailed, "contains 0 JWTs"},
		{assertion + "\n" + jwtFor("b"), "", clitest.ExitFailed, "contains 2 JWTs"},
		{strings.Repeat(" ", 1<<20+1), "", clitest.ExitFailed, "exceeds 1 MiB"},
		{assertion, "--out " + t.TempDir() + "/token", clitest.ExitUsage, "--out cannot be combined"},
	} {
		root := signet()
		root.SetIn(strings.NewReader(c.stdin))
		var output strings.Builder

		args := append([]string{"token", "--issuer", issuer, "--assertion-file", "-"}, strings.Fields(c.flags)...)
		if code := cli.Run(t.Context(), root, args, &output, &output); code != c.code {
			t.Errorf("got exit code %d, want %d: %s", code, c.code, &output)
		}
		clitest.WantContains(t, output.String(), c.want)
	}
}
