package trace

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
)

// A Bypass is a logged Vault request, such as a key export, that could have allowed a token
// to be signed without leaving an entry in Vault's audit log.
type Bypass struct {
	Time        time.Time `json:"time"`
	Description string    `json:"what"`          // has no trailing period
	Key         string    `json:"key,omitempty"` // empty if all keys are affected
	RequestID   string    `json:"request_id"`
	vaultlog.Principal
	logscan.Location

	// deviceEnabled is set if the request enabled an audit device. Audit logging may have
	// been disabled before such a request.
	deviceEnabled bool
}

const maxBypasses = 10_000

// mayBeBypass reports whether a raw log line contains a request path that could belong to a
// [Bypass]. It is cheap because it does not parse the line.
func mayBeBypass(line []byte) bool {
	const member = `"path":`
	for {
		i := index(line, []byte(member))
		if i < 0 {
			return false
		}
		path, after, _ := bytes.Cut(bytes.TrimLeft(line[i+len(member):], ` "`), []byte{'"'})
		if reconcile.MayBypassLog(string(path)) {
			return true
		}
		line = after
	}
}

// collectBypass adds e to the search results if it is a [Bypass].
func (s *logSearch) collectBypass(e *vaultlog.Entry) {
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

// bypassesUntil returns the bypasses that occurred up to issuedAt, or all bypasses if
// issuedAt is zero. It also includes the first request after issuedAt that enabled an audit
// device, because audit logging may have been disabled until that request.
func (s *logSearch) bypassesUntil(issuedAt time.Time) []Bypass {
	slices.SortStableFunc(s.bypasses, func(a, b Bypass) int { return a.Time.Compare(b.Time) })
	if issuedAt.IsZero() {
		return s.bypasses
	}
	var bypasses []Bypass
	for _, b := range s.bypasses {
		if !b.Time.After(issuedAt.Add(timeTolerance)) {
			bypasses = append(bypasses, b)
		} else if b.deviceEnabled {
			return append(bypasses, b)
		}
	}
	return bypasses
}
