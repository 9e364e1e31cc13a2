package server

import (
	"context"

	"github.com/holt-project/holt/server/monitoring/alerts/triage"
)

// Runner is Run, or a variant of it with a test hook.
type Runner func(context.Context, Config) error

// WithFastAlerts runs a server whose alerts have their delays shortened by the factor.
func WithFastAlerts(factor triage.Speedup) Runner {
	return func(ctx context.Context, c Config) error {
		return runWithHooks(ctx, c, testHooks{alertsSpeedup: factor})
	}
}
