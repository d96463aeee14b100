#!/bin/sh
# Requests a token as the workload's IAM role; see docs/integrate/workloads.md#aws-iam-roles. Keep a region,
# because STS's global endpoint does not issue these tokens.
set -eu
ID_TOKEN=$(aws sts get-web-identity-token --region us-east-1 --audience https://tokens.example.com \
  --signing-algorithm ES384 --query WebIdentityToken --output text)
curl -fsS --retry 5 https://tokens.example.com/oauth2/token -d grant_type=client_credentials \
  -d client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer \
  -d client_id=reports -d "client_assertion=$ID_TOKEN"
