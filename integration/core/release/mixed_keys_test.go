package release_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"signet/integration/harness"
)

// keyList is the part of `signet keys list -o json` on which both binaries must agree.
// Versions are listed newest first.
type keyList struct {
	Rings []struct {
		Ring     string `json:"ring"`
		Versions []struct {
			Version   int       `json:"version"`
			KID       string    `json:"kid"`
			State     string    `json:"state"`
			CreatedAt time.Time `json:"created_at"`
			SignsFrom timestamp `json:"signs_from"`
			RetiresAt timestamp `json:"retires_at"`
			Use       struct {
				Issued int `json:"issued"`
			} `json:"use"`
		} `json:"versions"`
	} `json:"rings"`
	Revoked []struct {
		KID string `json:"kid"`
	} `json:"revoked"`
}

// timestamp is a time in the key list. Only its "at" member is compared.
type timestamp struct {
	At time.Time `json:"at"`
}

func (i *installation) listKeys(t *testing.T, binary string) (list keyList) {
	t.Helper()
	i.runJSON(t, &list, binary, "keys", "list")
	return list
}

// wantSameKeys waits until both binaries list the same keys.
func (i *installation) wantSameKeys(t *testing.T) {
	t.Helper()
	var release, head keyList
	defer func() {
		if t.Failed() {
			t.Logf("keys listed by the release binary: %+v\nkeys listed by the head binary: %+v", release, head)
		}
	}()
	harness.Eventually(t, maxWait, "both binaries list the same keys", func() bool {
		release, head = i.listKeys(t, i.release.binary), i.listKeys(t, i.head.binary)
		return reflect.DeepEqual(release, head)
	})
}

// sameJWKS reports whether both replicas serve a byte-identical JWKS.
func (i *installation) sameJWKS(t *testing.T) bool {
	t.Helper()
	const path = "/.well-known/jwks.json"
	return string(i.release.Get(t, path).Body) == string(i.head.Get(t, path).Body)
}

// checkRotation uses the first replica's binary to rotate a key, and waits for both
// replicas to publish the new version.
func (i *installation) checkRotation(t *testing.T, first, second replica) {
	before := len(second.KIDs(t))
	i.run(t, first.binary, "keys", "rotate", "--ring", first.ring, "--yes")
	harness.Eventually(t, maxWait, "both replicas publish the new version", func() bool {
		return len(second.KIDs(t)) == before+1 && i.sameJWKS(t)
	})
	i.wantSameKeys(t)
}

// checkRotatedKeysSign waits until both replicas sign with the versions that checkRotation
// added. It runs late in the test so that most of publish_delay has already elapsed.
func (i *installation) checkRotatedKeysSign(t *testing.T) {
	for _, ring := range i.listKeys(t, i.release.binary).Rings[:2] { // the third ring, hs256Ring, was not rotated
		newest := ring.Versions[0]
		for _, r := range []replica{i.release, i.head} {
			harness.Eventually(t, harness.PublishDelay+maxWait, "the new version signs", func() bool {
				return time.Now().After(newest.SignsFrom.At) && harness.KID(t, i.issue(t, r, ring.Ring)) == newest.KID
			})
		}
	}
	i.wantSameKeys(t)
}

// checkRevokedKey uses the first replica's binary to revoke the key that signed a token.
// The second replica must remove that key from its JWKS, reject the token, and accept
// tokens signed by the next key.
func (i *installation) checkRevokedKey(t *testing.T, first, second replica) {
	token := i.issue(t, first, first.ring)
	i.run(t, first.binary, "keys", "revoke", "--kid", harness.KID(t, token), "--yes")
	harness.Eventually(t, maxWait, "the key is no longer published", func() bool {
		return !slices.Contains(second.KIDs(t), harness.KID(t, token)) && !second.Active(t, i.Demo, token) && i.sameJWKS(t)
	})
	harness.Eventually(t, maxWait, "tokens signed by the next key are active", func() bool {
		return second.Active(t, i.Demo, i.issue(t, first, first.ring))
	})
	i.wantSameKeys(t)
}

// deactivateHS256Version rotates the HS256 ring and deactivates the previous version by
// raising min_encryption_version. It returns a token signed by the deactivated version.
//
// An HS256 kid is the hash of an HMAC, and Vault refuses to compute an HMAC with a
// deactivated version. A process that starts after the deactivation must therefore derive
// the kid from the HMAC that another process stored in Redis, in the "proof" field.
func (i *installation) deactivateHS256Version(t *testing.T) (token string) {
	t.Helper()
	token = i.issue(t, i.release, hs256Ring)
	version := i.Vault.Latest(t, hs256Ring)
	harness.Eventually(t, maxWait, "the kid is recorded where the release binary expects it", func() bool {
		return i.redis.HExists(t.Context(), "signet:kids:"+hs256Ring, fmt.Sprintf("%d.proof", version)).Val()
	})
	i.Vault.Rotate(t, hs256Ring)
	i.Vault.Configure(t, hs256Ring, map[string]any{"min_encryption_version": version + 1})
	return token
}
