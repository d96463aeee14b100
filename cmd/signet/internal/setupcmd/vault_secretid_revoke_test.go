package setupcmd

import (
	"net/http"
	"regexp"
	"sync/atomic"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestHeldRevocationIsNotCalledDone(t *testing.T) {
	for path, want := range map[string]struct {
		message string
		revoked int // lines of output
	}{
		"auth/approle/role/signet-issuer/secret-id-accessor/destroy": {"SecretID a still works, and no Vault token was revoked", 0},
		"auth/token/lookup-accessor":                                 {"some Vault tokens were not revoked", 1},
		"auth/token/revoke-accessor":                                 {"some Vault tokens were not revoked", 1},
	} {
		t.Run(path, func(t *testing.T) {
			var held atomic.Int32
			mux := http.NewServeMux()
			mux.HandleFunc("/v1/"+path, func(w http.ResponseWriter, r *http.Request) {
				held.Add(1)
				clitest.Respond(http.StatusOK, `{"data":null,"wrap_info":{"token":"hvs.pending"}}`)(w, r)
			})

			// One response serves as every list, the SecretID and its token.
			mux.Handle("/", clitest.Respond(http.StatusOK,
				`{"data":{"keys":["a"],"secret_id_accessor":"a","path":"auth/approle/login","meta":{"role_name":"signet-issuer"}}}`))
			stdout, stderr := signet.Run(t, clitest.ExitFailed, "vault", "secret-id", "revoke", "--accessor", "a", "--yes", "--config", configForHandler(t, mux))

			clitest.WantContains(t, stderr, want.message, "control group")
			if revoked := regexp.MustCompile(`(?m)^revoked `).FindAllString(stdout, -1); len(revoked) != want.revoked || held.Load() != 1 {
				t.Errorf("got %d held requests, want 1, and %d revocations in:\n%s", held.Load(), want.revoked, stdout)
			}
		})
	}
}
