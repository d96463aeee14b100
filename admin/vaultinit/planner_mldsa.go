package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

const mldsaAlternatives = "ML-DSA requires OpenBao 2.7 or later, or Vault Enterprise. Vault Community does not have it. " +
	"Use one of those servers, choose another algorithm such as ES256, or test your verifiers with `signet-dev --algorithm ML-DSA-65`"

// checkMLDSA reports a problem if the server's version shows that it cannot create k, so
// that Run stops before its first write. If the version is unreadable, or is not that of a
// plain release, the attempt to create the key decides.
func (p *planner) checkMLDSA(ctx context.Context, k vaultspec.Key) {
	var health struct {
		Version    string `json:"version"`
		Enterprise bool   `json:"enterprise"`
	}
	if p.read(ctx, "sys/health", &health) != nil || health.Enterprise || strings.ContainsAny(health.Version, "+-") {
		return
	}
	var major, minor int
	_, err := fmt.Sscanf(health.Version, "%d.%d.", &major, &minor)
	if err == nil && slices.Compare([]int{major, minor}, []int{2, 7}) < 0 {
		p.addProblem("the server (version %s) cannot create the %s key %s, so Vault was left unchanged: %s", health.Version, k.Algorithm, k.Name, mldsaAlternatives)
	}
}

// mldsaFirst moves the ML-DSA keys to the front, so that no other key is left behind if the
// server rejects them.
func mldsaFirst(keys []vaultspec.Key) []vaultspec.Key {
	var mldsa, others []vaultspec.Key
	for _, k := range keys {
		if k.Algorithm.PostQuantum() {
			mldsa = append(mldsa, k)
		} else {
			others = append(others, k)
		}
	}
	return append(mldsa, others...)
}

// createMLDSAKey tries OpenBao's name for the key type and then Vault Enterprise's. Each
// server rejects the other's name.
func (p *planner) createMLDSAKey(ctx context.Context, path string, k vaultspec.Key) error {
	openBao := createKeyRequest{Type: k.Params.KeyType}
	enterprise := createKeyRequest{Type: transitparams.EnterpriseMLDSA, ParameterSet: k.Params.ParameterSet}
	if script, ok := p.cfg.vault.(*commandRecorder); ok {
		return script.writeEither(ctx, path, openBao, enterprise, mldsaAlternatives)
	}
	err := p.write(ctx, path, openBao)
	if !errors.Is(err, vaultapi.ErrBadRequest) {
		return err
	}
	enterpriseErr := p.write(ctx, path, enterprise)
	if !errors.Is(enterpriseErr, vaultapi.ErrBadRequest) {
		return enterpriseErr
	}
	return fmt.Errorf("the server rejected both names of the key type (%w; %w): %s", err, enterpriseErr, mldsaAlternatives)
}
