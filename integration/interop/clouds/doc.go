// Package clouds tests the instructions in docs/integrate/third-parties.md and
// docs/integrate/getting-tokens.md. In these tests, a real Signet issues tokens, and the AWS, Google
// Cloud and Azure SDKs and the ghinstallation library exchange them for vendor credentials.
// The vendors' endpoints are in-process fakes.
package clouds
