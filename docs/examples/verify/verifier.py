# Verifies an access token with PyJWT. It checks no scope. See docs/integrate/verifying.md.
# To accept certificate-bound tokens, pass the caller's certificate from getpeercert(binary_form=True).
import jwt
from base64 import urlsafe_b64encode
from hashlib import sha256

ALGORITHMS = ["ES256"]
keys = jwt.PyJWKClient("https://tokens.example.com/.well-known/jwks.json")

def verify(token, certificate=None):
    if jwt.get_unverified_header(token).get("typ") != "at+jwt":
        raise jwt.InvalidTokenError("not an access token")
    key = keys.get_signing_key_from_jwt(token)
    algorithm = key._jwk_data.get("alg")  # the key decides, not the token; older PyJWT has no public name for it
    if algorithm not in ALGORITHMS:
        raise jwt.InvalidAlgorithmError("the key has another algorithm")
    claims = jwt.decode(token, key.key, algorithms=[algorithm], leeway=5,
                        issuer="https://tokens.example.com", audience="https://billing.example.com",
                        options={"require": ["exp"]})
    if "cnf" in claims and not (certificate and claims["cnf"] == {"x5t#S256": thumbprint(certificate)}):
        raise jwt.InvalidTokenError("the token is bound to another certificate or key")
    return claims

def thumbprint(certificate):
    return urlsafe_b64encode(sha256(certificate).digest()).decode().rstrip("=")
