package clientmatch

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"

	"signet/internal/jws"
	"signet/internal/logsafe"
	"signet/internal/strictjson"
	"signet/internal/strictyaml"
)

// An object is a token's claims, or a part of them.
type object map[string]json.RawMessage

// nested returns the mapping under name, or nil if there is none.
func (o object) nested(name string) (members object) {
	_ = json.Unmarshal(o[name], &members)
	return members
}

func objectOf(m *strictyaml.Map) (o object) {
	_ = json.Unmarshal([]byte(m.JSON()), &o) // always an object
	return o
}

// at returns the claim at path, or nil if there is none.
func (o object) at(path []string) json.RawMessage {
	if len(path) > 1 {
		return o.nested(path[0]).at(path[1:])
	}
	return o[path[0]]
}

// with returns a copy of o that has the value at path.
func (o object) with(path []string, value json.RawMessage) object {
	if len(path) > 1 {
		value = o.nested(path[0]).with(path[1:], value).json()
	}
	changed := object{}
	maps.Copy(changed, o)
	changed[path[0]] = value
	return changed
}

// flow returns a value as one line of JSON, which is also YAML, and is safe to print.
func flow(value any) string {
	data, _ := json.MarshalIndent(value, "", "") // the values are strings or valid JSON
	return logsafe.Text(strings.NewReplacer(",\n", ", ", "\n", "").Replace(string(data)))
}

func (o object) json() []byte {
	data, _ := json.Marshal(o) // the values are valid JSON
	return strictjson.Compact(data)
}

// token returns an unsigned token with these claims.
func (o object) token() (*jws.Token, error) {
	claims := object{"iat": []byte("1"), "exp": []byte("4102444800")} // the service requires them, but their values are ignored
	maps.Copy(claims, o)
	encode := base64.RawURLEncoding.EncodeToString
	return parseJWT(encode([]byte(`{"alg":"RS256"}`)) + "." + encode(claims.json()) + ".")
}
