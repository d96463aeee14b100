package reconcile_test

import (
	"testing"

	"signet/auditor/reconcile"
)

func TestChangesToRevocationLog(t *testing.T) {
	const mount = "signet-revocations"
	changed := kinds{reconcile.RevocationLogChanged}
	segment := map[string]any{"segment": "{}"}
	write := map[string]any{"options": map[string]any{"cas": 3}, "data": segment}

	for name, c := range map[string]struct {
		operation, path string
		body            any
		want            kinds
	}{
		"a command's write":     {"update", mount + "/data/log/head", write, nil},
		"a new slot":            {"create", mount + "/data/log/7", write, nil},
		"a read":                {"read", mount + "/data/log/head", nil, nil},
		"another directory":     {"delete", mount + "/data/logs/head", nil, nil},
		"another engine":        {"delete", "kv/data/log/head", nil, nil},
		"the mount":             {"update", "sys/mounts/" + mount, map[string]any{"type": "kv-v2"}, nil},
		"the settings":          {"update", mount + "/config", map[string]any{"max_versions": 1, "delete_version_after": "0s"}, nil},
		"a ticket's settings":   {"update", mount + "/config", map[string]any{"max_versions": "1", "delete_version_after": "0s"}, nil},
		"Terraform's settings":  {"update", mount + "/config", map[string]any{"max_versions": 1, "delete_version_after": 0, "cas_required": false}, nil},
		"deletion forbidden":    {"update", mount + "/config", map[string]any{"delete_version_after": "-1s"}, nil},
		"Terraform deletes":     {"update", mount + "/config", map[string]any{"max_versions": 1, "delete_version_after": 60, "cas_required": true}, changed},
		"old versions stay":     {"update", mount + "/config", map[string]any{"max_versions": 5, "delete_version_after": 0}, changed},
		"other settings":        {"update", mount + "/config", map[string]any{"delete_version_after": "1s"}, changed},
		"without check-and-set": {"update", mount + "/data/log/head", map[string]any{"options": map[string]any{}, "data": segment}, changed},
		"other data":            {"update", mount + "/data/log/head", map[string]any{"options": write["options"], "data": map[string]any{"a": "b"}}, changed},
		"patched":               {"patch", mount + "/data/log/head", write, changed},
		"deleted":               {"delete", mount + "/data/log/head", nil, changed},
		"an unclean path":       {"delete", mount + "/data/./log//head", nil, changed},
		"destroyed":             {"update", mount + "/destroy/log/head", map[string]any{"versions": []int{3}}, changed},
		"metadata":              {"update", mount + "/metadata/log/head", write, changed},
		"unmounted":             {"delete", "sys/mounts/" + mount, nil, changed},
		"tuned":                 {"update", "sys/mounts/" + mount + "/tune", map[string]any{"description": "x"}, changed},
	} {
		t.Run(name, func(t *testing.T) {
			forEachForm(t, func(t *testing.T, form logForm) {
				worldWith(form, oneRequest(c.operation, c.path, c.body)).compare(t).wantKinds(t, name, c.want...)
			})
		})
	}
}
