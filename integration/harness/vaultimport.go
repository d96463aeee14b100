package harness

import (
	"crypto/x509"
	"net/http"
	"testing"

	"signet/testutil/keywrap"
)

// Import imports a private key into the transit engine, like `vault transit import`. If the
// transit key already exists, the private key becomes its next version. See
// https://developer.hashicorp.com/vault/docs/secrets/transit/key-wrapping-guide
func (v *Vault) Import(t testing.TB, key, keyType string, privateKey any) {
	t.Helper()
	wrappingKey, _ := v.Must(t, http.MethodGet, "transit/wrapping_key", nil)["public_key"].(string)
	der, err := x509.MarshalPKCS8PrivateKey(privateKey)
	if err != nil {
		t.Fatal(err)
	}
	ciphertext, err := keywrap.Wrap(wrappingKey, der)
	if err != nil {
		t.Fatal(err)
	}
	path := "transit/keys/" + key + "/import"
	if status, _ := v.Do(t, v.RootToken, http.MethodGet, "transit/keys/"+key, nil); status == http.StatusOK {
		path += "_version"
	}
	v.Must(t, http.MethodPost, path, map[string]string{
		"type": keyType, "hash_function": "SHA256", "ciphertext": ciphertext,
	})
}
