package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestRevocationByEmailAddressThatEndsNothingFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ query, want string }{
		"unknown address": {"email=alice@example.com", "no recent login with that email address"},
		"with a client":   {"email=alice@example.com&client=app", "email cannot be combined"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSessionSite(t)
			r := request(http.MethodDelete, "/v1/sessions?"+c.query, "")
			r.SetBasicAuth("admin", s.secrets["admin"])

			w := s.server.send(r)

			expect.Equal(t, "status", w.Code, http.StatusBadRequest)
			if body := w.Body.String(); !strings.Contains(body, c.want) {
				t.Errorf("got %s, want it to contain %q", body, c.want)
			}
		})
	}
}
