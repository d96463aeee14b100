# With Authlib and requests, call your API as in billing.get("https://billing.example.com/invoices").
# See docs/integrate/getting-tokens.md.
import os
from authlib.integrations.requests_client import OAuth2Session

billing = OAuth2Session("orders", os.environ["SIGNET_CLIENT_SECRET"], grant_type="client_credentials",
                        token_endpoint="https://tokens.example.com/oauth2/token")
billing.fetch_token()
