# Requests a token with private_key_jwt, using PyJWT. See docs/integrate/getting-tokens.md.
import time, uuid
import jwt, requests

ISSUER = "https://tokens.example.com"

def access_token():
    now = int(time.time())
    claims = {"iss": "billing", "sub": "billing", "aud": ISSUER, "iat": now, "exp": now + 60, "jti": str(uuid.uuid4())}
    with open("billing.pem") as key:
        assertion = jwt.encode(claims, key.read(), algorithm="ES256")
    response = requests.post(ISSUER + "/oauth2/token", timeout=10, data={
        "grant_type": "client_credentials", "client_assertion": assertion,
        "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"})
    response.raise_for_status()
    return response.json()["access_token"]
