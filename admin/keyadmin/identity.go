package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/admin/replicas"
	"signet/audit"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// An IdentityCheck tells a deployment's Vault from another that has keys of the same names. It
// compares the kids in that Vault with those in the deployment's Redis. All fields are required.
type IdentityCheck struct {
	Vault    transit.ReadWriter
	Mount    string
	Rings    []vaultkeys.RingConfig
	KIDs     vaultkeys.KIDStore
	Replicas replicas.Source
	Emit     func(audit.Record) // see [transit.Deriver]
}

// Confirm returns an error unless the Vault has a key that the deployment has used. A restored
// backup of the deployment's Vault passes too.
func (c *IdentityCheck) Confirm(ctx context.Context) error {
	known, err := c.knownKIDs(ctx)
	if err != nil {
		return fmt.Errorf("the deployment's kids cannot be read from Redis: %w", err)
	}

	// Deriving an HS256 kid needs another permission and an audit record, so try those rings last.
	var errs []error
	for _, symmetric := range []bool{false, true} {
		for i := range c.Rings {
			if c.Rings[i].Algorithm.Symmetric() != symmetric {
				continue
			}
			kids, err := c.vaultKIDs(ctx, &c.Rings[i])
			for _, kid := range kids {
				if slices.Contains(known, kid) {
					return nil
				}
			}
			if !errors.Is(err, transit.ErrMisconfigured) { // its advice to create the key would mislead
				errs = append(errs, err)
			}
		}
	}

	if err := errors.Join(errs...); err != nil {
		return err
	}
	if len(known) == 0 {
		return errors.New("no replica has recorded a kid in Redis")
	}
	return errors.New("it shares no key with the replicas")
}

// Remember records the kids of a confirmed Vault after a change. The change may have deleted every
// key that the replicas know, and they do not learn the new ones while they are disconnected, as
// during a restore. Errors are ignored, because they can only make a later Confirm fail.
func (c *IdentityCheck) Remember(ctx context.Context) {
	for i := range c.Rings {
		kids, _ := c.vaultKIDs(ctx, &c.Rings[i])
		for version, kid := range kids {
			_ = c.KIDs.Save(ctx, confirmedName(c.Rings[i].Name), version, kid)
		}
	}
}

// confirmedName returns the name under which Remember records a ring's kids, apart from those of
// the replicas. Ring names never contain a colon.
func confirmedName(ring string) string { return ring + ":confirmed" }

func (c *IdentityCheck) knownKIDs(ctx context.Context) (known []string, err error) {
	for i := range c.Rings {
		for _, name := range []string{c.Rings[i].Name, confirmedName(c.Rings[i].Name)} {
			recorded, err := c.KIDs.Load(ctx, name)
			if err != nil {
				return nil, err
			}
			known = slices.AppendSeq(known, maps.Values(recorded))
		}
	}

	// A report has a new kid up to a refresh interval sooner.
	reports, err := replicas.Compare(ctx, c.Replicas, replicas.Files{})
	if err != nil {
		return nil, err
	}
	for _, r := range reports.Replicas {
		known = append(known, r.KIDs()...)
	}
	return known, nil
}

// vaultKIDs returns the kids that Vault itself vouches for, by version.
func (c *IdentityCheck) vaultKIDs(ctx context.Context, ring *vaultkeys.RingConfig) (map[int]string, error) {
	deriver := transit.Deriver{Vault: c.Vault, Paths: transit.Paths{Mount: c.Mount}, Emit: c.Emit}
	read, err := vaultkeys.ReadRing(ctx, c.Vault, deriver.Paths, ring, time.Now)
	if err != nil {
		return nil, fmt.Errorf("reading ring %q: %w", ring.Name, err)
	}

	kids := map[int]string{}
	for _, v := range read.ListedVersions {
		if ring.Algorithm.Symmetric() && v.Version >= read.Key.MinEncryption {
			v.KID, err = vaultkeys.SymmetricKID(ctx, &deriver, ring.Name, v.Version)
			if err != nil && !errors.Is(err, vaultapi.ErrVersionRejected) {
				return kids, fmt.Errorf("deriving a kid of ring %q: %w", ring.Name, err)
			}
		}
		if v.KID != "" {
			kids[v.Version] = v.KID
		}
	}
	return kids, nil
}
