package reconcile

import (
	"context"
	"encoding/json"
	"maps"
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
		written := parseJSON(e.RequestData)
		v.compare(ctx, e, w, written, harmlessLogSettings(written)...)
	case e.Duplicate:
	case strings.HasPrefix(path, "sys/"):
		v.findings.add(newFinding(RevocationLogChanged, e, "the revocation log's engine was deleted or tuned"))
	case !strings.HasPrefix(path, v.cfg.Filter.RevocationLog+"/") || !isLogWrite(e):
		v.findings.add(newFinding(RevocationLogChanged, e, "a part of the revocation log was deleted, or written in a way that Signet never writes it"))
	case !e.HasSignetPolicy: // the content is hashed, so only the operator can vouch for it
		v.operators.add(e, "wrote the revocation log as Signet's commands do")
	}
}

// harmlessLogSettings returns the bodies that a write of the engine's settings may match. The audit
// log hashes strings, so it lists each usual spelling of "never"; Terraform sends a number.
func harmlessLogSettings(written any) (bodies []any) {
	want := vaultspec.LogEngineSettings
	members, _ := written.(map[string]any)
	for _, never := range []any{want.DeleteAfter, 0, "-1s", -1} {
		body := map[string]any{
			"max_versions":         want.MaxVersions,
			"delete_version_after": never,
			"cas_required":         nil, // any value, because Signet always uses check-and-set
		}
		// Vault keeps a setting that the write omits.
		maps.DeleteFunc(body, func(name string, _ any) bool { return members[name] == nil })
		bodies = append(bodies, body)
	}
	return bodies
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
