package httpapi

import "log/slog"

// IsAccessLog reports whether r is the log record of a request, at any level. Callers decide
// how many of these there are, so a logger must not let them displace other records.
func IsAccessLog(r slog.Record) bool { return r.Message == accessLogMessage }
