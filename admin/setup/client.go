package setup

import (
	"fmt"
	"os"

	"signet/clients"
)

// FirstClient returns the entry of a client that gets tokens for an audience and may introspect
// them. The entry has no secret yet.
func FirstClient(id, audience string) clients.Entry {
	return clients.Entry{
		ID:         id,
		Grants:     []string{string(clients.GrantClientCredentials)},
		Audiences:  []string{audience},
		Introspect: true,
	}
}

// WriteClients writes a clients file with one client. It makes a secret for the client and returns
// it. The file has only the hash of the secret.
func WriteClients(file string, client clients.Entry) (secret string, err error) {
	secret, hash := clients.NewSecret()
	client.Secrets = []string{hash}
	entry, err := client.YAML()
	if err != nil {
		return "", err
	}
	text := "# Who may ask for what: docs/configuration.md. `signet client new` makes more entries.\nclients:\n" + entry
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return "", fmt.Errorf("writing the clients: %w", err)
	}
	return secret, nil
}
