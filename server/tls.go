package server

import (
	"crypto/tls"

	"signet/config"
	"signet/internal/tlsutil"
)

// listenerTLS returns the TLS settings that the public and mutual TLS listeners have in common.
func (s *service) listenerTLS(files config.ServerTLS) (*tls.Config, error) {
	c, err := tlsutil.ServerConfig(files.Cert, files.Key, s.logger)
	if err != nil {
		return nil, err
	}
	if s.cfg.Listen.AEADOnly {
		c.CipherSuites = tlsutil.AEADSuites()
	}
	return c, nil
}
