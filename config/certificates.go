package config

import (
	"time"

	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/internal/tlsutil"
)

// certificateFiles holds the paths of a certificate and its key, or of a CA bundle, along
// with the position of that setting in the configuration.
type certificateFiles struct {
	pos       strictyaml.Position
	cert, key string // key is empty for a CA bundle
}

// A Certificate describes the current contents of a certificate file.
type Certificate struct {
	// Setting is the setting that names the file. It is clients.file for a CA bundle that a
	// clients file names.
	Setting strictyaml.Position
	Path    string
	// Bundle is true for a CA bundle, and false for a certificate that Signet presents.
	Bundle bool
	// NotBefore and NotAfter are the validity period. For a bundle, they are those of the CA
	// that expires last. They are zero if Err is not nil.
	NotBefore, NotAfter time.Time
	// Warnings describes the parts of the file that are skipped.
	Warnings []string
	// Err is non-nil if the file cannot be used at all.
	Err error
}

// Certificates describes a process's certificate files.
type Certificates []Certificate

// Certificates reads the certificates and CA bundles that the configuration names, followed
// by the given CA bundles from the clients files.
func (c *Config) Certificates(clientCAs ...string) (all Certificates) {
	for _, files := range c.certificates {
		all = append(all, files.inspect())
	}
	for _, path := range clientCAs {
		all = append(all, certificateFiles{pos: strictyaml.Position{Field: "clients.file"}, cert: path}.inspect())
	}
	return all
}

func (f certificateFiles) inspect() Certificate {
	c := Certificate{Setting: f.pos, Path: f.cert, Bundle: f.key == ""}
	bundle, err := tlsutil.ReadBundle(f.cert)
	if err != nil {
		c.Err = err
		return c
	}
	c.Warnings = bundle.Warnings

	relevant := bundle.LastToExpire()
	if !c.Bundle {
		pair, err := tlsutil.LoadPair(f.cert, f.key)
		if err != nil {
			c.Err = err
			return c
		}
		relevant = pair.Leaf
	}
	c.NotBefore, c.NotAfter = relevant.NotBefore, relevant.NotAfter
	return c
}

// ToRenew returns a warning for each certificate that, at the given time, is invalid or about
// to expire, and for each bundle whose last CA has expired or is about to. It skips unusable
// files, which [Certificates.Problems] reports.
func (all Certificates) ToRenew(now time.Time) (findings []finding.Finding) {
	for _, c := range all {
		if problem, remedy := c.validityProblem(now); problem != "" {
			findings = append(findings, c.Setting.Finding(finding.Warn, problem, remedy))
		}
	}
	return findings
}

// validityProblem returns a problem and a remedy if c is invalid or due for renewal. Renewal
// is due one week before expiry or when a tenth of the certificate's lifetime remains,
// whichever is later. ACME clients and SPIRE normally renew much earlier.
func (c Certificate) validityProblem(now time.Time) (problem, remedy string) {
	name, renew := c.Path, "renew the certificate; no restart is needed"
	if c.Bundle {
		name, renew = "the last CA in "+c.Path, "add the next CA to the file; no restart is needed"
	}
	tenthOfLifetime := c.NotAfter.Sub(c.NotBefore) / 10
	switch {
	case c.Err != nil:
	case now.Before(c.NotBefore) && !c.Bundle: // a bundle may hold its next CA in advance
		return name + " is not valid before " + c.NotBefore.UTC().Format(time.RFC3339), "check this host's clock, or install a certificate that is already valid"
	case now.After(c.NotAfter):
		return name + " expired at " + c.NotAfter.UTC().Format(time.RFC3339), renew
	case c.NotAfter.Sub(now) < min(tenthOfLifetime, 7*24*time.Hour):
		return name + " expires at " + c.NotAfter.UTC().Format(time.RFC3339), renew
	}
	return "", ""
}

// Problems returns a warning for each unusable file, and for each part of a file that is
// skipped or only looks disabled.
func (all Certificates) Problems() (findings []finding.Finding) {
	for _, c := range all {
		if c.Err != nil {
			findings = append(findings, c.Setting.Finding(finding.Warn, c.Err.Error(), pemRemedy))
		}
		for _, warning := range c.Warnings {
			findings = append(findings, c.Setting.Finding(finding.Warn, warning, "the rest of the file is used, so correct or remove this part"))
		}
	}
	return findings
}
