package checklist

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"signet/config"
	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestTLS(t *testing.T) {
	ca := pemtest.NewCA(t)
	anyUsage := func(c *x509.Certificate) { c.ExtKeyUsage = nil }

	for name, test := range map[string]struct {
		certificate, trusted *pemtest.Certificate
		status               int
		issuerSuffix         string
		down                 bool
		want                 Result
		wantText             string
	}{
		"valid":          {want: OK},
		"unknown CA":     {trusted: pemtest.NewCA(t), want: ToDo, wantText: "--ca-cert"},
		"another name":   {certificate: ca.Issue(t, "other.test"), trusted: pemtest.NewCA(t), want: ToDo, wantText: "hostname"},
		"expired":        {certificate: ca.Issue(t, "localhost", pemtest.ExpiresIn(-time.Minute)), want: ToDo, wantText: "renew"},
		"error status":   {status: http.StatusBadGateway, want: ToDo, wantText: "502 Bad Gateway route"},
		"another issuer": {issuerSuffix: "/staging", want: ToDo, wantText: "this issuer's metadata"},
		"no response":    {down: true, want: ToDo, wantText: "serve the issuer URL"},
	} {
		t.Run(name, func(t *testing.T) {
			proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if test.down {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(cmp.Or(test.status, http.StatusOK))
				_, _ = fmt.Fprintf(w, `{"issuer": "https://%s"}`, r.Host+test.issuerSuffix)
			}))

			proxy.TLS = &tls.Config{Certificates: []tls.Certificate{*cmp.Or(test.certificate, ca.Issue(t, "localhost", anyUsage)).TLS()}}
			proxy.StartTLS()
			defer proxy.Close()
			l, cfg := New(), &config.Config{Issuer: strings.Replace(proxy.URL, "127.0.0.1", "localhost", 1)}

			l.CheckTLS(t.Context(), cfg, testutil.TempFile(t, "ca.pem", cmp.Or(test.trusted, ca).PEM()))
			l.Accept([]string{"tls"}) // covers none of these
			l.want(t, "tls", test.want, test.wantText)
		})
	}
}

func TestAcceptTLSCoversOnlyUnreachableURL(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()

	mesh := httptest.NewUnstartedServer(nil)
	mesh.Config.ConnState = func(conn net.Conn, _ http.ConnState) { _ = conn.Close() }
	mesh.Start()
	defer mesh.Close()

	for name, test := range map[string]struct {
		issuer string
		want   Result
	}{
		"connection refused": {"https://127.0.0.1:" + testutil.FreePort(t), Accepted},
		"connection closed":  {"https://" + mesh.Listener.Addr().String(), Accepted},
		"server without TLS": {"https://" + plain.Listener.Addr().String(), ToDo},
		"issuer without TLS": {plain.URL, ToDo},
	} {
		t.Run(name, func(t *testing.T) {
			l := New()
			l.CheckTLS(t.Context(), &config.Config{Issuer: test.issuer}, "")
			l.want(t, "tls", ToDo, "")

			l.Accept([]string{"tls"})
			l.want(t, "tls", test.want, "")
		})
	}
}
