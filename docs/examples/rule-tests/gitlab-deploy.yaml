# Tests the client deploy in docs/integrate/workloads.md#gitlab-cicd.
# The caller is a job on the protected branch main. GitLab sends IDs and ref_protected as strings.
claims:
  iss: https://gitlab.com
  aud: https://tokens.example.com
  sub: project_path:acme/shop:ref_type:branch:ref:main
  namespace_id: "7"
  namespace_path: acme
  project_id: "42"
  project_path: acme/shop
  pipeline_source: push
  ref: main
  ref_type: branch
  ref_path: refs/heads/main
  ref_protected: "true"
  runner_environment: gitlab-hosted
expect: deploy
reject:
  new project with the same path: {project_id: "420"}
  unprotected branch:
    sub: project_path:acme/shop:ref_type:branch:ref:draft
    ref: draft
    ref_path: refs/heads/draft
    ref_protected: "false"
  protected branch of a fork:
    sub: project_path:other/shop:ref_type:branch:ref:main
    namespace_id: "999"
    namespace_path: other
    project_id: "9990"
    project_path: other/shop
  token for another service: {aud: "https://vault.example.com"}
