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

// fileCheck is a check of a secret or a certificate to which a setting refers.
type fileCheck struct {
	at     strictyaml.Position // the place of the setting
	remedy string
	check  func() error // reads the secret or the certificate, and returns an error if it is unusable
}

// CheckFiles reads every secret and every certificate to which the configuration refers. It returns a
// [*strictyaml.Error] with a violation for each unusable one; nil if all are usable. It does not store
// what it reads.
func (c *Config) CheckFiles() error {
	var violations []finding.Finding
	for _, f := range c.fileChecks {
		if err := f.check(); err != nil {
			violations = append(violations, f.at.Finding(finding.Fail, err.Error(), f.remedy))
		}
	}
	return strictyaml.NewError(c.path, violations)
}

// path reads a setting that is the path of a file; def is the default. A relative path begins at the
// directory of the configuration file.
func (l *loader) path(m *strictyaml.Map, key, def string) string {
	path := regularfile.Resolve(l.cfg.path, m.String(key, def))
	if path != "" {
		l.cfg.files = append(l.cfg.files, path)
	}
	return path
}

// Files returns the paths that the configuration refers to, such as the clients file,
// credentials and certificates. They need not exist.
func (c *Config) Files() []string { return c.files }

// secretPath reads a setting that is the path of a file with a secret; def is the default. If def is
// empty, the setting is required.
func (l *loader) secretPath(m *strictyaml.Map, key, def string) string {
	if def == "" {
		m.Required(key, "PATH")
	}
	path := cmp.Or(l.path(m, key, ""), def)
	l.addSecretCheck(m, key, Secret{File: path})
	return path
}

// addSecretCheck adds a check for CheckFiles. The secret must be readable. It must not begin like JSON,
// because Vault and Vault Agent can write a whole answer, in JSON, in place of the secret alone.
func (l *loader) addSecretCheck(m *strictyaml.Map, key string, s Secret) {
	check := func() error {
		text, err := s.Read()
		if err != nil {
			return err
		}
		isPassword := strings.HasSuffix(key, "password") // a password may begin with a brace
		if strings.HasPrefix(text, "{") && !isPassword {
			return fmt.Errorf("%s has JSON, and the bare text is needed: a sink of Vault Agent writes that without wrap_ttl, `vault` with -field", s)
		}
		return nil
	}
	l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At(key), remedy: "provide it, readable for this user", check: check})
}

const remedyForPEM = "provide PEM files that fit, readable for this user"

// authority reads the setting ca_cert, the path of a PEM file with the authorities to trust; "" if it is
// not set.
func (l *loader) authority(m *strictyaml.Map) string {
	path := l.path(m, "ca_cert", "")
	if path == "" {
		return ""
	}
	check := func() error {
		if _, err := tlsutil.LoadCAs(path); err != nil {
			return fmt.Errorf("loading the authorities: %w", err)
		}
		return nil
	}
	l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At("ca_cert"), remedy: remedyForPEM, check: check})
	return path
}

// certificate reads the settings cert and key, the paths of a certificate and its private key; "" if they
// are not set. It refuses one without the other.
func (l *loader) certificate(m *strictyaml.Map) (cert, key string) {
	cert = l.path(m, "cert", "")
	key = l.path(m, "key", "")
	switch {
	case cert != "" && key == "":
		m.Reject("cert", "stands without key", "give both files, or neither")
	case cert == "" && key != "":
		m.Reject("key", "stands without cert", "give both files, or neither")
	case cert != "":
		check := func() error {
			if _, err := tlsutil.LoadPair(cert, key); err != nil {
				return fmt.Errorf("loading the certificate and its key: %w", err)
			}
			return nil
		}
		l.cfg.fileChecks = append(l.cfg.fileChecks, fileCheck{at: m.At("cert"), remedy: remedyForPEM, check: check})
		l.cfg.certificates = append(l.cfg.certificates, certificateFiles{at: m.At("cert"), cert: cert, key: key})
	}
	return cert, key
}
