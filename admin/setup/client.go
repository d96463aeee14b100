package setup

import (
	"fmt"
	"os"

	"signet/clients"
)

// FirstClient returns an entry, without a secret, for a client that can obtain and
// introspect tokens for audience.
func FirstClient(id, audience string) clients.Entry {
	return clients.Entry{
		ID:         id,
		Grants:     []string{string(clients.GrantClientCredentials)},
		Audiences:  []string{audience},
		Introspect: true,
	}
}

// WriteClients writes a clients file containing client, and returns the secret that it
// generated for the client. Only the secret's hash is stored.
func WriteClients(file string, client clients.Entry) (secret string, err error) {
	secret, hash := clients.NewSecret()
	client.Secrets = []string{hash}
	entry, err := client.YAML()
	if err != nil {
		return "", err
	}
	text := "# OAuth clients and their permissions; see docs/configuration.md. Add more with `signet client new`.\nclients:\n" + entry
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return "", fmt.Errorf("writing the clients file: %w", err)
	}
	return secret, nil
}
