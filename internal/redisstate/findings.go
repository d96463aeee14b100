package redisstate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"signet/internal/finding"
	"signet/internal/waiting"
)

// LogFindings checks Redis, and logs what endangers the sessions in it. It repeats the check
// until Redis has answered every question, and logs the findings again only if they have changed.
// At the end it checks the Sentinels too, if there are any. A check that ctx has cut short says nothing
// about the servers, and is not logged.
func LogFindings(ctx context.Context, client Client, c CheckConfig, logger *slog.Logger) error {
	const pause = 5 * time.Second
	lastLogged := ""
	for {
		findings := CheckServer(ctx, client, c)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// The nodes of a cluster answer in any order. Sorted findings can be compared.
		slices.SortFunc(findings, func(a, b finding.Finding) int { return cmp.Compare(a.String(), b.String()) })
		if text := fmt.Sprint(findings); text != lastLogged {
			lastLogged = text
			logFindings(ctx, logger, findings)
		}
		isUnanswered := func(f finding.Finding) bool { return f.Severity == finding.Unknown }
		if !slices.ContainsFunc(findings, isUnanswered) {
			ofSentinels, err := logSentinelFindings(ctx, c, logger)
			if err != nil {
				return err
			}
			logger.InfoContext(ctx, "redis looked at", "findings", len(findings)+ofSentinels)
			return nil
		}
		if !waiting.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}

func logFindings(ctx context.Context, logger *slog.Logger, findings []finding.Finding) {
	for _, f := range findings {
		logger.WarnContext(ctx, "redis: "+f.Problem, "where", f.Where, "remedy", f.Remedy)
	}
}

// logSentinelFindings checks the Sentinels, if there are any. It logs what it finds, and returns the number of
// findings. It returns an error only if ctx has ended.
func logSentinelFindings(ctx context.Context, c CheckConfig, logger *slog.Logger) (int, error) {
	if c.Sentinels == nil {
		return 0, nil
	}
	sentinels, err := c.Sentinels()
	if err != nil { // since the connection was opened, the file of a password has been removed
		logger.WarnContext(ctx, "the sentinels were not looked at", "error", err)
		return 1, nil
	}
	findings := CheckSentinels(ctx, sentinels)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	logFindings(ctx, logger, findings)
	return len(findings), nil
}
