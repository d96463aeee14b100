package issuer_test

import (
	"context"
	"testing"
	"time"

	"signet/issuer"
	"signet/redis/redisstate"
	"signet/testutil/expect"
)

// The "phone" client starts a session, and another client presents one of its tokens. Each case
// name starts with that client's "sessions" permission.
func TestRevokeAnotherClientsToken(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		client      string
		accessToken bool
		wantRevoked bool
	}{
		"all: refresh token":  {client: "admin", wantRevoked: true},
		"all: access token":   {client: "admin", accessToken: true},
		"own: refresh token":  {client: "login"},
		"none: refresh token": {client: "rival"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			session := h.openSession("phone", issuer.IssueRequest{Subject: "user:alice"})
			token := session.RefreshToken
			if c.accessToken {
				token = session.AccessToken
			}

			err := h.Revoke(t.Context(), h.caller(c.client), token)

			if !c.wantRevoked {
				h.wantCode(t, err, issuer.InvalidGrant)
			} else if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "access token revoked", !h.isActive("login", session.AccessToken), c.wantRevoked)
			expect.Equal(t, "refresh token revoked", !h.isActive("phone", session.RefreshToken), c.wantRevoked)
		})
	}
}

// An unloggedDenylist revokes in Redis, but cannot write to the revocation log.
type unloggedDenylist struct{ issuer.Denylist }

func (unloggedDenylist) Deny(context.Context, string, time.Duration) error {
	return redisstate.ErrNotLogged
}

func TestUnloggedRevocationSaysThatItTookEffect(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *issuer.Config) { c.Denylist = unloggedDenylist{c.Denylist} })

	err := h.Revoke(t.Context(), h.caller("login"), h.tokenWithoutSession())

	h.wantDescription(t, err, issuer.Unavailable, "took effect")
}
