package issuer

import (
	"signet/audit"
	"signet/signer"
)

// recordUndelivered records that err prevented a signed token from reaching the client.
// Without this record, an auditor would see the signature in Vault's audit log and assume
// that the token was delivered.
func (i *Issuer) recordUndelivered(caller *Caller, token signer.Token, err error) {
	r := caller.Origin.Record()
	r.Event = audit.EventUndelivered
	r.JTI = token.Claims.ID
	r.SID = token.Claims.SessionID
	r.Subject = token.Claims.Subject
	r.Reason = string(asError(err).Code)
	i.cfg.Emit(r)
}

// recordRevocation records the revocation of the token or sessions identified by r. A
// non-nil err means that the outcome is unknown, so the record is marked unconfirmed.
func (i *Issuer) recordRevocation(r audit.Record, err error) {
	r.Event = audit.EventRevoked
	if err != nil {
		r.Reason = "not confirmed: " + string(asError(err).Code)
	}
	i.cfg.Emit(r)
}
