# Tests the client ci in docs/integrate/workloads.md#tell-an-api-which-workload-calls.
# The caller is a pull request's job, because the client admits every job of the organization.
claims:
  iss: https://token.actions.githubusercontent.com
  aud: https://tokens.example.com
  sub: repo:acme/website:pull_request
  repository: acme/website
  repository_id: "567890"
  repository_owner: acme
  repository_owner_id: "123456"
  ref: refs/pull/7/merge
  event_name: pull_request
  workflow_ref: acme/website/.github/workflows/build.yaml@refs/pull/7/merge
  runner_environment: github-hosted
expect: ci
reject:
  new organization with the same name: {repository_owner_id: "1234567"}
  job in a fork:
    sub: repo:other/website:pull_request
    repository: other/website
    repository_id: "999001"
    repository_owner: other
    repository_owner_id: "999"
