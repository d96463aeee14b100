package clients

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/internal/logsafe"
	"signet/internal/tlsutil"
)

// A Digest stands for a client's entry, so that hosts can compare their clients. Unlike the
// fingerprint, it covers the contents of key and CA files, and not their paths.
//
// Hosts with different releases compare digests, so an entry's digest must never change.
type Digest struct {
	// Settings covers the entry and the issuers that it names, or is [DigestInvalid].
	Settings string `json:"s"`
	// Files covers the key and CA files of both. It is empty if there are none, and
	// [DigestInvalid] if one of them is missing or unusable.
	Files string `json:"f,omitempty"`
}

// DigestInvalid takes the place of a hash in a [Digest].
const DigestInvalid = "invalid"

// A Digester computes the digests of a registry's clients. It is not safe for concurrent use.
type Digester struct {
	Registry *Registry

	snapshot *snapshot
	digests  map[string]Digest
	roster   Roster
	keys     map[string]string // the hash of each key file, by path
	cas      map[string]string // the same for the CA files of certificate rules
}

// Digests returns the digest of each client, including the disabled and invalid ones, by ID. The
// result must not be modified. Unless the clients have changed, it is the previous result.
func (d *Digester) Digests() map[string]Digest {
	current := d.Registry.freshSnapshot()
	if current == d.snapshot {
		return d.digests
	}

	if len(current.knownClients) >= largeCount {
		defer lowerGOGC(reloadGCPercent)()
	}

	old, oldDigests := d.snapshot, d.digests
	d.snapshot, d.roster = current, current.roster()
	d.digests = make(map[string]Digest, len(current.knownClients))
	d.keys, d.cas = map[string]string{}, map[string]string{}
	for id, c := range current.knownClients {
		if c.Rejected { // its ID may be a pasted secret
			d.digests[logsafe.MaskSecrets(id)] = Digest{Settings: DigestInvalid}
		} else if digest, ok := oldDigests[id]; ok && digest.Files == "" && old.knownClients[id] == c {
			d.digests[id] = digest // see keepUnchanged
		} else {
			d.digests[id] = d.digest(c)
		}
	}
	return d.digests
}

// Roster returns the roster of the clients that Digests last returned. It must not be modified.
func (d *Digester) Roster() Roster { return d.roster }

func (d *Digester) digest(original *Client) Digest {
	var files []string
	// move adds a file's hash to files, and leaves only the fact that there is a file in path.
	move := func(path *string, hashes map[string]string, hash func(path string) string) {
		if *path == "" {
			return
		}
		if hashes[*path] == "" {
			hashes[*path] = hash(*path)
		}
		files = append(files, hashes[*path])
		*path = "file"
	}
	moveKeys := func(s *KeySource) {
		move(&s.File, d.keys, func(path string) string { return hashKeys(KeySource{File: path}) })
		s.CACert, s.TokenFile = "", "" // each cluster may have its own for fetching keys
		if s.Set != "" {               // a tool such as Helm may have reformatted it
			s.Set = hashKeys(KeySource{Set: s.Set})
		}
	}

	c := *original
	moveKeys(&c.Keys)
	c.Certificates = slices.Clone(c.Certificates)
	for i := range c.Certificates {
		move(&c.Certificates[i].CACert, d.cas, hashCAFile)
	}
	c.assertions = slices.Clone(c.assertions)
	for i := range c.assertions {
		moveKeys(&c.assertions[i].issuer.Keys)
	}
	c.users = slices.Clone(c.users)
	for i := range c.users {
		moveKeys(&c.users[i].token.issuer.Keys)
	}

	// Secrets count only by name, so that a digest cannot confirm a guess at a weak one. The
	// price is that one replacement in 262,144 keeps the digest.
	c.secrets = secrets{}
	settings := []string{describe(&c)}
	for _, secret := range original.Secrets() {
		settings = append(settings, fmt.Sprint(SecretName(secret.Hash), " ", secret.Expires.Unix()))
	}

	digest := Digest{Settings: hashLines(settings)}
	if slices.Contains(files, DigestInvalid) {
		digest.Files = DigestInvalid
	} else if len(files) > 0 {
		digest.Files = hashLines(files)
	}
	return digest
}

// hashKeys hashes the keys in a file or an inline set, whatever their order and layout.
func hashKeys(s KeySource) string {
	keys, err := s.Read()
	if err != nil {
		return DigestInvalid
	}

	texts := map[string]bool{}
	for _, key := range keys {
		text, _ := json.Marshal(key) // cannot fail for keys from jws.ParseKeys
		texts[string(text)] = true
	}
	return hashLines(slices.Sorted(maps.Keys(texts)))
}

// hashCAFile is like hashKeys, but for CA certificates.
func hashCAFile(path string) string {
	bundle, err := tlsutil.ReadBundle(path)
	if err != nil {
		return DigestInvalid
	}

	texts := map[string]bool{}
	for _, certificate := range bundle.Certificates {
		texts[base64.StdEncoding.EncodeToString(certificate.Raw)] = true
	}
	return hashLines(slices.Sorted(maps.Keys(texts)))
}

func hashLines(lines []string) string {
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}
