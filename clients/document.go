package clients

import (
	"reflect"
	"slices"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// A Document is one clients file, validated without signet.yaml or any other clients file. It
// lets a tool check an edit before it saves the file.
type Document struct {
	Violations []finding.Finding

	contents *fileContents
}

// ParseDocument parses text as the clients file at path. The path is used only to resolve the
// paths of key and CA files.
func ParseDocument(path, text string) *Document { return ParseCached(nil, path, text) }

// ParseCached is like [ParseDocument], but takes the result from cache if it can.
func ParseCached(cache *Cache, path, text string) *Document {
	contents, violations := parseOnce(path, []byte(text), Config{Cache: cache}, caReader{}, nil)
	return &Document{Violations: violations, contents: contents}
}

// Defines reports whether the file has an entry for the client, even an invalid one.
func (d *Document) Defines(id string) bool { return d.contents.clients[id] != nil }

// Client returns a client whose issuers are not resolved. If the client's entry is missing or
// invalid, ok is false.
func (d *Document) Client(id string) (c *Client, ok bool) {
	entry := d.contents.clients[id]
	if entry == nil || entry.rejected {
		return nil, false
	}
	return entry.client, true
}

// Assertions returns a client's `assertions` rules, whose issuers are not resolved.
func (d *Document) Assertions(id string) []Rule {
	if !d.Defines(id) {
		return nil
	}
	return d.contents.clients[id].client.Assertions()
}

// EqualExceptSecrets reports whether both files have the same entries in the same order,
// apart from the secrets of the client with the given ID.
func (d *Document) EqualExceptSecrets(other *Document, id string) bool {
	settings := func(entry *fileEntry) *Client {
		if entry.client == nil {
			return nil
		}
		c := *entry.client
		if c.ID == id {
			c.secrets = secrets{}
		}

		// An edit can move the rules to other lines.
		c.assertions, c.users = slices.Clone(c.assertions), slices.Clone(c.users)
		for i := range c.assertions {
			c.assertions[i].at = strictyaml.Position{}
		}
		for i := range c.users {
			c.users[i].token.at = strictyaml.Position{}
		}
		return &c
	}

	return slices.EqualFunc(d.contents.entries, other.contents.entries, func(a, b *fileEntry) bool {
		return a.rejected == b.rejected && reflect.DeepEqual(a.issuer, b.issuer) && reflect.DeepEqual(settings(a), settings(b))
	})
}
