package clients

// MayHaveSubject reports whether a client could obtain a token for subject under the current
// entries. An empty ID stands for any client. The result is true if the entries cannot tell,
// because they lack the client or were rejected.
func (r *Registry) MayHaveSubject(id, subject string) bool {
	known := r.freshSnapshot().knownClients
	if _, isClient := known[subject]; isClient {
		return id == "" || id == subject
	}

	starts := func(c *Client) bool {
		return c.Rejected || (c.Allows(GrantIssue) && c.AllowsSubject(subject)) || c.IsFederatedSubject(subject)
	}
	if id != "" {
		client, ok := known[id]
		if !ok || starts(client) {
			return true
		}
		if len(client.Exchanges) == 0 { // an exchange keeps the subject of another client's token
			return len(r.Errors()) > 0
		}
	}

	for _, c := range known {
		if starts(c) {
			return true
		}
	}
	return len(r.Errors()) > 0
}
