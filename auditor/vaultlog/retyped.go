package vaultlog

import (
	"bytes"
	"slices"

	"signet/auditor/logscan"
)

// retypedProblem describes an entry in which a field that Vault generates has another JSON
// type than Vault gives it. Such an entry is damaged. The types within a request's data
// never count, because a caller could then have its own requests skipped.
const retypedProblem = "a field of the entry has the wrong JSON type, such as a string in place of a list; configure the log shipper to forward Vault's lines without parsing them"

// decodeRetyped is like decodeLine for a line that does not fit [auditLine]. It sets only
// the fields that identify the entry.
func (e *Entry) decodeRetyped(line []byte) (isJSON, fromDevice bool) {
	var l struct {
		Time    logscan.Text `json:"time"`
		Type    logscan.Raw  `json:"type"`
		Auth    logscan.Raw  `json:"auth"`
		Request logscan.Raw  `json:"request"`
	}
	var request struct {
		ID logscan.Text `json:"id"`
	}
	isJSON = logscan.Decode(line, &l)
	logscan.Decode(l.Request, &request)
	*e = Entry{Time: l.Time.Time(), ID: string(request.ID), HasResponse: bytes.Contains(l.Type, []byte(`"response"`)), retyped: true}
	// Vault omits auth for unauthenticated requests, such as those that generate a root token.
	return isJSON, (l.Auth != nil || e.ID != "") && l.Request != nil && isEntryType(l.Type)
}

// keySettings are the numbers and booleans that show what a write did to a key.
var keySettings = []string{
	"latest_version", "min_available_version", "min_decryption_version", "min_encryption_version",
	"allow_plaintext_backup", "auto_rotate_period", "deletion_allowed", "exportable",
}

// hasRetypedKeyState reports whether a shipper has retyped the key in a response. A write
// whose result is unreadable would otherwise count as weakening the key.
func hasRetypedKeyState(response []byte) bool {
	var state map[string]logscan.Raw
	logscan.Decode(response, &state)
	return hasOtherType(state["keys"], '{') || slices.ContainsFunc(keySettings, func(name string) bool {
		value := state[name]
		return bytes.ContainsAny(value, `"[{`) && !Hashed(bytes.Trim(value, `"`)) // a hash is Vault's own
	})
}

// hasOtherType reports whether value is present, is not null, and does not start with the
// given bracket.
func hasOtherType(value logscan.Raw, bracket byte) bool {
	return len(value) > 0 && value[0] != bracket && !bytes.Equal(value, []byte("null"))
}

// isEntryType reports whether value starts with the type of an audit entry. A shipper that adds
// a type of its own turns the field into a list.
func isEntryType(value []byte) bool {
	value = bytes.TrimLeft(value, "[ ")
	return bytes.HasPrefix(value, []byte(`"request"`)) || bytes.HasPrefix(value, []byte(`"response"`))
}
