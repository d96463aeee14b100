package vaultcheck_test

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/testutil"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
)

// deniedConn simulates a Vault that is sealed for the first sealedRequests requests and
// denies all later ones. Its Logins method returns zero on the first call, to simulate a
// replica that has not logged in yet, and a positive count afterward.
type deniedConn struct {
	sealedRequests, requests int
	loginsCalls              uint64 // number of calls to Logins
}

func (d *deniedConn) respond() (vaultapi.Meta, error) {
	d.requests++
	if d.requests <= d.sealedRequests {
		return vaultapi.Meta{}, vaultapi.ErrSealed
	}
	return vaultapi.Meta{}, vaultapi.ErrPermissionDenied
}

func (d *deniedConn) Read(context.Context, string, any) (vaultapi.Meta, error) { return d.respond() }

func (d *deniedConn) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return d.respond()
}

func (d *deniedConn) Logins() uint64 {
	d.loginsCalls++
	return d.loginsCalls - 1
}

// The check must keep retrying while the replica is not logged in and while Vault is
// sealed. It must then report the denied requests in both the log and the metric.
func TestPreflight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testutil.LogBuffer
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelInfo}))
		metrics := prometheus.NewRegistry()
		check := vaultcheck.Config{ConfigPath: "signet.yaml", Spec: vaultspec.Spec{Name: "signet", Mount: "transit", MACKey: macKey, RevocationLog: logPath}}
		if err := vaultcheck.NewPreflight(check, &deniedConn{sealedRequests: 2}, logger, metrics).Run(t.Context()); err != nil {
			t.Fatal(err)
		}

		for severity, want := range map[string]float64{
			"fail":    2, // the signet-refresh key and the revocation log are unreadable
			"warn":    0,
			"unknown": 4, // the token itself, its capabilities, the mount, and the audit devices
		} {
			if got := testutil.MetricSum(t, metrics, "signet_vault_check_findings", severity); got != want {
				t.Errorf("got %v findings of severity %s, want %v", got, severity, want)
			}
		}

		for _, text := range []string{
			`level=ERROR msg="vault check: transit/keys/signet-refresh: the issuer's Vault token cannot read this key`, "where=transit/keys/signet-refresh", `remedy="` + "`signet vault init",
			`msg="vault check done" passed=0 findings=5`,
		} {
			if !strings.Contains(log.String(), text) {
				t.Errorf("the log does not contain %s:\n%s", text, &log)
			}
		}

		if strings.Contains(log.String(), "where=sys/audit") {
			t.Errorf("the log contains a finding that only an operator can act on:\n%s", &log)
		}
	})
}

// Run must return an error if the service stops before the check completes.
func TestPreflightCanceled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stopService := context.WithTimeout(t.Context(), time.Hour)
		defer stopService()
		check := vaultcheck.Config{ConfigPath: "signet.yaml", Spec: vaultspec.Spec{Name: "signet", Mount: "transit", MACKey: macKey, RevocationLog: logPath}}
		preflight := vaultcheck.NewPreflight(check, &deniedConn{sealedRequests: math.MaxInt}, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
		if err := preflight.Run(ctx); err == nil {
			t.Error("Run returned nil even though the check never completed")
		}
	})
}
