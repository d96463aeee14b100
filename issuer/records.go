package issuer

import (
	"signet/audit"
	"signet/signer"
)

// withheld records that no client got a signed token, because of err. Vault's audit log contains the
// signature, so without this record an auditor would count the token as one that a client got.
func (i *Issuer) withheld(caller *Caller, token signer.Token, err error) {
	r := caller.Record
	r.Event = audit.EventUndelivered
	r.JTI = token.Claims.ID
	r.SID = token.Claims.SessionID
	r.Subject = token.Claims.Subject
	r.Reason = string(asError(err).Code)
	i.cfg.Emit(r)
}

// revoked records that a token or some sessions were ended. The caller has written into r which token
// or sessions. If err is not nil, it is unknown whether they were ended, and the record says that this
// was not confirmed.
func (i *Issuer) revoked(r audit.Record, err error) {
	r.Event = audit.EventRevoked
	if err != nil {
		r.Reason = "not confirmed: " + string(asError(err).Code)
	}
	i.cfg.Emit(r)
}
