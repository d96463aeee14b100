package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"signet/clients"
	"signet/config"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

func testClient(audience string) string {
	return fmt.Sprintf(`clients:
  - id: test
    grants: [client_credentials, refresh_token, token_exchange, issue]
    subjects: ["*", "user:*"]
    audiences: [%[1]q]
    exchanges: [%[1]q]
    scopes: ["*", "*:*"]
    claims: [email, groups, name, roles, tenant]
    introspect: true
    sessions: all
`, audience)
}

// keys is the URL of signet's own public keys.
func (s settings) clientsFile(keys string) (string, error) {
	if s.clients == "" {
		return s.withIDsAsSecrets("clients.yaml", []byte(testClient(s.audience)), keys)
	}
	text, err := regularfile.Read(s.clients, strictyaml.MaxSize)
	if err != nil {
		return "", fmt.Errorf("%s: %w; in a container, mount the file, with the right to read it for everybody", clientsVariable.name, err)
	}
	return s.withIDsAsSecrets(s.clients, text, keys)
}

// withIDsAsSecrets returns the text of a clients file in which each client's id is its secret, in place of
// everything by which it proves itself in production. Of the issuers, only those are left whose users a client may
// bring. Their keys are those at the URL keys, so signet asks nobody else.
//
// Each client begins in the same line as before. So messages of signet about a client name the line of the
// file at path.
func (s settings) withIDsAsSecrets(path string, text []byte, keys string) (string, error) {
	doc := strictyaml.Parse(text)
	issuers := doc.Root().Maps("issuers")
	var b strings.Builder
	b.WriteString("clients: [")
	line := 1
	hasUsers := map[any]bool{}
	for _, m := range doc.Root().Maps("clients") {
		id := m.String("id", "")
		s.checkRing(m)
		client, err := membersOf(path, m)
		if err != nil {
			return "", err
		}
		for _, key := range []string{"assertions", "keys", "jwts"} {
			delete(client, key)
		}
		client["secrets"] = []string{clients.Hash(id)}
		begins := m.At("").Line // there is no such key, so this is the line of the client
		b.WriteString(strings.Repeat("\n", begins-line))
		line = begins
		b.WriteString(flow(client))
		for _, item := range m.Maps("users") {
			rule, err := membersOf(path, item)
			if err != nil {
				return "", err
			}
			hasUsers[rule["issuer"]] = true
		}
	}
	b.WriteString("]\nissuers: [")
	for _, m := range issuers {
		issuer, err := membersOf(path, m)
		if err != nil {
			return "", err
		}
		if hasUsers[issuer["name"]] {
			issuer["jwks"] = map[string]string{"url": keys}
			b.WriteString(flow(issuer))
		}
	}
	b.WriteString("]\n")
	return b.String(), doc.Err(path)
}

func membersOf(path string, item *strictyaml.Map) (members map[string]any, err error) {
	if err := json.Unmarshal([]byte(item.JSON()), &members); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return members, nil
}

// flow returns an item of a list in YAML.
func flow(members map[string]any) string {
	text, _ := json.Marshal(members) // cannot fail: the values were JSON before
	return string(text) + ", "
}

func (s settings) checkRing(client *strictyaml.Map) {
	name := cmp.Or(client.String("ring", ""), s.rings[0].name)
	if slices.ContainsFunc(s.rings, func(r ring) bool { return r.name == name }) {
		return
	}
	var all []string
	for _, r := range s.rings {
		all = append(all, fmt.Sprintf("%s=%s", r.name, r.algorithm))
	}
	client.Reject("ring", "there is no ring "+strictyaml.Quote(name),
		fmt.Sprintf("add it, with its algorithm in your signet.yaml: %s=%s,%s=ALGORITHM", ringsVariable.name, strings.Join(all, ","), name))
}

// openClients returns an error if signet would refuse a client, though signet itself starts without such a
// client.
func (s settings) openClients(cfg *config.Config) (*clients.Registry, error) {
	registry, err := clients.Open(clients.Config{
		Path:        cfg.Clients.File,
		Issuer:      cfg.Issuer,
		MaxTTLs:     cfg.MaxTTLs(),
		DefaultRing: cfg.Rings[0].Name,
		DefaultTTL:  cfg.Tokens.TTL,
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err == nil {
		err = errors.Join(registry.Errors()...)
	}
	refused, ok := errors.AsType[*clients.Error](err)
	if !ok {
		return registry, err
	}
	if s.clients == "" { // of the client test, only the audience can be wrong
		first := refused.Violations[0]
		return nil, fmt.Errorf("%s=%s: %s; %s", audienceVariable.name, s.audience, first.Problem, first.Remedy)
	}
	refused.Path = s.clients // signet reads a changed copy, whose lines are the same
	return nil, fmt.Errorf("%s: %w", clientsVariable.name, refused)
}
