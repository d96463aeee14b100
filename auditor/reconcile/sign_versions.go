package reconcile

import (
	"context"
	"fmt"
	"strconv"

	"signet/auditor/vaultlog"
)

// hashedVersions checks that each HMAC was computed with the key version that its record
// specifies. In a hashed audit log, an HMAC's key version appears only as a hashed request
// parameter. There are few distinct hashes, so Vault is queried once per version at the end
// of the run.
type hashedVersions struct {
	cfg      *Config
	hashes   *hashCache
	findings *findings

	pending map[hashedVersion]*Finding // a finding is reported only if its logged hash does not match the recorded version

	unchecked int // number of HMACs
}

type hashedVersion struct {
	salt            salt
	recordedVersion int
	loggedHash      string // the version's hash, as it appears in the audit log
	// acceptedID keeps an accepted request apart. An aggregate has the ID of its first request,
	// which must not accept the others.
	acceptedID string
}

func (v *hashedVersions) add(r *signRequest, recordedVersion int) {
	if !vaultlog.Hashed([]byte(r.versionText)) || !v.cfg.inPeriod(r.Time) {
		return
	}
	id := hashedVersion{salt: r.logged[0].salt, recordedVersion: recordedVersion, loggedHash: r.versionText}
	if v.cfg.mayAccept(r.ID) {
		id.acceptedID = r.ID
	}

	f := v.pending[id]
	if f == nil {
		f = r.finding(WrongVersion, fmt.Sprintf("signed with a different key version than the recorded version %d", recordedVersion))
		f.Key = r.Key
		v.pending[id] = f
	}
	f.addRequest(&r.loggedRequest, r.numSignatures)
}

func (v *hashedVersions) finish(ctx context.Context) {
	for id, f := range v.pending {
		hash := v.hashes.hashOf(ctx, strconv.Itoa(id.recordedVersion))
		if !v.hashes.canResolve(ctx, f.Time, id.salt) {
			v.unchecked += f.Count
		} else if hash != id.loggedHash {
			v.findings.add(f)
		}
	}
}
