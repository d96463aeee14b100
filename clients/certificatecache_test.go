package clients_test

import (
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/testutil/pemtest"
)

func TestCachedVerificationDoesNotSurviveAClockReset(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	// Two rules of one client match, which is not ambiguous.
	r := newFixture(t, newDir(t, files{"ca.pem": ca.PEM(), "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + ", " + ordersRule + "]}]"}))
	chain := ca.Issue(t, ordersURI).Chain
	c, early := clients.NewCertificate(chain), chain[0].NotBefore.Add(-time.Hour)
	if _, err := r.AuthenticateCertificate("a", c, time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.AuthenticateCertificate("a", c, early); err == nil || !strings.Contains(err.Error(), "is before") {
		t.Errorf("got %v, want a certificate that is not yet valid", err)
	}
	if err := c.CheckDates(early); err == nil || !strings.Contains(err.Error(), "not valid before") {
		t.Errorf("got %v, want a certificate that is not yet valid", err)
	}
}
