# Tests the client reports in docs/integrate/workloads.md#aws-iam-roles.
# The caller is a Lambda function with the IAM role reports.
claims:
  iss: https://a1b2c3d4-5678-90ab-cdef-111122223333.tokens.sts.global.api.aws
  aud: https://tokens.example.com
  sub: arn:aws:iam::123456789012:role/reports
  https://sts.amazonaws.com/:
    aws_account: "123456789012"
    source_region: us-east-1
    principal_id: arn:aws:iam::123456789012:role/reports
    lambda_source_function_arn: arn:aws:lambda:us-east-1:123456789012:function:monthly-report
expect: reports
reject:
  other role:
    sub: arn:aws:iam::123456789012:role/reports-test
    https://sts.amazonaws.com/: {principal_id: "arn:aws:iam::123456789012:role/reports-test"}
  IAM user with the role's name:
    sub: arn:aws:iam::123456789012:user/reports
    https://sts.amazonaws.com/: {principal_id: "arn:aws:iam::123456789012:user/reports"}
  role with the same name in another account:
    sub: arn:aws:iam::999999999999:role/reports
    https://sts.amazonaws.com/: {aws_account: "999999999999", principal_id: "arn:aws:iam::999999999999:role/reports"}
  issuer of another account: {iss: "https://f0e1d2c3-5678-90ab-cdef-999999999999.tokens.sts.global.api.aws"}
  token for another service: {aud: "https://vault.example.com"}
