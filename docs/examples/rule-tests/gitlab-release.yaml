# Tests the client deploy in docs/integrate/workloads.md#gitlab-cicd, after you add ref_path to its rule.
# The caller is a job on the protected tag v1.4.0.
claims:
  iss: https://gitlab.com
  aud: https://tokens.example.com
  sub: project_path:acme/shop:ref_type:tag:ref:v1.4.0
  namespace_id: "7"
  namespace_path: acme
  project_id: "42"
  project_path: acme/shop
  pipeline_source: push
  ref: v1.4.0
  ref_type: tag
  ref_path: refs/tags/v1.4.0
  ref_protected: "true"
  runner_environment: gitlab-hosted
expect: deploy
reject:
  new project with the same path: {project_id: "420"}
  unprotected tag: {ref_protected: "false"}
  other tag: {ref: nightly, ref_path: refs/tags/nightly}
  branch with the tag's name: {ref_type: branch, ref_path: refs/heads/v1.4.0}
