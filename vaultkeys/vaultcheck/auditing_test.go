package vaultcheck_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
)

func TestAuditDeviceNotes(t *testing.T) {
	for name, test := range map[string]struct {
		inNamespace  bool
		err          error
		options      map[string]string
		wantNote     string
		wantFindings int
	}{
		"tenant":                           {inNamespace: true, err: vaultapi.ErrRootOnly, wantNote: "confirm that"},
		"invalid token":                    {inNamespace: true, err: vaultapi.ErrLoginRejected, wantFindings: 1},
		"invalid token on OpenBao":         {inNamespace: true, err: vaultapi.ErrPermissionDenied, wantFindings: 1},
		"deployment in the root namespace": {err: vaultapi.ErrRootOnly, wantFindings: 1},
		"exclude":                          {options: map[string]string{"exclude": `[{"fields":["/response/data"]}]`}, wantNote: "file/ sets exclude"},
		"filter":                           {options: map[string]string{"filter": "mount_type == kv"}, wantNote: "file/ sets filter"},
		"fallback":                         {options: map[string]string{"fallback": "true"}, wantNote: "file/ sets fallback"},
		"fallback as a number":             {options: map[string]string{"fallback": "1"}, wantNote: "file/ sets fallback"},
		"fallback disabled":                {options: map[string]string{"fallback": "false"}},
		"complete log":                     {options: map[string]string{"filter": "", "elide_list_responses": "true"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.cfg.InNamespace = test.inNamespace
			f.operator.fail = map[string]error{"sys/audit": test.err}
			f.operator.responses["sys/audit"] = map[string]any{"file/": map[string]any{"options": test.options}}

			report, err := vaultcheck.Run(t.Context(), f.cfg)
			if err != nil || len(report.Findings) != test.wantFindings {
				t.Errorf("got findings %v and error %v, want %d findings", report.Findings, err, test.wantFindings)
			}

			listed, noted := test.err == nil, test.wantNote != ""
			if report.HasCompleteDevice != (listed && !noted) || (len(report.PartialDevices) > 0) != (listed && noted) {
				t.Errorf("got HasCompleteDevice %t and the partial devices %q", report.HasCompleteDevice, report.PartialDevices)
			}

			notes := fmt.Sprint(report.Notes)
			if !strings.Contains(notes, test.wantNote) || (test.wantNote == "" && len(report.Notes) > 0) {
				t.Errorf("got notes %q, want %q", notes, test.wantNote)
			}
		})
	}
}

func TestDiscardingDevices(t *testing.T) {
	device := func(kind, option, value string) map[string]any {
		return map[string]any{"type": kind, "options": map[string]string{option: value}}
	}

	for name, test := range map[string]struct {
		second              map[string]any // the first device discards its entries
		discarded, complete bool
	}{
		"capitals":     {second: device("file", "file_path", "Discard"), discarded: true},
		"whitespace":   {second: device("file", "file_path", "/dev/null\n"), discarded: true},
		"path":         {second: device("file", "path", "discard"), discarded: true},
		"null device":  {second: device("file", "file_path", "/dev//null"), discarded: true},
		"file":         {second: device("file", "file_path", "/var/log/discard"), complete: true},
		"stray option": {second: device("socket", "path", "discard"), complete: true},
		"filtered":     {second: device("socket", "filter", "mount_type == kv")},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.operator.responses["sys/audit"] = map[string]any{"a/": device("file", "file_path", "discard"), "b/": test.second}

			report, err := vaultcheck.Run(t.Context(), f.cfg)
			if err != nil {
				t.Fatal(err)
			}

			if (len(report.Findings) > 0) != test.discarded {
				t.Errorf("got findings %v, want some: %t", report.Findings, test.discarded)
			}
			expect.Equal(t, "HasCompleteDevice", report.HasCompleteDevice, test.complete)
		})
	}
}
