package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"signet/admin/keyadmin"
	"signet/server/connect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// readLog returns the kids in the revocation log, or none if Vault is unusable. Unlike k.log, it
// uses only the operator's token, because a login as the host could use up the host's SecretID.
func (k *keysSession) readLog(ctx context.Context, purpose intent, logger *slog.Logger) ([]string, error) {
	if k.vaultErr != nil {
		return nil, nil
	}
	if forced, _ := k.cmd.Flags().GetBool("force"); forced && purpose == revokeKeys {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, forcedCheckTimeout)
		defer cancel()
	}

	defer keyadmin.LogIfSlow(logger, "Vault to read the revocation log")()
	head, err := connect.RevocationLog(k.cfg, deletionReporter{k.login.Conn}, logger, nil).Read(ctx)
	switch remedy := revocationlog.Remedy(err); {
	case err == nil:
		return head.KIDs(), nil
	case vaultapi.DeniedByPolicy(err):
		return nil, fmt.Errorf("%w; your token needs the log's rule in the %s policy (see deploy/vault/key-operator.hcl)",
			err, k.cfg.Name.KeyOperator())
	case remedy != "":
		return nil, fmt.Errorf("%w; %s", err, remedy)
	}
	return nil, err
}

// A deletionReporter keeps a reader of the log from taking a deleted head for an empty log.
type deletionReporter struct{ transit.ReadWriter }

func (v deletionReporter) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	meta, err := v.ReadWriter.Read(ctx, path, out)
	if errors.Is(err, vaultapi.ErrDeleted) {
		err = fmt.Errorf("%w: %s was deleted", revocationlog.ErrUnreadable, path)
	}
	return meta, err
}
