package reconcile

import (
	"context"
	"encoding/json"
	"strings"

	"signet/auditor/vaultlog"
	"signet/vaultkeys/vaultspec"
)

// evaluateLog evaluates a write to the revocation log, to the settings of its KV engine, or to
// that engine's mount.
func (v *vaultChanges) evaluateLog(ctx context.Context, e *vaultlog.Entry, path string) {
	switch mount := v.cfg.Filter.LogMount(); {
	case path == "sys/mounts/"+mount && e.Operation != "delete": // fails if the mount exists
		v.operators.add(e, "mounted the revocation log's engine as `signet vault init` does")
	case path == mount+"/config":
		w := v.writeFor(e, RevocationLogChanged, "the settings of the revocation log's engine differ from what `signet vault init` writes")
		want := vaultspec.LogEngineSettings
		v.compare(ctx, e, w, parseJSON(e.RequestData), map[string]any{"max_versions": want.MaxVersions, "delete_version_after": want.DeleteAfter})
	case e.Duplicate:
	case strings.HasPrefix(path, "sys/"):
		v.findings.add(newFinding(RevocationLogChanged, e, "the revocation log's engine was deleted or tuned"))
	case !strings.HasPrefix(path, v.cfg.Filter.RevocationLog+"/") || !isLogWrite(e):
		v.findings.add(newFinding(RevocationLogChanged, e, "a part of the revocation log was deleted, or written in a way that Signet never writes it"))
	case !e.HasSignetPolicy: // the content is hashed, so only the operator can vouch for it
		v.operators.add(e, "wrote the revocation log as Signet's commands do")
	}
}

// isLogWrite reports whether e has the form of Signet's own writes to the revocation log. If Vault
// did not log the body, only Signet's identity passes.
func isLogWrite(e *vaultlog.Entry) bool {
	if e.Operation != "create" && e.Operation != "update" {
		return false
	}
	if e.RequestData == nil {
		return e.HasSignetPolicy
	}
	var body struct{ Options, Data map[string]json.RawMessage }
	return json.Unmarshal(e.RequestData, &body) == nil && body.Options["cas"] != nil && len(body.Data) == 1 && body.Data["segment"] != nil
}
