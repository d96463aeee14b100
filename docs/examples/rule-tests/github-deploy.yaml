# Tests the client deploy in docs/integrate/workloads.md#github-actions.
# The caller is a job in the environment production, after a push to main.
claims:
  iss: https://token.actions.githubusercontent.com
  aud: https://tokens.example.com
  sub: repo:acme/shop:environment:production
  repository: acme/shop
  repository_id: "456789"
  repository_owner: acme
  repository_owner_id: "123456"
  environment: production
  ref: refs/heads/main
  ref_type: branch
  event_name: push
  workflow_ref: acme/shop/.github/workflows/deploy.yaml@refs/heads/main
  runner_environment: github-hosted
expect: deploy
reject:
  new repository with the same name: {repository_id: "4567890"}
  other environment: {environment: production-test}
  no environment: {sub: "repo:acme/shop:ref:refs/heads/main", environment: null}
  other branch: {ref: refs/heads/main-test}
  tag named main: {ref: refs/tags/main, ref_type: tag}
  # An outsider can start these events, and their ref is main.
  pull_request_target: {event_name: pull_request_target}
  comment on an issue: {event_name: issue_comment}
  workflow_run: {event_name: workflow_run}
  pull request:
    sub: repo:acme/shop:pull_request
    environment: null
    ref: refs/pull/7/merge
    event_name: pull_request
  token for another service: {aud: sts.amazonaws.com}
