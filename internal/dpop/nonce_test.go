package dpop_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"signet/internal/dpop"
	"signet/internal/dpop/dpoptest"
	"signet/refresh/refreshtest"
)

// failingLookups has a current secret, but cannot look up a secret by version.
type failingLookups struct{ dpop.Secrets }

func (failingLookups) Secret(context.Context, int) ([]byte, bool, error) {
	return nil, false, refreshtest.ErrKeysDown
}

// A nonce that cannot be checked is the server's failure, not the client's.
func TestFailedNonceLookup(t *testing.T) {
	t.Parallel()
	v := dpop.New(dpop.Config{Secrets: failingLookups{refreshtest.NewKeys()}, Now: func() time.Time { return noon }})
	key := dpoptest.NewKey(t)
	check := func(nonce string) error {
		proof := key.Proof(t, "GET", ordersURL, token, dpoptest.Claims{"iat": noon.Add(-time.Hour).Unix(), "nonce": nonce})
		_, err := v.Check(t.Context(), []string{proof}, getRequest)
		return err
	}
	nonce := wantValidationError(t, check("")).Nonce
	if err := check(nonce); !errors.Is(err, refreshtest.ErrKeysDown) {
		t.Errorf("got %v, want ErrKeysDown", err)
	}
}
