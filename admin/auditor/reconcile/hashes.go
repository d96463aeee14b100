package reconcile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"signet/admin/auditor/vaultlog"
)

type hashCache struct {
	cfg   *Config
	known map[string]string // hashes by their values
	asked int               // values

	// By file of Vault's log: what the first and the latest line showed of its salt.
	first, latest map[string]string

	// vaultErr is the error after which Vault is not asked any more. It does not end the comparison: what only Vault
	// could tell is a finding that says so.
	vaultErr error
}

func newHashCache(cfg *Config) *hashCache {
	return &hashCache{cfg: cfg, known: map[string]string{}, first: map[string]string{}, latest: map[string]string{}}
}

// learn asks Vault for the hashes of many values at once, as far as they are not known.
func (h *hashCache) learn(ctx context.Context, values []string) {
	const valuesAtOnce = 256
	toAsk := slices.DeleteFunc(slices.Clone(values), func(value string) bool { return h.known[value] != "" })
	for chunk := range slices.Chunk(toAsk, valuesAtOnce) {
		if h.cfg.Hasher == nil || h.vaultErr != nil {
			return
		}
		hashes, err := h.cfg.Hasher.All(ctx, chunk)
		if err != nil {
			h.vaultErr = err
			return
		}
		for i, value := range chunk {
			h.known[value] = hashes[i]
		}
		h.asked += len(chunk)
		h.cfg.Progress(Hashing, int64(h.asked), 0)
	}
}

// hashOf returns "" if Vault cannot be asked.
func (h *hashCache) hashOf(ctx context.Context, value string) string {
	h.learn(ctx, []string{value})
	return h.known[value]
}

func (h *hashCache) forget(values []string) {
	for _, value := range values {
		delete(h.known, value)
	}
}

// salt is the salt with which a line was hashed. Each audit device of Vault has a salt of its own, and gets a new one
// when it is enabled again. Vault computes hashes for one device, with its salt of today.
//
// The parameter marshaling_algorithm shows the salt. Nearly every request to sign has the parameter, it is hashed in
// every log, and it has one of two known values.
type salt struct {
	file       string
	marshaling string // its hash; "" = no line of the file had one so far
}

var marshalingAlgorithms = []string{"jws", "asn1"}

// saltOf returns the salt of a line, as far as the lines before it show it.
func (h *hashCache) saltOf(e *vaultlog.Entry) salt {
	if len(e.Marshaling) > 0 && h.latest[e.File] != string(e.Marshaling) {
		h.latest[e.File] = string(e.Marshaling)
		h.first[e.File] = cmp.Or(h.first[e.File], h.latest[e.File])
	}
	return salt{file: e.File, marshaling: h.latest[e.File]}
}

// canTell reports whether Vault can say what the hashes with this salt stand for.
func (h *hashCache) canTell(ctx context.Context, of salt) bool {
	if h.vaultErr != nil {
		return false
	}
	hash := cmp.Or(of.marshaling, h.first[of.file])
	return hash != "" && slices.ContainsFunc(marshalingAlgorithms, func(value string) bool { return h.hashOf(ctx, value) == hash })
}

// firstTellable returns the first texts of a request whose hashes Vault can tell; nil if there are none.
func (h *hashCache) firstTellable(ctx context.Context, r *signRequest) *loggedTexts {
	for i := range r.logged {
		if h.canTell(ctx, r.logged[i].salt) {
			return &r.logged[i]
		}
	}
	return nil
}

// parseJSON returns nil if the text is not JSON. Numbers keep their text, because Vault hashes that.
func parseJSON(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}

// matches reports whether a JSON value in the log, got, is known to be what it must be. want is a string, a number, a bool, a
// []string, or a map[string]any of such values. A nil want accepts any value, even a missing one: it stands for a setting
// that Signet's configuration does not determine.
func (h *hashCache) matches(ctx context.Context, got, want any) bool {
	switch want := want.(type) {
	case nil:
		return true
	case map[string]any:
		return h.matchesMembers(ctx, got, want)
	case []string:
		elements, isList := got.([]any)
		matchesElement := func(element any, value string) bool { return h.matches(ctx, element, value) }
		return isList && slices.EqualFunc(elements, want, matchesElement)
	}
	if got == nil {
		return false
	}
	text := fmt.Sprint(got)
	wanted := fmt.Sprint(want)
	if vaultlog.Hashed([]byte(text)) {
		wanted = h.hashOf(ctx, wanted) // "" if Vault cannot be asked, which matches nothing
	}
	return text == wanted
}

// matchesMembers reports whether got is an object with the members of want, and no others.
func (h *hashCache) matchesMembers(ctx context.Context, got any, want map[string]any) bool {
	members, isObject := got.(map[string]any)
	if !isObject {
		return false
	}
	for name := range members {
		if _, isWanted := want[name]; !isWanted {
			return false
		}
	}
	for name, value := range want {
		if !h.matches(ctx, members[name], value) {
			return false
		}
	}
	return true
}
