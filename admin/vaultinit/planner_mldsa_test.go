package vaultinit_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
)

var ringsWithMLDSA = []vaultkeys.RingConfig{{Name: "web", Algorithm: signer.ES256}, {Name: "pq", Algorithm: signer.MLDSA65}}

// A pickyVault knows only one name for the type of the ML-DSA key.
type pickyVault struct {
	*fakeVault
	keyType string
}

func (v pickyVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	var body struct{ Type string }
	if path == "transit/keys/pq" && recode(in, &body) == nil && body.Type != v.keyType {
		return vaultapi.Meta{}, fmt.Errorf("%w: unknown key type %s", vaultapi.ErrBadRequest, body.Type)
	}
	return v.fakeVault.Write(ctx, path, in, out)
}

func TestCreatesMLDSAKey(t *testing.T) {
	for name, c := range map[string]struct {
		health       map[string]any
		keyType      string
		parameterSet any
	}{
		"OpenBao":             {health: map[string]any{"version": "2.7.3"}, keyType: "mldsa-65"},
		"OpenBao 2.10":        {health: map[string]any{"version": "2.10.0"}, keyType: "mldsa-65"},
		"OpenBao from source": {health: map[string]any{"version": "2.0.0-HEAD"}, keyType: "mldsa-65"},
		"Vault Enterprise":    {health: map[string]any{"version": "1.21.2+ent"}, keyType: "ml-dsa", parameterSet: "65"},
		"enterprise member":   {health: map[string]any{"version": "1.21.2", "enterprise": true}, keyType: "ml-dsa", parameterSet: "65"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVault()
			f.stored["sys/health"] = c.health
			change := func(cfg *vaultinit.Config) { cfg.Conn, cfg.Rings = pickyVault{f, c.keyType}, ringsWithMLDSA }
			mustRun(t, f, change)
			if key := f.stored["transit/keys/pq"]; key["type"] != c.keyType || key["parameter_set"] != c.parameterSet {
				t.Errorf("got key %v, want type %s and parameter_set %v", key, c.keyType, c.parameterSet)
			}
			mustRun(t, f, change)
			wantWrites(t, f)
		})
	}
}

func TestServerWithoutMLDSA(t *testing.T) {
	for version, writes := range map[string][]string{
		"1.21.2": nil,
		"2.6.2":  nil,
		"":       {"sys/mounts/transit"}, // only the attempt reveals that the server lacks ML-DSA
	} {
		f := newFakeVault()
		f.stored["sys/health"] = map[string]any{"version": version}
		_, err := run(t, f, func(cfg *vaultinit.Config) { cfg.Conn, cfg.Rings = pickyVault{fakeVault: f}, ringsWithMLDSA })
		if !strings.Contains(fmt.Sprint(err), "requires OpenBao 2.7 or later, or Vault Enterprise") {
			t.Errorf("version %q: got %v, want the alternatives", version, err)
		}
		wantWrites(t, f, writes...)
	}
}

func TestScriptTriesBothMLDSATypes(t *testing.T) {
	script := mustRun(t, newFakeVault(), func(cfg *vaultinit.Config) { cfg.Conn, cfg.Rings = nil, ringsWithMLDSA })
	const want = "vault write transit/keys/pq allow_plaintext_backup=false exportable=false type=mldsa-65 || " +
		"vault write transit/keys/pq allow_plaintext_backup=false exportable=false parameter_set=65 type=ml-dsa || exit 1 " +
		"vault read transit/keys/web "
	if got := strings.Join(strings.Fields(strings.ReplaceAll(script, "\\\n", "")), " "); !strings.Contains(got, want) {
		t.Errorf("the script lacks %q:\n%s", want, script)
	}
}
