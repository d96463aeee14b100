# Add these settings to a Django REST framework project with simplejwt. They check neither scope nor typ.
# See docs/integrate/verifying.md.
REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework_simplejwt.authentication.JWTStatelessUserAuthentication"],
    "DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAuthenticated"],  # otherwise a request needs no token
}
SIMPLE_JWT = {
    "JWK_URL": "https://tokens.example.com/.well-known/jwks.json", "ALGORITHM": "ES256", "LEEWAY": 5,
    "ISSUER": "https://tokens.example.com", "AUDIENCE": "https://billing.example.com",
    "TOKEN_TYPE_CLAIM": None, "USER_ID_CLAIM": "sub",
}
