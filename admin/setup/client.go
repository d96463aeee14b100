package setup

import (
	"fmt"
	"os"

	"signet/admin/clientsfile"
	"signet/clients"
)

// FirstClient returns the entry for a deployment's initial client, which can obtain and
// introspect tokens for the given audience. The entry does not have a secret yet.
func FirstClient(id, audience string) clientsfile.Entry {
	return clientsfile.Entry{
		ID:         id,
		Grants:     []string{string(clients.GrantClientCredentials)},
		Audiences:  []string{audience},
		Introspect: true,
	}
}

// WriteClients generates a secret for client, writes a clients file that contains only that
// client, and returns the secret. The file stores only the hash of the secret.
func WriteClients(file string, client clientsfile.Entry) (secret string, err error) {
	secret, hash := clients.NewSecret()
	client.Secrets = []string{hash}
	entry, err := client.YAML()
	if err != nil {
		return "", err
	}
	text := "# OAuth clients and their permissions; see docs/reference/clients-yaml.md. Add more with `signet client add`.\nclients:\n" + entry
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return "", fmt.Errorf("writing the clients file: %w", err)
	}
	return secret, nil
}
