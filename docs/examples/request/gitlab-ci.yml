# Add this job to .gitlab-ci.yml. Its image needs curl and jq. See docs/integrate/workloads.md#gitlab-cicd.
deploy:
  id_tokens:
    ID_TOKEN:
      aud: https://tokens.example.com
  script:
    - |
      TOKEN=$(curl -fsS --retry 5 https://tokens.example.com/oauth2/token -d grant_type=client_credentials \
        -d client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer \
        -d client_id=deploy -d "client_assertion=$ID_TOKEN" | jq -r .access_token)
      curl -fsS -X POST -H "Authorization: Bearer $TOKEN" https://deploy.example.com/releases
