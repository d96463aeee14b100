package config

import (
	"cmp"
	"fmt"
	"strings"

	"signet/internal/finding"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
	"signet/internal/tlsutil"
)

// A fileCheck verifies that the secret or certificate named by a setting is usable.
type fileCheck struct {
	at     strictyaml.Position
	remedy string
	check  func() error
}

// CheckFiles reads every secret and certificate that the configuration refers to, without
// retaining them. If any are unusable, it returns a [*strictyaml.Error] that lists each
// failure. If any settings or sections are given, it reports only their files.
func (c *Config) CheckFiles(sections ...string) error {
	var violations []finding.Finding
	for _, f := range c.fileChecks {
		if err := f.check(); err != nil {
			violations = append(violations, f.at.Finding(finding.Fail, err.Error(), f.remedy))
		}
	}
	return strictyaml.NewError(c.path, findingsIn(violations, sections...))
}

// CheckKeeperFiles is like [Config.CheckFiles], but covers only what `signet keeper` reads.
func (c *Config) CheckKeeperFiles() error {
	return c.CheckFiles("keeper", "redis", "vault.ca_cert", "vault.tls")
}

// path reads a path setting, resolving it relative to the configuration file's directory.
func (l *loader) path(m *strictyaml.Map, key, def string) string {
	path := regularfile.Resolve(l.cfg.path, m.String(key, def))
	if path != "" {
		l.cfg.files = append(l.cfg.files, path)
	}
	return path
}

// Files returns the paths that the configuration refers to, such as the clients file,
// credentials and certificates. The files might not exist.
func (c *Config) Files() []string { return c.files }

// secretPath reads the path of a secret file. The setting is required if def is empty.
func (l *loader) secretPath(m *strictyaml.Map, key, def string) string {
	if def == "" {
		m.Required(key, "PATH")
	}
	path := cmp.Or(l.path(m, key, ""), def)
	l.addSecretCheck(m, key, Secret{File: path})
	return path
}

// addSecretCheck makes CheckFiles verify that s is readable and does not look like JSON.
// Vault and Vault Agent can write a whole JSON response instead of the bare secret.
func (l *loader) addSecretCheck(m *strictyaml.Map, key string, s Secret) {
	check := func() error {
		text, err := s.Read()
		if err != nil {
			return err
		}
		isPassword := strings.HasSuffix(key, "password") // a password may begin with a brace
		if strings.HasPrefix(text, "{") && !isPassword {
			return fmt.Errorf("%s contains JSON instead of the bare secret: remove wrap_ttl from the Vault Agent sink, or run `vault` with -field", s)
		}
		return nil
	}
	l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At(key), remedy: "provide the secret and make it readable by this user", check: check})
}

const pemRemedy = "provide valid, matching PEM files that this user can read"

// caCert reads the optional ca_cert setting, the path of a PEM CA bundle.
func (l *loader) caCert(m *strictyaml.Map) string {
	path := l.path(m, "ca_cert", "")
	if path == "" {
		return ""
	}
	check := func() error {
		if _, err := tlsutil.LoadCAs(path); err != nil {
			return fmt.Errorf("loading CA certificates: %w", err)
		}
		return nil
	}
	l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At("ca_cert"), remedy: pemRemedy, check: check})
	l.cfg.certificates = append(l.cfg.certificates, certificateFiles{pos: m.At("ca_cert"), cert: path})
	return path
}

// certificate reads the optional cert and key settings, which must appear together.
func (l *loader) certificate(m *strictyaml.Map) (cert, key string) {
	cert = l.path(m, "cert", "")
	key = l.path(m, "key", "")

	switch {
	case cert != "" && key == "":
		m.Reject("cert", "is set without key", "set both cert and key")
	case cert == "" && key != "":
		m.Reject("key", "is set without cert", "set both cert and key")
	case cert != "":
		check := func() error {
			if _, err := tlsutil.LoadPair(cert, key); err != nil {
				return fmt.Errorf("loading the certificate and its key: %w", err)
			}
			return nil
		}
		l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At("cert"), remedy: pemRemedy, check: check})
		l.cfg.certificates = append(l.cfg.certificates, certificateFiles{pos: m.At("cert"), cert: cert, key: key})
	}
	return cert, key
}
