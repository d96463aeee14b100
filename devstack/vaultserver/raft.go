package vaultserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	vaulthttp "github.com/hashicorp/vault/http"
	"github.com/hashicorp/vault/internalshared/configutil"
	"github.com/hashicorp/vault/physical/raft"
	"github.com/hashicorp/vault/sdk/physical"
	"github.com/hashicorp/vault/vault"
)

// newRaft returns a single-node integrated storage backend and the name that Vault uses for
// its type.
func newRaft(dir string, logger hclog.Logger) (physical.Backend, string, error) {
	storage, err := raft.NewRaftBackend(map[string]string{"path": dir, "node_id": "devstack", "performance_multiplier": "1"}, logger.Named("raft"))
	if err != nil {
		return nil, "", fmt.Errorf("creating Vault's Raft storage: %w", err)
	}
	return storage, "raft", nil
}

// newRaftCore creates a core with integrated storage, which needs a cluster address even
// with a single node.
func newRaftCore(config *vault.CoreConfig) (*vault.Core, *vault.CoreConfig, error) {
	storage, ok := config.Physical.(physical.HABackend)
	if !ok {
		return nil, nil, errors.New("creating Vault's core: storage does not support HA")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // only finds a free port
	if err != nil {
		return nil, nil, fmt.Errorf("finding a port for Vault's cluster address: %w", err)
	}
	addr := listener.Addr().(*net.TCPAddr) //nolint:forcetypeassert // the address of a TCP listener
	if err := listener.Close(); err != nil {
		return nil, nil, fmt.Errorf("finding a port for Vault's cluster address: %w", err)
	}
	config.HAPhysical = storage
	config.ClusterAddr = "https://" + addr.String()
	core, err := vault.NewCore(config)
	if err != nil {
		return nil, nil, fmt.Errorf("creating Vault's core: %w", err)
	}
	core.SetClusterListenerAddrs([]*net.TCPAddr{addr})
	// Use the same handler as `vault server`.
	core.SetClusterHandler(vaulthttp.Handler.Handler(&vault.HandlerProperties{
		Core: core, ListenerConfig: &configutil.Listener{DisableJSONLimitParsing: true},
	}))
	return core, config, nil
}

// awaitActive waits until an unsealed core is ready to serve requests. With integrated
// storage, the node stays in standby for a second or two until it elects itself leader.
func awaitActive(ctx context.Context, core *vault.Core) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if standby, err := core.Standby(); err == nil && !standby {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for Vault to become active: %w", ctx.Err())
		}
	}
}
