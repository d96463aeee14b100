// Package config loads and validates signet.yaml. It reports all violations at once, each
// with its line number and a remedy.
//
// It also checks that the configured durations are consistent: for example, that a key is
// published for long enough before it starts signing. Other packages rely on these checks.
//
// The package opens no network connections. Only [Secret.Read], [Former.Keys],
// [Config.CheckFiles], [Config.Certificates] and [Config.Warnings] read the files
// that a configuration refers to. The clients file is parsed by package clients.
//
// # How a file is loaded
//
// config.go declares [Config], and is the place to look up a setting. To see how a setting is
// read, start at [Load] in load.go, which takes these steps:
//
//  1. It resolves {env: NAME} in the settings that accept it, except in secrets (variables.go).
//  2. loader.read reads the sections, applies their defaults, and rejects invalid values.
//  3. If every setting is valid, loader.checkGuards rejects unsafe combinations (guards.go).
//
// guards.go also has [Config.Warnings], for settings that are valid but risky.
//
// # Sections
//
// The function that reads a section is usually named after it.
//
//	listen, ops               listen.go; mtls.go for listen.mtls
//	vault, keeper, auditor    vault.go; vaulttls.go for vault.tls
//	rings, keys               keys.go; former.go for keys.former
//	redis, tokens, jwts       the files of those names
//	the other settings        load.go
//
// # Other files
//
// secret.go, files.go and certificates.go read and check the secrets and certificates that a
// configuration refers to. ops.go reads only ops.address, for `signet health`. ringchoice.go
// chooses the key ring of a new configuration.
package config
