package issuer

import (
	"errors"
	"strings"
	"testing"

	"signet/signer"
)

func TestBoundTokenWithoutCertificate(t *testing.T) {
	t.Parallel()
	err := checkSender(&signer.Claims{BoundCertificate: "thumbprint"}, VerifyRequest{})
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != InvalidToken || !strings.Contains(e.Description, "no client certificate") {
		t.Errorf("got %v, want invalid_token for the missing certificate", err)
	}
}
