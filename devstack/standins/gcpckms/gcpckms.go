// Package gcpckms stubs the Google Cloud auto-unseal wrapper of
// github.com/hashicorp/go-kms-wrapping, so that the devstack builds without Google's
// SDK. It reuses the stub in ../awskms.
package gcpckms

import "github.com/hashicorp/go-kms-wrapping/wrappers/awskms/v2"

var (
	NewWrapper = awskms.NewWrapper

	// Vault refers to these environment variable names. They are empty because the stub has
	// no settings.
	EnvGcpCkmsWrapperCredsPath, EnvGcpCkmsWrapperProject, EnvGcpCkmsWrapperLocation, EnvVaultGcpCkmsSealCryptoKey,
	EnvGcpCkmsWrapperCryptoKey, EnvGcpCkmsWrapperKeyRing, EnvVaultGcpCkmsSealKeyRing string
)
