package keyadmin

import (
	"context"
	"errors"
	"slices"
	"time"

	"signet/vaultkeys"
)

// otherVault replaces the stores of timestamps and kids if [Config.OtherVault] is set. Every
// operation fails, because those stores describe key versions in the Vault that the replicas
// use.
type otherVault struct{}

var errOtherVault = errors.New("the Vault address or namespace is overridden, so the data in Redis may belong to a different Vault")

func (otherVault) Save(context.Context, string, int, string) error { return errOtherVault }

func (otherVault) SaveProof(context.Context, string, int, string) error { return errOtherVault }

func (otherVault) Load(context.Context, string) (map[int]string, error) { return nil, errOtherVault }

func (otherVault) LoadProofs(context.Context, string) (map[int]string, error) {
	return nil, errOtherVault
}

func (otherVault) Observe(context.Context, string, int, time.Time) error { return errOtherVault }

func (otherVault) Since(context.Context, string, int) (at time.Time, ok bool, err error) {
	return time.Time{}, false, errOtherVault
}

func (otherVault) FirstSeen(context.Context, string, int, time.Time) (time.Time, error) {
	return time.Time{}, errOtherVault
}

// recognizeRing lets state use the kids in Redis after all if it shares a key with the
// replicas' ring. That is the case if the overriding address is another name for their Vault,
// as on an operator's workstation, or leads to a restored backup of that Vault.
func (o *Operator) recognizeRing(ctx context.Context, state *ringState) {
	recorded, err := o.loadKIDs(ctx, &o.replicas, state.Config.Name)
	shared := func(v vaultkeys.KeyVersion) bool { return v.KID != "" && v.KID == recorded[v.Version] }
	if err != nil || !slices.ContainsFunc(state.ListedVersions, shared) {
		return
	}
	state.otherVault = false
	state.recordedKIDs = func() map[int]string { return recorded }
	for i := range state.ListedVersions {
		if v := &state.ListedVersions[i]; v.KID == "" && recorded[v.Version] != "" {
			v.KID, v.KIDFrom = recorded[v.Version], vaultkeys.FromRecord
		}
	}
}
