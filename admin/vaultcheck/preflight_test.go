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

	"signet/admin/vaultcheck"
	"signet/admin/vaultinit"
	"signet/testutil/logtest"
	"signet/testutil/metrictest"
	"signet/vaultkeys/vaultapi"
)

// deniedConn is a connection to a Vault that answers the first sealedFor requests as a sealed Vault
// does, and denies permission for all others. Its first login comes after Logins was called once.
type deniedConn struct {
	sealedFor, requests int
	asked               uint64 // how often Logins was called
}

func (d *deniedConn) answer() (vaultapi.Meta, error) {
	d.requests++
	if d.requests <= d.sealedFor {
		return vaultapi.Meta{}, vaultapi.ErrSealed
	}
	return vaultapi.Meta{}, vaultapi.ErrPermissionDenied
}

func (d *deniedConn) Read(context.Context, string, any) (vaultapi.Meta, error) { return d.answer() }

func (d *deniedConn) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return d.answer()
}

func (d *deniedConn) Logins() uint64 {
	d.asked++
	return d.asked - 1
}

// TestPreflight runs the check by which a replica sees, after its start, whether it has the rights
// in Vault that it needs. This replica has none. At the first try the replica has not logged in. At
// the next two tries Vault is sealed. So the check must try again. After that Vault denies every
// request. The findings must be in the log and in the metric.
func TestPreflight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Buffer
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelInfo}))
		metrics := prometheus.NewRegistry()
		check := vaultcheck.Config{Setup: vaultinit.Config{Name: "signet", Mount: "transit", MACKey: macKey, ConfigPath: "signet.yaml"}}
		if err := vaultcheck.NewPreflight(check, &deniedConn{sealedFor: 2}, logger, metrics).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		for severity, want := range map[string]float64{
			"fail":    1, // the key signet-refresh cannot be read
			"warn":    0,
			"unknown": 4, // the token itself, its capabilities, the mount, and the audit devices
		} {
			if got := metrictest.Sum(t, metrics, "signet_vault_check_findings", severity); got != want {
				t.Errorf("%v findings of severity %s, want %v", got, severity, want)
			}
		}
		for _, text := range []string{
			`level=ERROR msg="vault check: the issuer may not read it`, "where=transit/keys/signet-refresh", `remedy="` + "`signet vault init",
			`msg="vault check done" passed=0 findings=4`,
		} {
			if !strings.Contains(log.String(), text) {
				t.Errorf("the log lacks %s:\n%s", text, &log)
			}
		}
		if strings.Contains(log.String(), "where=sys/audit") {
			t.Errorf("the log has a remedy for operators, which no service can follow:\n%s", &log)
		}
	})
}

// TestPreflightEnds stops the service while the check waits for a sealed Vault. The check must
// return an error then, because it has checked nothing.
func TestPreflightEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stopService := context.WithTimeout(t.Context(), time.Hour)
		defer stopService()
		check := vaultcheck.Config{Setup: vaultinit.Config{Name: "signet", Mount: "transit", MACKey: macKey, ConfigPath: "signet.yaml"}}
		preflight := vaultcheck.NewPreflight(check, &deniedConn{sealedFor: math.MaxInt}, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
		if err := preflight.Run(ctx); err == nil {
			t.Error("it ended without an error, though nothing was checked")
		}
	})
}
