package redisstate

import (
	"context"
	"slices"
)

// Foreign returns the reports of other deployments that use this Redis and key prefix, without their
// clients. Such a report names another issuer URL and has none of the caller's kids. Either difference
// alone is normal, because a rolling restart can change the URL or replace all keys. Reports of 0.22.0
// name no issuer URL, and never count. Nor does a report without kids, which may come from an earlier,
// misconfigured attempt of the caller's own deployment.
//
// There are none if a replica with the caller's kids reports too. Both deployments then use this Redis
// already, and refusing the caller would only stop its own deployment's rollout.
//
// Foreign calls ownKIDs only if a report names another issuer URL. It does not write to Redis.
func (r *Replicas) Foreign(ctx context.Context, issuer string, ownKIDs func() []string) (foreign []Report, err error) {
	stored, _, err := r.readStored(ctx)
	if err != nil {
		return nil, err
	}
	for _, report := range stored {
		if report.Issuer != "" && report.Issuer != issuer && len(report.AccessKIDs()) > 0 {
			foreign = append(foreign, report.Report)
		}
	}
	if len(foreign) == 0 {
		return nil, nil
	}

	own := ownKIDs()
	sharesKID := func(report storedReport) bool {
		return slices.ContainsFunc(report.AccessKIDs(), func(kid string) bool { return slices.Contains(own, kid) })
	}
	if slices.ContainsFunc(stored, sharesKID) {
		return nil, nil
	}
	return foreign, nil
}

// AccessKIDs returns the kids that the replica publishes, or accepts for access tokens.
func (r *Report) AccessKIDs() []string {
	kids := slices.Clone(r.JWKS)
	for _, ring := range r.Rings {
		kids = append(kids, ring...)
	}
	return kids
}
