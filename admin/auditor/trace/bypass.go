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

// Bypass is a logged request that explains how a token could be signed although Vault's log does not have the signature.
type Bypass struct {
	Time      time.Time `json:"time"`
	What      string    `json:"what"`          // a sentence without its end
	Key       string    `json:"key,omitempty"` // "" = all keys
	RequestID string    `json:"request_id"`
	vaultlog.Who
	logscan.Place

	// deviceEnabled says that the request switched an audit device on. Earlier requests may not be logged.
	deviceEnabled bool
}

const maxBypasses = 10_000

// mayBeBypass reports whether a line has the path of a [Bypass]. Only such lines are parsed, because parsing takes much
// longer.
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

// keepBypass keeps a request if it is a Bypass.
func (s *logSearch) keepBypass(e *vaultlog.Entry) {
	what, isBypass := reconcile.LogBypass(e)
	if !isBypass || e.Duplicate || len(s.bypasses) >= maxBypasses {
		return
	}
	b := Bypass{Time: e.Time, What: what, RequestID: e.ID, Who: e.Who, Place: e.Place}
	if e.Key != "" {
		b.Key = e.Mount + e.Key
	}
	b.deviceEnabled = strings.HasPrefix(strings.Trim(e.NonTransitPath, "/"), "sys/audit/") && e.Operation != "delete"
	s.bypasses = append(s.bypasses, b)
}

// bypassesOf returns the bypasses up to the time when a token was issued; zero = all. It adds the first audit device that
// was switched on afterwards, because the token may have been signed while no audit device was on.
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
