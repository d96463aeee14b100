package issuer

import (
	"signet/clients"
	"signet/clients/assertion"
	"signet/signer"
)

// This file holds the rules for sender-constrained tokens, which are bound either to a DPoP
// key (RFC 9449) or to a client certificate (RFC 8705 section 3).

// bind binds d to its caller's key or certificate, as the client's policy requires.
func (d *draft) bind() error {
	if d.caller.DPoP && d.caller.BoundKey == "" {
		return Reject(InvalidProof, "this client must send a DPoP proof because its tokens are bound to a key")
	}
	d.claims.BoundKey = d.caller.BoundKey

	if !d.caller.CertificateBound {
		return nil
	}
	certificate := d.caller.Certificate
	if certificate == nil {
		return Reject(InvalidRequest, "this client must authenticate with mutual TLS because its tokens are certificate-bound; use the token endpoint in mtls_endpoint_aliases, and send client_id without a secret or assertion")
	}
	d.claims.BoundCertificate = certificate.Thumbprint
	d.capExpiry(certificate.NotAfter)
	if d.expiresImmediately() {
		return Reject(InvalidRequest, "the client certificate expires in less than a second; reconnect with a renewed certificate")
	}
	return nil
}

func isBound(c *signer.Claims) bool { return c.BoundKey != "" || c.BoundCertificate != "" }

func bindsTokens(client *clients.Client) bool { return client.DPoP || client.CertificateBound }

// errBindingLost rejects an attempt to exchange a bound token for a bearer token, because
// such an exchange would let an attacker use a stolen token without its key.
var errBindingLost = Reject(InvalidRequest, "the subject token is bound to a key or a certificate, so only a client with dpop: true or certificate_bound: true may exchange it")

// checkGrantHolder rejects a bound ID-JAG that comes without its key or certificate. Other bound
// tokens need neither, because the client that exchanges one is usually its recipient and lacks them.
func checkGrantHolder(caller *Caller, grant *assertion.UserGrant) *Error {
	switch {
	case grant == nil:
	case grant.BoundKey != "" && grant.BoundKey != caller.BoundKey:
		return Reject(InvalidRequest, "the ID-JAG is bound to a key, so the client needs dpop: true and must send a DPoP proof by the key in cnf.jkt")
	case grant.BoundCertificate != "" && (caller.Certificate == nil || caller.Certificate.Thumbprint != grant.BoundCertificate):
		return Reject(InvalidRequest, "the ID-JAG is bound to a certificate, so the client needs certificate_bound: true and must authenticate with the certificate in cnf.x5t#S256")
	}
	return nil
}

// enforcesBinding reports whether the client is known to enforce the kind of binding
// that the token has. It always returns true for an unbound token.
func enforcesBinding(client *clients.Client, c *signer.Claims) bool {
	return (c.BoundKey == "" || client.DPoP) && (c.BoundCertificate == "" || client.CertificateBound)
}

// checkSender verifies that the sender of a bound token holds the DPoP key or certificate
// that the token is bound to. It rejects an unbound token only if the request has a DPoP
// proof or requires a bound token.
func checkSender(claims *signer.Claims, r VerifyRequest) error {
	switch {
	case claims.BoundKey == "" && r.VerifyProof != nil:
		return Reject(InvalidToken, "the token is not bound to a key; send it with the Bearer scheme")
	case claims.BoundKey != "" && r.VerifyProof == nil:
		return Reject(InvalidProof, "the token is bound to a key; send it with the DPoP scheme and a proof in the DPoP header")
	case claims.BoundKey != "":
		return checkThumbprint(claims.BoundKey, r.VerifyProof, "the DPoP proof's key does not match the key that the token is bound to")
	case claims.BoundCertificate != "" && r.ClientCertificate == nil:
		return Reject(InvalidToken, "the token is bound to a certificate, but the request has no client certificate")
	case claims.BoundCertificate != "":
		return checkThumbprint(claims.BoundCertificate, r.ClientCertificate, "the token is bound to another certificate; after renewing a certificate, request a new token")
	case r.RequireBound:
		return Reject(InvalidToken, "this API accepts only tokens that are bound to a DPoP key or a certificate")
	}
	return nil
}

func checkThumbprint(want string, getThumbprint func() (string, error), mismatchMessage string) error {
	got, err := getThumbprint()
	if err != nil {
		return err
	}
	if got != want {
		return Reject(InvalidToken, "%s", mismatchMessage)
	}
	return nil
}
