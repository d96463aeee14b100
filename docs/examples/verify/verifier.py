# Verifies an access token with PyJWT. It checks no scope. See docs/integrate/verifying.md.
# To accept certificate-bound tokens, pass the caller's certificate from getpeercert(binary_form=True).
import jwt
from base64 import urlsafe_b64encode
from hashlib import sha256

keys = jwt.PyJWKClient("https://tokens.example.com/.well-known/jwks.json")

def verify(token, certificate=None):
    if jwt.get_unverified_header(token).get("typ") != "at+jwt":
        raise jwt.InvalidTokenError("not an access token")
    claims = jwt.decode(token, keys.get_signing_key_from_jwt(token).key, algorithms=["ES256"], leeway=5,
                        issuer="https://tokens.example.com", audience="https://billing.example.com",
                        options={"require": ["exp"]})
    if "cnf" in claims and not (certificate and claims["cnf"] == {"x5t#S256": thumbprint(certificate)}):
        raise jwt.InvalidTokenError("the token is bound to another certificate or key")
    return claims

def thumbprint(certificate):
    return urlsafe_b64encode(sha256(certificate).digest()).decode().rstrip("=")
