package setupcmd

import (
	"context"
	"fmt"
	"time"

	"signet/admin/secretid"
	"signet/cmd/signet/internal/cli"
	"signet/internal/wait"
	"signet/vaultkeys/vaultapi"
)

// standbyPause is the time that a cluster gets to replicate a SecretID if lookups would spend the
// operator's token.
const standbyPause = time.Second

// await waits for a new SecretID to reach the node behind conn, which has the operator's token.
func (r *appRole) await(ctx context.Context, conn *vaultapi.Conn, secret secretid.Secret) {
	switch {
	case !r.login.Conn.MayHaveLimitedUses(ctx): // a new conn would spend a use to find out
		secretid.Await(ctx, conn, r.path, secret.ID)
	case conn.ActiveNode(ctx) != "":
		wait.Sleep(ctx, standbyPause)
	}
}

// awaitAtConfiguredAddress waits for a new SecretID to reach the node at which
// [appRole.checkLogin] logs in. VAULT_ADDR may name an unrelated Vault, so the operator's token
// goes to the configured address only if both addresses report the same active node.
func (r *appRole) awaitAtConfiguredAddress(ctx context.Context, secret secretid.Secret) {
	if !r.login.AddressOverridden() {
		r.await(ctx, r.login.Conn, secret)
		return
	}

	active := r.login.Conn.ActiveNode(ctx)
	if active == "" {
		return
	}

	configured := r.cfg.Vault
	configured.Namespace = r.login.Vault.Namespace // where the SecretID was created
	conn, err := cli.AsOperatorAt(r.login.Cmd, r.cfg, configured).Open(cli.CheckTimeout)
	if err == nil && conn.ActiveNode(ctx) == active {
		r.await(ctx, conn, secret)
	}
}

// wrappingError describes a failure to wrap a SecretID, and names the active node if a standby
// may be the cause.
func (r *appRole) wrappingError(ctx context.Context, err error) error {
	active := r.login.Conn.ActiveNode(ctx)
	if active == "" || active == r.login.Vault.Address || vaultapi.DeniedByPolicy(err) {
		return fmt.Errorf("wrapping the SecretID: %w", err)
	}
	return fmt.Errorf("wrapping the SecretID: %w; an OpenBao standby cannot wrap, so try the active node with VAULT_ADDR=%s", err, cli.Sanitize(active))
}
