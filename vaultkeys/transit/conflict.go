package transit

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"signet/vaultkeys/vaultapi"
)

// ChangeKey sends a write that rotates, configures or trims a key, and decodes the response's
// data into out, which may be nil. Once sent, the write is not canceled with ctx.
//
// OpenBao 2.6 starts a storage transaction before it locks a key, so the second of two
// concurrent writes to the key fails to commit. The failed write stays in OpenBao's cache, in
// whole or in part, and the next write saves it in a form that no longer matches the key's
// archive. Callers should therefore hold the ring's lock, and must not repeat a write that
// fails with [vaultapi.ErrConflict].
func (p Paths) ChangeKey(ctx context.Context, v ReadWriter, path string, parameters map[string]string, out any) error {
	_, err := v.Write(vaultapi.WithoutInterruption(ctx), path, parameters, out)
	if errors.Is(err, vaultapi.ErrConflict) {
		return p.withRemedy(err)
	}
	return err
}

// CheckTrimmable returns a [vaultapi.ErrConflict] if key lacks its lowest unretired version,
// as it does after a conflict while raising min_decryption_version. A trim would then make
// OpenBao load other versions' keys under the remaining version numbers. The check cannot
// cover HMAC keys, whose versions are not listed.
func (p Paths) CheckTrimmable(key *KeyData) error {
	if _, listed := key.Keys[strconv.Itoa(key.MinLive())]; listed || len(key.Keys) == 0 {
		return nil
	}
	return p.withRemedy(fmt.Errorf("%w: version %d is neither listed nor retired", vaultapi.ErrConflict, key.MinLive()))
}

func (p Paths) withRemedy(conflict error) error {
	return fmt.Errorf("%w; a failed write has left OpenBao's cached copy of the key inconsistent, so before the key is changed again, have an administrator run `bao plugin reload -mounts=%s/`",
		conflict, p.mount())
}
