package vaultcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"signet/internal/finding"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// checkLog checks that the issuer can use the revocation log, and that Vault neither deletes it
// nor keeps what it erases. It writes nothing.
func (c *checker) checkLog(ctx context.Context, id *identity) error {
	spec := &c.cfg.Spec
	var settings vaultspec.KVSettings
	_, err := id.conn.Read(ctx, spec.LogSettings(), &settings)
	switch {
	case isFatal(err):
		return err
	case errors.Is(err, vaultapi.ErrNotFound):
		c.addFinding(finding.Fail, spec.LogMount(), "no KV engine of version 2 is mounted here, so replicas cannot log revocations, and are not ready",
			c.cfg.initCommand("")+" mounts the engine, or explains what is wrong with it")
		return nil
	case err != nil:
		c.addFinding(finding.Fail, spec.LogMount(), fmt.Sprintf("the issuer's Vault token cannot use the revocation log (%v), so replicas of this release are not ready", err),
			c.missingPermissionRemedy(id)+"; your token needs the log's rules in this release's deploy/vault/operator.hcl; "+
				"if another team runs Vault, send them that file and the script that --dry-run prints without a token")
		return nil
	}
	c.checkLogSettings(settings)

	_, err = revocationlog.New(revocationlog.Config{Vault: id.conn, Path: spec.RevocationLog}).Read(ctx)
	if isFatal(err) {
		return err
	}
	c.expect(err == nil, finding.Fail, spec.RevocationLog, fmt.Sprint(err), cmp.Or(revocationlog.Remedy(err), c.missingPermissionRemedy(id)))
	if err != nil {
		return nil //nolint:nilerr // reported as a finding
	}

	head := spec.RevocationLog + "/head"
	if err := c.checkLogDeletion(ctx, id, head); err != nil || id.isRoot() {
		return err
	}
	capabilities, err := transit.Capabilities(ctx, id.conn, []string{head})
	if isFatal(err) {
		return err
	}
	if err == nil { // the check for excess permissions reports a token that cannot ask
		c.expect(slices.Contains(capabilities[head], "create") && slices.Contains(capabilities[head], "update"), finding.Fail, spec.RevocationLog,
			"the issuer's Vault token cannot write the revocation log", c.missingPermissionRemedy(id))
	}
	return nil
}

// checkLogDeletion reports a head that Vault has deleted, or will delete. A reader of the log takes
// a deleted head for one that was never written, but no replica can write it.
func (c *checker) checkLogDeletion(ctx context.Context, id *identity, head string) error {
	var secret struct {
		Metadata struct {
			DeletionTime string `json:"deletion_time"`
		} `json:"metadata"`
	}
	switch _, err := id.conn.Read(ctx, head, &secret); {
	case isFatal(err):
		return err
	case errors.Is(err, vaultapi.ErrDeleted):
		c.addFinding(finding.Fail, c.cfg.Spec.RevocationLog, "the log's head was deleted, so logouts receive a 503", revocationlog.Remedy(revocationlog.ErrUnreadable))
	case secret.Metadata.DeletionTime != "":
		c.addFinding(finding.Fail, c.cfg.Spec.RevocationLog, "Vault will delete the log's head at "+secret.Metadata.DeletionTime,
			"have a Vault administrator run `vault write "+revocationlog.MetadataPath(head)+" delete_version_after=0s`, and then restart a replica, which writes a new version")
	}
	return nil
}

func (c *checker) checkLogSettings(settings vaultspec.KVSettings) {
	want, path := vaultspec.LogEngineSettings, c.cfg.Spec.LogSettings()
	remedy := c.cfg.initCommand("") + " corrects the setting"
	if c.cfg.Spec.LogMount() != c.cfg.Spec.Name.RevocationMount() {
		remedy = "if the engine holds no other secrets, run `vault write " + path + " max_versions=1 delete_version_after=0s`; otherwise give the log an engine of its own"
	}
	c.expect(!settings.Deletes(), finding.Fail, path,
		"delete_version_after is "+settings.DeleteAfter+", so Vault deletes the revocation log", remedy)
	c.expect(settings.MaxVersions == want.MaxVersions, finding.Warn, path,
		"max_versions is not 1, so old versions of the revocation log take up storage and keep its erased entries", remedy)
}
