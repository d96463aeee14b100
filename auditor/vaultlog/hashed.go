package vaultlog

import (
	"bytes"
	"slices"
)

const hashPrefix = "hmac-sha256:"

// Hashed reports whether v is "hmac-sha256:" followed by 64 hex digits.
func Hashed(v []byte) bool {
	digits, ok := bytes.CutPrefix(v, []byte(hashPrefix))
	return ok && len(digits) == 64 && len(bytes.Trim(digits, "0123456789abcdef")) == 0
}

// InputsHashed reports whether every signing input of e looks like a hash. One input proves
// nothing, because a caller can send such text: Vault rejects it and signs the rest. The
// prefix is enough, because it is not base64.
func (e *Entry) InputsHashed() bool {
	return !slices.ContainsFunc(e.Items, func(it Item) bool { return !bytes.HasPrefix(it.Input, []byte(hashPrefix)) })
}
