package server

import (
	"time"

	"signet/config"
	"signet/internal/finding"
)

// certificates reads every certificate and CA bundle that the replica uses.
func (s *service) certificates() config.Certificates {
	return s.cfg.Certificates(s.registry.CAFiles()...)
}

func (s *service) certificatesToRenew(now time.Time) []finding.Finding {
	return s.certificates().ToRenew(now)
}
