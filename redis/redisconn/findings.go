package redisconn

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"signet/internal/finding"
	"signet/internal/wait"
)

// LogFindings checks Redis and logs anything that puts sessions at risk. It retries until
// the result is conclusive, logging only when the findings change, and then checks the
// Sentinels, if any. If ctx is done during a check, the result is unreliable and is not logged.
func LogFindings(ctx context.Context, client Client, c CheckConfig, logger *slog.Logger) error {
	const retryInterval = 5 * time.Second
	lastLogged := ""
	for {
		findings := CheckServer(ctx, client, c)
		if ctx.Err() != nil {
			return ctx.Err()
		}

		// Cluster nodes respond in any order, so sort before comparing.
		slices.SortFunc(findings, func(a, b finding.Finding) int { return cmp.Compare(a.String(), b.String()) })
		if text := fmt.Sprint(findings); text != lastLogged {
			lastLogged = text
			logFindings(ctx, logger, findings)
		}

		inconclusive := func(f finding.Finding) bool { return f.Severity == finding.Unknown }
		if !slices.ContainsFunc(findings, inconclusive) {
			sentinelFindings, err := logSentinelFindings(ctx, c, logger)
			if err != nil {
				return err
			}
			findings = append(findings, sentinelFindings...)
			if c.OnWarnings != nil {
				c.OnWarnings(summarize(findings))
			}
			logger.InfoContext(ctx, "Redis check done", "findings", len(findings))
			return nil
		}

		if !wait.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// summarize returns the distinct findings without addresses and error texts. An error from
// Redis can quote the arguments of a command, including a password.
func summarize(all []finding.Finding) (distinct []finding.Finding) {
	for _, f := range all {
		f.Where = "redis"
		f.Problem = cmp.Or(f.Summary, f.Problem)
		if !slices.Contains(distinct, f) {
			distinct = append(distinct, f)
		}
	}
	return distinct
}

func logFindings(ctx context.Context, logger *slog.Logger, findings []finding.Finding) {
	for _, f := range findings {
		logger.WarnContext(ctx, "redis: "+f.Problem, "check", "redis", "where", f.Where, "remedy", f.Remedy)
	}
}

// logSentinelFindings checks the Sentinels, if any, then logs and returns the findings. It
// returns an error only if ctx is done.
func logSentinelFindings(ctx context.Context, c CheckConfig, logger *slog.Logger) ([]finding.Finding, error) {
	if c.Sentinels == nil {
		return nil, nil
	}
	sentinels, err := c.Sentinels()
	if err != nil { // for example, a password file was removed after startup
		logger.WarnContext(ctx, "cannot check the Sentinels", "error", err)
		var found findings
		found.warn("cannot check the Sentinels", "make sure that the password files in the redis section are readable")
		return found, nil
	}
	findings := CheckSentinels(ctx, sentinels)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	logFindings(ctx, logger, findings)
	return findings, nil
}
