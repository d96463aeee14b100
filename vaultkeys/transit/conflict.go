package transit

import (
	"errors"
	"fmt"
	"strconv"

	"signet/vaultkeys/vaultapi"
)

// OpenBao 2.6 starts a storage transaction before it locks a key, so the second of two
// concurrent writes to the key fails to commit. The failed write stays in OpenBao's cache, in
// whole or in part, and the next write saves it in a form that no longer matches the key's
// archive. Repeating the write therefore does not help. Signet avoids such conflicts with a
// lock in Redis. If one occurs anyway, a command fails and a keeper ends its round.

// ExplainConflict adds the remedy to an error that is a [vaultapi.ErrConflict]. It returns
// other errors unchanged.
func (p Paths) ExplainConflict(err error) error {
	if !errors.Is(err, vaultapi.ErrConflict) {
		return err
	}
	return fmt.Errorf("%w; a failed write has left OpenBao's cached copy of the key inconsistent, so before the key is changed again, have an administrator run `bao plugin reload -mounts=%s/`",
		err, p.mount())
}

// CheckTrimmable returns a [vaultapi.ErrConflict] if the key lacks its lowest unretired
// version, as it does after a conflict while raising min_decryption_version. A trim would
// then make OpenBao load other versions' keys under the remaining version numbers. The check
// cannot cover HMAC keys, whose versions are not listed.
func (d *KeyData) CheckTrimmable() error {
	if _, listed := d.Keys[strconv.Itoa(d.MinLive())]; listed || len(d.Keys) == 0 {
		return nil
	}
	return fmt.Errorf("%w: version %d is neither listed nor retired", vaultapi.ErrConflict, d.MinLive())
}
