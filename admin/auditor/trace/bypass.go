package trace

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/vaultlog"
)

// A Bypass is a logged request that could have allowed signing without an audit log entry.
type Bypass struct {
	Time        time.Time `json:"time"`
	Description string    `json:"what"`          // no final period
	Key         string    `json:"key,omitempty"` // empty for all keys
	RequestID   string    `json:"request_id"`
	vaultlog.Principal
	logscan.Location

	// deviceEnabled is set if the request enabled an audit device, so logging may have been off.
	deviceEnabled bool
}

const maxBypasses = 10_000

// mayBeBypass cheaply reports whether a raw line has the path of a [Bypass].
func mayBeBypass(line []byte) bool {
	for {
		_, rest, found := bytes.Cut(line, []byte(`"path":`))
		if !found {
			return false
		}
		path, after, _ := bytes.Cut(bytes.TrimLeft(rest, ` "`), []byte{'"'})
		if reconcile.MayBypassLog(string(path)) {
			return true
		}
		line = after
	}
}

// keepBypass records e if it is a Bypass.
func (s *logSearch) keepBypass(e *vaultlog.Entry) {
	description, ok := reconcile.LogBypass(e)
	if !ok || e.Duplicate || len(s.bypasses) >= maxBypasses {
		return
	}
	b := Bypass{Time: e.Time, Description: description, RequestID: e.ID, Principal: e.Principal, Location: e.Location}
	if e.Key != "" {
		b.Key = e.Mount + e.Key
	}
	b.deviceEnabled = strings.HasPrefix(strings.Trim(e.NonTransitPath, "/"), "sys/audit/") && e.Operation != "delete"
	s.bypasses = append(s.bypasses, b)
}

// bypassesOf returns the bypasses up to issuedAt, or all of them if issuedAt is zero. It also
// includes the first later request that enabled an audit device, because logging may have been
// off until then.
func (s *logSearch) bypassesOf(issuedAt time.Time) []Bypass {
	slices.SortStableFunc(s.bypasses, func(a, b Bypass) int { return a.Time.Compare(b.Time) })
	if issuedAt.IsZero() {
		return s.bypasses
	}
	var all []Bypass
	for _, b := range s.bypasses {
		if !b.Time.After(issuedAt.Add(slack)) {
			all = append(all, b)
		} else if b.deviceEnabled {
			return append(all, b)
		}
	}
	return all
}
