package issuer_test

import (
	"strings"
	"testing"

	"signet/clients"
	"signet/issuer"
)

func TestOverlongSubjectIsExplained(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	_, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:" + strings.Repeat("a", clients.MaxSubjectLength)})
	h.wantDescription(t, err, issuer.AccessDenied, "the subject is longer than")
}

func TestExpiringUserTokenIsExplained(t *testing.T) {
	t.Parallel()
	h := newUserHarness(t)
	user := h.alice()
	user.Expiry = h.clock()
	_, err := h.exchangeFederated(user, issuer.TokenRequest{})
	h.wantDescription(t, err, issuer.InvalidRequest, "the user's token expires in less than a second")
}
