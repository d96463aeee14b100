package vaultcheck

import (
	"context"
	"fmt"
	"slices"

	"signet/internal/finding"
	"signet/vaultkeys/lifecycle"
)

// checkKeeper checks the keeper's login. The keeper must be able to read and rotate the rings, which are
// the keys that sign tokens. It must also be able to raise three minimum versions of each ring:
//
//   - It fences old versions by min_encryption_version: they still verify, but cannot sign.
//   - It retires them by min_decryption_version: they do not verify either.
//   - It trims them by min_available_version: Vault deletes them.
//
// The keeper must neither sign nor make a key exportable.
func (c *check) checkKeeper(ctx context.Context) error {
	if c.cfg.Keeper == nil {
		return nil
	}
	id, err := c.login(ctx, c.cfg.Setup.Identities()[1], c.cfg.Keeper, c.cfg.ConnectKeeper)
	if err != nil || id == nil {
		return err
	}
	if c.issuer != nil {
		keeper, issuer := id.self, c.issuer.self
		sameToken := keeper.Accessor != "" && keeper.Accessor == issuer.Accessor
		sameEntity := keeper.EntityID != "" && keeper.EntityID == issuer.EntityID // all tokens of an AppRole have one entity
		c.judge(!sameToken && !sameEntity, finding.Fail, id.Name, "is the same identity as the issuer, so whoever signs can rotate and retire keys too",
			fmt.Sprintf("%s makes the keeper's own; name it under %s", c.cfg.vaultInit(id.Flag()), id.Setting))
	}
	parts := []func(context.Context, *identity) error{c.keeperReads}
	if !id.root() { // root may do everything, and there is a finding about the root token already
		parts = append(parts, c.keeperRotates, c.keeperRaises, c.keeperCannotSign, c.keeperCannotOpen, c.keeperRights)
	}
	for _, part := range parts {
		if err := part(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// keeperReads checks that the keeper can read each ring. Only a refusal by the policy is a finding here.
// If the key is missing, checkIssuer has reported that.
func (c *check) keeperReads(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.Rings {
		path := c.paths.Key(r.Name)
		_, err := id.conn.Read(ctx, path, nil)
		if endsRun(err) {
			return err
		}
		c.judge(!refused(err), finding.Fail, path, fmt.Sprintf("the keeper may not read it (%v)", err), c.missingRightRemedy(id))
	}
	return nil
}

// keeperRotates checks that the keeper may rotate each ring. It only asks Vault for the keeper's
// capabilities, because a rotation would add a key version.
func (c *check) keeperRotates(ctx context.Context, id *identity) error {
	var paths []string
	for _, r := range c.cfg.Setup.Rings {
		paths = append(paths, c.paths.Rotate(r.Name))
	}
	capabilities, err := c.capabilities(ctx, id, paths)
	if err != nil || capabilities == nil {
		return err
	}
	for _, path := range paths {
		c.judge(slices.Contains(capabilities[path], "update"), finding.Fail, path, "the keeper may not write to it, so it cannot rotate",
			c.missingRightRemedy(id))
	}
	return nil
}

// keeperRaises tries the requests with which a keeper raises each minimum. It does not ask for
// capabilities, because they do not tell which parameters the policy allows.
func (c *check) keeperRaises(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.Rings {
		for _, raise := range []struct {
			kind lifecycle.Kind
			what string
		}{
			{lifecycle.Deactivate, "min_encryption_version, so it cannot fence a version"},
			{lifecycle.Retire, "min_decryption_version, so it cannot retire a version"},
			{lifecycle.Trim, "min_available_version, so it cannot trim what is retired"},
		} {
			path, in := c.paths.Action(r.Name, lifecycle.Action{Kind: raise.kind, Version: impossibleVersion})
			err := id.try(ctx, path, in)
			if endsRun(err) {
				return err
			}
			c.judge(!refused(err), finding.Fail, path, fmt.Sprintf("the keeper may not raise %s (%s)", raise.what, id.policyNote()), c.missingRightRemedy(id))
		}
	}
	return nil
}

// keeperCannotSign tries to sign with each ring as `signet serve` does, which must be refused.
func (c *check) keeperCannotSign(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.Rings {
		if !c.fitsType[r.Name] {
			continue
		}
		if err := c.mustBeRefused(ctx, id, c.signPath(&r), "sign", []attempt{{what: "a pinned signature", body: probe(&r, c.keys[r.Name].Latest)}}); err != nil {
			return err
		}
	}
	return nil
}

// keeperCannotOpen tries to write the flags by which a key could leave Vault or be deleted. Vault's policy
// must refuse that. keeperCannotOpen writes false, and only to flags that are false already. So nothing
// changes if the policy does allow it.
func (c *check) keeperCannotOpen(ctx context.Context, id *identity) error {
	for _, r := range c.cfg.Setup.Rings {
		d, found := c.keys[r.Name]
		if !found {
			continue
		}
		var attempts []attempt
		for _, flag := range []struct {
			name  string
			isSet bool
		}{
			{"allow_plaintext_backup", d.AllowPlaintextBackup},
			{"deletion_allowed", d.DeletionAllowed},
			{"exportable", d.Exportable},
		} {
			if !flag.isSet {
				attempts = append(attempts, attempt{what: flag.name, body: body{flag.name: "false"}})
			}
		}
		if err := c.mustBeRefused(ctx, id, c.paths.KeyConfig(r.Name), "open the key", attempts); err != nil {
			return err
		}
	}
	return nil
}

// keeperRights checks that the keeper cannot sign on any other path than keeperCannotSign has tried, cannot
// change the key behind refresh tokens, and has none of the rights in forbiddenRights.
func (c *check) keeperRights(ctx context.Context, id *identity) error {
	const sign, hmac = "<mount>/sign/<key>", "<mount>/hmac/<key>"
	macKey := c.cfg.Setup.MACKey
	return c.mustLack(ctx, id, append([]right{
		{what: "sign", paths: slices.Concat([]string{sign, hmac}, withHashes(sign), withHashes(hmac))},
		{what: "change the key behind refresh tokens", paths: []string{c.paths.Rotate(macKey), c.paths.KeyConfig(macKey), c.paths.Trim(macKey)}},
	}, c.forbiddenRights(id)...))
}
