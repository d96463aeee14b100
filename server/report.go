package server

import (
	"context"
	"os"

	"signet/clients"
	"signet/redis/redisstate"
)

// runReports tells commands through Redis what this replica has loaded, until ctx is done.
func (s *service) runReports(ctx context.Context) error {
	host, _ := os.Hostname() // it only tells replicas with one name apart
	digester := &clients.Digester{Registry: s.registry}
	current := func() redisstate.Report {
		digests := digester.Digests()
		return redisstate.Report{
			Name:     s.cfg.Audit.Replica,
			Host:     host,
			PID:      os.Getpid(),
			Version:  s.version,
			Issuer:   s.cfg.Issuer,
			Rings:    s.ringKIDs(),
			JWKS:     s.publishedKIDs(),
			MACKey:   s.cfg.Refresh.MACKey,
			Profiles: s.profileKeys(),
			Clients:  digests,
			Roster:   digester.Roster(),
		}
	}
	return s.shared.Replicas.Reporter().Run(ctx, current, s.reportDue)
}

// reportSoon asks for a report, because a command may be waiting for one.
func (s *service) reportSoon() {
	select {
	case s.reportDue <- struct{}{}:
	default: // one is already due
	}
}

// ringKIDs returns each ring's kids that verify tokens.
func (s *service) ringKIDs() map[string][]string {
	rings := map[string][]string{}
	for _, ring := range s.rings.Status() {
		rings[ring.Name] = []string{}
		for _, version := range ring.Versions {
			if _, verifies := s.rings.VerificationKey(version.KID); verifies {
				rings[ring.Name] = append(rings[ring.Name], version.KID)
			}
		}
	}
	return rings
}

func (s *service) publishedKIDs() (kids []string) {
	for _, key := range s.keySet().Keys {
		kids = append(kids, key.KID)
	}
	return kids
}

func (s *service) profileKeys() map[string]redisstate.ProfileKey {
	keys := map[string]redisstate.ProfileKey{}
	for _, profile := range s.cfg.JWTs {
		key, _ := s.profiles.SigningKey(profile.Name) // a failure leaves the kid empty
		keys[profile.Name] = redisstate.ProfileKey{Key: profile.Key, Version: profile.Version, KID: key.KID}
	}
	return keys
}
