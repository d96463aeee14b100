# Tests the client release in docs/integrate/workloads.md#matching-workloads.
# The caller is a job that runs after the tag v1.4.0 was pushed.
claims:
  iss: https://token.actions.githubusercontent.com
  aud: https://tokens.example.com
  sub: repo:acme/shop:ref:refs/tags/v1.4.0
  repository: acme/shop
  repository_id: "456789"
  repository_owner: acme
  repository_owner_id: "123456"
  ref: refs/tags/v1.4.0
  ref_type: tag
  event_name: push
  workflow_ref: acme/shop/.github/workflows/release.yaml@refs/tags/v1.4.0
  runner_environment: github-hosted
expect: release
reject:
  new repository with the same name: {repository_id: "4567890"}
  other tag: {ref: refs/tags/nightly}
  nested tag: {ref: refs/tags/v1/test}
  branch with the tag's name: {ref: refs/heads/v1.4.0, ref_type: branch}
  manual run: {event_name: workflow_dispatch}
