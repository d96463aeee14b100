# Save this as .github/workflows/deploy.yaml. See docs/integrate/workloads.md#github-actions.
on:
  push:
    branches: [main]
jobs:
  deploy:
    runs-on: ubuntu-latest
    environment: production
    permissions:
      id-token: write
    steps:
      - name: Call the deployment API
        shell: bash
        run: |
          ID_TOKEN=$(curl -fsS -H "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" \
            "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=https://tokens.example.com" | jq -r .value)
          echo "::add-mask::$ID_TOKEN"
          TOKEN=$(curl -fsS --retry 5 https://tokens.example.com/oauth2/token -d grant_type=client_credentials \
            -d client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer \
            -d client_id=deploy -d "client_assertion=$ID_TOKEN" | jq -r .access_token)
          echo "::add-mask::$TOKEN"
          curl -fsS -X POST -H "Authorization: Bearer $TOKEN" https://deploy.example.com/releases
