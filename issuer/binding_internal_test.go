package issuer

import (
	"errors"
	"strings"
	"testing"

	"signet/signer"
	"signet/testutil/expect"
)

func TestBoundTokenWithoutCertificate(t *testing.T) {
	t.Parallel()
	err := checkSender(&signer.Claims{BoundCertificate: "thumbprint"}, VerifyRequest{})
	e, ok := errors.AsType[*Error](err)
	if !ok {
		t.Fatalf("got %v, want an *Error", err)
	}
	expect.Equal(t, "code", e.Code, InvalidToken)
	if !strings.Contains(e.Description, "no client certificate") {
		t.Errorf("got description %q, want it to name the missing certificate", e.Description)
	}
}
