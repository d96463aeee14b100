package server

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/config"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// The monitor logs once when the certificate is about to expire and again when it expires.
// The gauge stays at 1 until the certificate is renewed.
func TestCertificateMonitor(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()

	synctest.Test(t, func(t *testing.T) {
		renew := func() { // the new certificate expires in an hour
			cert, key := pemtest.Pair(t, "a")
			testutil.WriteFile(t, filepath.Join(dir, "cert"), cert)
			testutil.WriteFile(t, filepath.Join(dir, "key"), key)
		}
		renew()
		path := filepath.Join(dir, "signet.yaml")

		testutil.WriteFile(t, path, `issuer: https://tokens.example.com
rings: [{name: a}]
listen: {tls: {cert: cert, key: key}}
vault: {address: "https://vault.example.com", auth: {method: token_file, token_file: token}}
redis: {tls: {}}
`)

		cfg, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var log testutil.LogBuffer
		metrics := prometheus.NewRegistry()

		monitor := newCertificateMonitor(func() config.Certificates { return cfg.Certificates() }, slog.New(slog.NewTextHandler(&log, nil)), metrics)
		if before, err := metrics.Gather(); err != nil || len(before) != 1 {
			t.Errorf("before Run: got %d metrics, %v; want the gauge to be present in the first scrape", len(before), err)
		}

		go func() {
			if err := monitor.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()

		for _, step := range []struct {
			name  string
			after time.Duration // since the previous step
			renew bool
			due   float64
			lines int // total log lines so far
		}{
			{name: "new", due: 0, lines: 0},
			{name: "expires soon", after: 55 * time.Minute, due: 1, lines: 1},
			{name: "closer to expiry", after: 2 * time.Minute, due: 1, lines: 1},
			{name: "expired", after: time.Hour, due: 1, lines: 2},
			{name: "renewed", after: 2 * time.Minute, renew: true, due: 0, lines: 3},
		} {
			if step.renew {
				renew()
			}
			time.Sleep(step.after)
			synctest.Wait()

			if got := testutil.MetricSum(t, metrics, "signet_certificate_renewal_due"); got != step.due {
				t.Errorf("%s: gauge = %v, want %v", step.name, got, step.due)
			}
			if got := strings.Count(log.String(), "\n"); got != step.lines {
				t.Errorf("%s: got %d log lines, want %d:\n%s", step.name, got, step.lines, &log)
			}
		}
	})
}

// A bundle is due only when its last CA is, and a problem with its file is logged once.
func TestCABundleMonitoring(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()

	synctest.Test(t, func(t *testing.T) {
		expired, expiring := pemtest.NewCA(t, pemtest.ExpiresIn(-time.Minute)).PEM(), pemtest.NewCA(t, pemtest.ExpiresIn(5*time.Minute)).PEM()
		valid := pemtest.NewCA(t).PEM()
		vaultCA, clientCA := testutil.WriteIn(t, dir, "vault.pem", valid), testutil.WriteIn(t, dir, "clients.pem", valid)
		cfg, err := config.Load(testutil.WriteIn(t, dir, "signet.yaml", `issuer: https://tokens.example.com
rings: [{name: a}]
vault: {address: "https://vault.example.com", ca_cert: vault.pem, auth: {method: token_file, token_file: token}}
redis: {tls: {}}
`))
		if err != nil {
			t.Fatal(err)
		}
		var log testutil.LogBuffer
		metrics := prometheus.NewRegistry()
		monitor := newCertificateMonitor(func() config.Certificates { return cfg.Certificates(clientCA) }, slog.New(slog.NewTextHandler(&log, nil)), metrics)
		go func() { _ = monitor.Run(t.Context()) }()

		for _, step := range []struct {
			path, text string
			due        float64
			want       string // the only new log line, if any
		}{
			{vaultCA, expired + valid + expiring, 0, ""},
			{vaultCA, expiring + expired, 1, "vault.ca_cert: the last CA in " + vaultCA + " expires at"},
			{vaultCA, valid, 0, "all certificates are valid"},
			{clientCA, expired, 1, "clients.file: the last CA in " + clientCA + " expired at"},
			{clientCA, valid, 0, "all certificates are valid"},
			{clientCA, pemtest.Unusable(t) + valid, 0, "negative serial number"},
			{vaultCA, valid + valid[:100], 0, "the certificate is truncated"},
			{vaultCA, "", 0, "no certificate in " + vaultCA},
		} {
			synctest.Wait()
			log.Reset()
			testutil.WriteFile(t, step.path, step.text)
			time.Sleep(25 * time.Second)
			synctest.Wait()

			due, got := testutil.MetricSum(t, metrics, "signet_certificate_renewal_due"), log.String()
			expect.Equal(t, "signet_certificate_renewal_due", due, step.due)
			if want := min(len(step.want), 1); strings.Count(got, "\n") != want {
				t.Errorf("got log %q, want %d lines", got, want)
			}
			if !strings.Contains(got, step.want) {
				t.Errorf("got log %q, want it to contain %q", got, step.want)
			}
		}
	})
}
