package vaulttest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"signet/signer"
	"signet/signer/signertest"
	"signet/vaultkeys/vaultapi"
)

type key struct {
	name     string
	typ      string // Vault's name for the type, such as ecdsa-p256
	versions map[int]*version

	latest       int
	minDec       int
	minEnc       int
	minAvailable int
	flags        KeyFlags

	publicKeyOverrides map[int]string
	hidden             map[int]bool
}

type version struct {
	private   crypto.Signer    // nil for hmac keys
	mldsa     signer.Algorithm // empty for other key types
	secret    []byte           // for transit/hmac, which supports every key type
	created   time.Time
	publicKey string // as Vault lists it; encoded once, because simulations read a key very often
}

// KeyFlags holds the settings that allow a key to be exported or deleted. Signet rejects
// keys that can be exported from Vault.
type KeyFlags struct {
	Exportable      bool // exportable; irreversible in a real Vault
	PlaintextBackup bool // allow_plaintext_backup; irreversible in a real Vault
	DeletionAllowed bool // deletion_allowed
}

// CreateKey creates a key with one version, replacing any key of the same name. It panics
// unless typ is ecdsa-p256, ecdsa-p384, ecdsa-p521, rsa-2048, rsa-3072, rsa-4096, ed25519,
// hmac, mldsa-44, mldsa-65 or mldsa-87.
func (f *Fake) CreateKey(name, typ string) { f.withLock(func() { f.create(name, typ) }) }

// create implements CreateKey. f.mu must be held.
func (f *Fake) create(name, typ string) {
	k := &key{name: name, typ: typ, versions: map[int]*version{}, minDec: 1, publicKeyOverrides: map[int]string{}, hidden: map[int]bool{}}
	k.add(f.generate(typ))
	f.keys[name] = k
}

func (k *key) add(v *version) {
	k.latest++
	k.versions[k.latest] = v
}

// DeleteKey deletes a key.
func (f *Fake) DeleteKey(name string) { f.withLock(func() { delete(f.keys, name) }) }

// Rotate adds a version to a key.
func (f *Fake) Rotate(name string) { f.RotateAt(name, time.Time{}) }

// RotateAt adds a version with the given creation time. A zero time means the current time.
func (f *Fake) RotateAt(name string, created time.Time) {
	f.withKey(name, func(k *key) {
		v := f.generate(k.typ)
		if !created.IsZero() {
			v.created = created
		}
		k.add(v)
	})
}

// RotateTo adds a version of a different key type, as Vault Enterprise 2.2 allows.
func (f *Fake) RotateTo(name, typ string) {
	f.withKey(name, func(k *key) {
		k.typ = typ
		k.add(f.generate(typ))
	})
}

// SetCreationTime sets the creation time of a version.
func (f *Fake) SetCreationTime(name string, number int, created time.Time) {
	f.withKey(name, func(k *key) { k.versions[number].created = created })
}

// Minimums holds a key's minimum versions.
type Minimums struct {
	MinDec int // min_decryption_version: older versions cannot verify
	MinEnc int // min_encryption_version: older versions cannot sign; if zero, MinDec applies
}

// SetMinimums sets both minimum versions of a key. It panics if Vault would reject them.
func (f *Fake) SetMinimums(name string, m Minimums) {
	f.withKey(name, func(k *key) { k.mustConfigure(m.MinDec, m.MinEnc) })
}

// Deactivate sets only min_encryption_version, so older versions can still verify but can
// no longer sign.
func (f *Fake) Deactivate(name string, minEnc int) {
	f.withKey(name, func(k *key) { k.mustConfigure(k.minDec, minEnc) })
}

// Retire sets min_decryption_version and min_encryption_version to minimum, so older
// versions can neither sign nor verify.
func (f *Fake) Retire(name string, minimum int) {
	f.SetMinimums(name, Minimums{MinDec: minimum, MinEnc: minimum})
}

// SetFlags replaces the flags of a key.
func (f *Fake) SetFlags(name string, flags KeyFlags) {
	f.withKey(name, func(k *key) { k.flags = flags })
}

// SetPublicKey overrides the public key that is returned for a version when the key is
// read.
func (f *Fake) SetPublicKey(name string, number int, publicKey string) {
	f.withKey(name, func(k *key) { k.publicKeyOverrides[number] = publicKey })
}

// Hide sets whether a version is omitted when the key is read. It does not change the key's
// minimum versions.
func (f *Fake) Hide(name string, number int, hide bool) {
	f.withKey(name, func(k *key) { k.hidden[number] = hide })
}

// Backup returns a copy of a key that can be passed to [Fake.Restore].
func (f *Fake) Backup(name string) any {
	var saved key
	f.withKey(name, func(k *key) { saved = k.clone() })
	return saved
}

// Restore restores a key from a backup. It replaces an existing key of that name, as Vault
// does with force=true.
func (f *Fake) Restore(name string, backup any) {
	saved, ok := backup.(key)
	if !ok {
		panic("value was not returned by Backup")
	}
	k := saved.clone()
	f.withLock(func() { f.keys[name] = &k })
}

// Public returns the public key of a version, or nil for an hmac key.
func (f *Fake) Public(name string, number int) crypto.PublicKey {
	var pub crypto.PublicKey
	f.withKey(name, func(k *key) {
		if p := k.versions[number].private; p != nil {
			pub = p.Public()
		}
	})
	return pub
}

// Signable returns the versions that can sign, in ascending order.
func (f *Fake) Signable(name string) (versions []int) {
	f.withKey(name, func(k *key) {
		for n := range k.versions {
			if n >= max(k.minDec, k.minEnc) {
				versions = append(versions, n)
			}
		}
	})
	slices.Sort(versions)
	return versions
}

func (k *key) clone() key {
	c := *k
	c.versions = maps.Clone(k.versions)
	c.publicKeyOverrides = maps.Clone(k.publicKeyOverrides)
	c.hidden = maps.Clone(k.hidden)
	return c
}

func (f *Fake) withKey(name string, do func(*key)) {
	f.withLock(func() {
		k := f.keys[name]
		if k == nil {
			panic(fmt.Sprintf("no key %q", name))
		}
		do(k)
	})
}

// rsaPool shares RSA keys between fakes, because generating a key can take seconds. A fake
// uses each pooled key at most once, so all of its key versions have distinct public keys.
var rsaPool = struct {
	sync.Mutex
	keys map[int][]*rsa.PrivateKey
}{keys: map[int][]*rsa.PrivateKey{}}

// generate creates a key version. f.mu must be held.
func (f *Fake) generate(typ string) *version {
	secret := make([]byte, 64)
	if _, err := rand.Read(secret); err != nil {
		panic(err)
	}
	v := &version{secret: secret, created: f.now().Add(f.skew)}
	switch typ {
	case "ecdsa-p256":
		v.private = generateEC(elliptic.P256())
	case "ecdsa-p384":
		v.private = generateEC(elliptic.P384())
	case "ecdsa-p521":
		v.private = generateEC(elliptic.P521())
	case "rsa-2048", "rsa-3072", "rsa-4096":
		bits, _ := strconv.Atoi(typ[len("rsa-"):])
		v.private = f.generateRSA(bits)
	case "ed25519":
		_, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			panic(err)
		}
		v.private = private
	case "mldsa-44", "mldsa-65", "mldsa-87":
		v.mldsa = mldsaAlgorithm(typ)
		v.private = signertest.GenerateMLDSA(v.mldsa)
	case "hmac":
	default:
		panic(fmt.Sprintf("unknown key type %q", typ))
	}
	if v.private != nil {
		v.publicKey = encodePublic(v.private.Public())
	}
	return v
}

func generateEC(curve elliptic.Curve) crypto.Signer {
	k, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		panic(err)
	}
	return k
}

func (f *Fake) generateRSA(bits int) crypto.Signer {
	rsaPool.Lock()
	defer rsaPool.Unlock()
	for _, k := range rsaPool.keys[bits] {
		if !f.usedRSAKeys[k] {
			f.usedRSAKeys[k] = true
			return k
		}
	}
	k, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		panic(err)
	}
	rsaPool.keys[bits] = append(rsaPool.keys[bits], k)
	f.usedRSAKeys[k] = true
	return k
}

func isKeyType(typ string) bool {
	return slices.Contains([]string{
		"ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048", "rsa-3072", "rsa-4096", "ed25519", "hmac",
	}, typ)
}

// describe returns the response to a key read. Like Vault, it lists only the versions at or
// above min_decryption_version, and it does not list versions for an hmac key.
func (k *key) describe(server Server) map[string]any {
	data := map[string]any{
		"name":                   k.name,
		"type":                   k.typ,
		"derived":                false,
		"deletion_allowed":       k.flags.DeletionAllowed,
		"min_available_version":  k.minAvailable,
		"min_decryption_version": k.minDec,
		"min_encryption_version": k.minEnc,
		"latest_version":         k.latest,
		"exportable":             k.flags.Exportable,
		"allow_plaintext_backup": k.flags.PlaintextBackup,
		"supports_signing":       k.typ != "hmac",
		"auto_rotate_period":     0,
		"imported_key":           false,
	}
	if k.typ == "hmac" {
		return data
	}
	versionName := k.typ
	if set, ok := mldsaParameterSet(k.typ); ok && server == VaultEnterprise {
		data["type"], data["parameter_set"] = "ml-dsa", set
		versionName = "ml-dsa-" + set
	}
	versions := map[string]any{}
	for n, v := range k.versions {
		if n < k.minDec || k.hidden[n] {
			continue
		}
		text, overridden := k.publicKeyOverrides[n]
		if !overridden {
			text = v.publicKey
		}
		versions[strconv.Itoa(n)] = map[string]any{
			"name":              versionName,
			"public_key":        text,
			"certificate_chain": "",
			"creation_time":     v.created.Format(time.RFC3339Nano),
		}
	}
	data["keys"] = versions
	return data
}

func encodePublic(pub crypto.PublicKey) string {
	if ed, ok := pub.(ed25519.PublicKey); ok {
		return base64.StdEncoding.EncodeToString(ed)
	}
	if mldsa, ok := pub.(interface{ Bytes() []byte }); ok {
		return base64.StdEncoding.EncodeToString(mldsa.Bytes())
	}
	der, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		panic(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func (k *key) configure(minDec, minEnc int) *rejection {
	switch {
	case minDec < 0 || minEnc < 0:
		return badRequest("min decryption/encryption version cannot be negative")
	case minDec > k.latest:
		return badRequest("cannot set min decryption version of %d, latest key version is %d", minDec, k.latest)
	case minEnc > k.latest:
		return badRequest("cannot set min encryption version of %d, latest key version is %d", minEnc, k.latest)
	case minEnc > 0 && minEnc < max(1, minDec):
		return badRequest("cannot set min encryption version of %d; min decryption version is %d", minEnc, minDec)
	case max(1, minDec) < k.minAvailable:
		return badRequest("min decryption version should not be less then min available version")
	}
	k.minDec = max(1, minDec)
	k.minEnc = minEnc
	return nil
}

func (k *key) mustConfigure(minDec, minEnc int) {
	if rej := k.configure(minDec, minEnc); rej != nil {
		panic(rej.message)
	}
}

func (k *key) trim(minAvailable int) *rejection {
	switch {
	case minAvailable < k.minAvailable:
		return badRequest("minimum available version cannot be decremented")
	case k.minEnc == 0:
		return badRequest("minimum available version cannot be set when minimum encryption version is not set")
	case minAvailable > k.minEnc:
		return badRequest("minimum available version cannot be greater than minmum encryption version")
	case minAvailable > k.minDec:
		return badRequest("minimum available version cannot be greater than minimum decryption version")
	}
	k.minAvailable = minAvailable
	for n := range k.versions {
		if n < minAvailable {
			delete(k.versions, n)
		}
	}
	return nil
}

// handleAdmin handles writes to paths under keys/. The action argument is the path suffix,
// such as "rotate". An empty action creates the key.
func (f *Fake) handleAdmin(name, action string, params map[string]any) *rejection {
	k := f.keys[name]
	switch {
	case k == nil && action == "":
		return f.adminCreate(name, params)
	case k == nil && action == "config":
		return badRequest("no existing key named %s could be found", name)
	case k == nil:
		return notFound("key")
	}
	switch action {
	case "rotate":
		k.add(f.generate(k.typ))
	case "config":
		if fmt.Sprint(params["deletion_allowed"]) == "true" {
			k.flags.DeletionAllowed = true
		}
		minDec := intParam(params, "min_decryption_version", k.minDec)
		minEnc := intParam(params, "min_encryption_version", k.minEnc)
		return k.configure(minDec, minEnc)
	case "trim":
		return k.trim(intParam(params, "min_available_version", 0))
	}
	return nil
}

func (f *Fake) adminCreate(name string, params map[string]any) *rejection {
	typ := stringParam(params, "type", "aes256-gcm96")
	if typ == "hmac" && intParam(params, "key_size", 0) < 32 {
		return &rejection{vaultapi.ErrUnavailable, 500, "invalid key size for HMAC key, must be between 32 and 512 bytes"}
	}
	if !isKeyType(typ) {
		var rej *rejection
		if typ, rej = f.mldsaType(typ, stringParam(params, "parameter_set", "")); rej != nil {
			return rej
		}
	}
	f.create(name, typ)
	return nil
}

func (f *Fake) remove(name string) *rejection {
	if k := f.keys[name]; k == nil || !k.flags.DeletionAllowed {
		return badRequest("error deleting policy %s: deletion is not allowed for this key", name)
	}
	delete(f.keys, name)
	return nil
}
