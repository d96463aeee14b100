// Package alicloudkms stubs the Alibaba Cloud auto-unseal wrapper of
// github.com/hashicorp/go-kms-wrapping, so that the devstack builds without Alibaba's
// SDK. It reuses the stub in ../awskms.
package alicloudkms

import "github.com/hashicorp/go-kms-wrapping/wrappers/awskms/v2"

var (
	NewWrapper = awskms.NewWrapper

	// Vault refers to these environment variable names. They are empty because the stub has
	// no settings.
	EnvVaultAliCloudKmsSealKeyId, EnvAliCloudKmsWrapperKeyId string
)
