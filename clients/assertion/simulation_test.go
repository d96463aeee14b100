package assertion_test

import (
	"log/slog"
	"testing"
	"time"

	"signet/clients"
	"signet/clients/assertion"
	"signet/internal/jws"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestSimulationFetchesNoKeys(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	server := newKeyServer(t, jwkSet(t, key))
	file := "issuers: [{name: ci, issuer: '" + server.URL + "'}]\n" +
		"clients: [{id: deploy, assertions: [{issuer: ci, subject: job}]}, {id: billing, keys: {url: '" + server.URL + "/keys'}}]"
	registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", file), Issuer: signetURL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]claims{"workload": server.jobClaims(time.Now()), "client": privateKeyJWTClaims(time.Now(), "1")} {
		token, err := jws.Parse(key.sign(t, c))
		if err != nil {
			t.Fatal(err)
		}

		_, err = assertion.NewSimulation(registry, signetURL, token, clients.KeySource{}).AsWorkload(t.Context(), "")

		expect.Equal(t, name+": rejected, because other keys signed it", err != nil, true)
		expect.Equal(t, name+": fetches", server.fetchCount(), 0)
	}
}
