package clientmatch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"signet/clients"
	"signet/internal/logsafe"
)

// A Result says what becomes of one token. It quotes only the token's aud, and the claims that the
// service's response or log would.
type Result struct {
	// Matches is sorted by client ID.
	Matches []Match `json:"matches"`
	// NeedsClientID is set if a workload is admitted only when its request names the client.
	NeedsClientID bool `json:"needs_client_id"`
	// Rejections says why the expected client does not match or, if none is expected, the closest ones.
	Rejections []Rejection `json:"rejections"`
}

// A Match is the first of a client's rules by which a workload authenticates as the client, or by
// which the client can exchange a user's token, provided that it is not disabled.
type Match struct {
	clients.RuleLocation

	Disabled bool     `json:"disabled"`
	Issuer   string   `json:"issuer"` // the name of the rule's issuer
	User     Optional `json:"user"`   // the user's subject in Signet; empty for a workload

	identity identity
}

// An identity is who a caller becomes. It is zero for a workload.
type identity struct {
	user string
	// scope has the scopes that the user gets without asking for any; see [sortScope].
	scope string
}

// sortScope returns one spelling for all orders of the same scopes.
func sortScope(scope string) string {
	return strings.Join(slices.Compact(slices.Sorted(strings.FieldsSeq(scope))), " ")
}

// Outcome says in words which clients match.
func (r Result) Outcome() string {
	var names []string
	for _, match := range r.Matches {
		name := match.Client
		if match.Disabled {
			name += " (disabled)"
		}
		names = append(names, name)
	}

	text := "matches " + cmp.Or(strings.Join(names, " and "), "no client")
	if r.NeedsClientID {
		text += ", and needs client_id"
	}
	return text
}

// drop removes some matches, and returns them. Their clients still make client_id necessary for
// the others.
func (r *Result) drop(unwanted func(Match) bool) []Match {
	dropped := slices.DeleteFunc(slices.Clone(r.Matches), func(match Match) bool { return !unwanted(match) })
	r.Matches = slices.DeleteFunc(r.Matches, unwanted)
	r.NeedsClientID = r.NeedsClientID && len(r.Matches) > 0
	return dropped
}

func (r Result) matchOf(client string) (match Match, ok bool) {
	if i := slices.IndexFunc(r.Matches, func(match Match) bool { return match.Client == client }); i >= 0 {
		return r.Matches[i], true
	}
	return match, false
}

// An Optional is a string that is null in JSON if it is empty.
type Optional string

// MarshalJSON implements [json.Marshaler].
func (o Optional) MarshalJSON() ([]byte, error) {
	if o == "" {
		return []byte("null"), nil
	}
	return json.Marshal(string(o))
}

// excerpt makes text that quotes a token or a test safe to print, also as JSON.
func excerpt(text string) string { return logsafe.Text(fmt.Sprintf("%.500s", text)) }
