package issuer_test

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"signet/issuer"
)

func TestVerifyNamesExceededLimit(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

	for want, claim := range map[string]string{
		"longer than 16 KiB":              `"` + strings.Repeat("a", 17_000) + `"`,
		"nested more than 16 levels deep": strings.Repeat("[", 17) + strings.Repeat("]", 17),
		"invalid, expired, revoked":       "1",
	} {
		t.Run(want, func(t *testing.T) {
			token := encode(`{"alg":"ES256"}`) + "." + encode(`{"extra":`+claim+"}") + ".AA"
			_, err := h.Verify(t.Context(), issuer.VerifyRequest{Token: token, Audience: api})
			rejection, ok := errors.AsType[*issuer.Error](err)
			if !ok {
				t.Fatalf("got %v, want a rejection", err)
			}
			if !strings.Contains(rejection.Description, want) {
				t.Errorf("got %q, want %q", rejection.Description, want)
			}
		})
	}
}
