package clients

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"signet/internal/jws"
	"signet/internal/strictyaml"
)

// A keyCredential is an individually removable part of a "keys" or "jwks" setting. It is
// either a single inline key or, if the setting refers to a file or URL, the whole setting.
type keyCredential struct {
	text string // see [credentialText]
	key  string // the JWK or PEM block; empty if text covers the whole setting
}

var pemBlock = regexp.MustCompile(`(?s)-----BEGIN .*?-----END [^-]*-----`)

// quoteEscaper escapes a value for use in a double-quoted YAML or JSON string.
var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

// keyCredentials splits a "keys" or "jwks" setting into credentials. keySet holds the
// setting's inline keys (KeySource.Set). If any key cannot be located in the text of the
// clients file, the whole setting is treated as a single credential.
func keyCredentials(m *strictyaml.Map, setting, keySet string) []keyCredential {
	whole := []keyCredential{{text: credentialText(m.Source(setting))}}
	keys := splitKeys(keySet)

	var texts []string
	if m.IsMap(setting) {
		texts = itemTexts(m.Map(setting), "keys")
	} else {
		source := withoutSpace(whole[0].text)
		for _, key := range keys {
			spellings := []string{key, quoteEscaper.Replace(key)}
			if n := slices.IndexFunc(spellings, func(s string) bool { return strings.Contains(source, withoutSpace(s)) }); n >= 0 {
				texts = append(texts, credentialText(spellings[n]))
			}
		}
	}
	if len(keys) == 0 || len(texts) != len(keys) {
		return whole
	}

	credentials := make([]keyCredential, len(keys))
	for n, key := range keys {
		credentials[n] = keyCredential{text: texts[n], key: key}
	}
	return credentials
}

// splitKeys returns the individual JWKs or PEM blocks in a key set. It returns nil if the
// set is invalid.
func splitKeys(set string) (keys []string) {
	if _, err := jws.ParseKeys([]byte(set)); err != nil {
		return nil
	}

	var jwks struct {
		Keys []json.RawMessage `json:"keys"`
		Type string            `json:"kty"`
	}
	switch {
	case !strings.HasPrefix(strings.TrimLeft(set, "\ufeff \t\r\n"), "{"):
		return pemBlock.FindAllString(set, -1)
	case json.Unmarshal([]byte(set), &jwks) != nil || jwks.Type != "":
		return []string{set}
	}

	for _, key := range jwks.Keys {
		keys = append(keys, string(key))
	}
	return keys
}

// joinKeys is the inverse of splitKeys. It returns the zero KeySource if none of the keys
// can verify a signature.
func joinKeys(keys []string) KeySource {
	set := strings.Join(keys, "\n")
	if !strings.HasPrefix(set, "-----") {
		set = `{"keys":[` + strings.Join(keys, ",") + "]}"
	}
	if _, err := jws.ParseKeys([]byte(set)); err != nil {
		return KeySource{}
	}
	return KeySource{Set: set}
}
