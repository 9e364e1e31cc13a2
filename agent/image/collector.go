package image

import (
	"context"
	"time"
)

// collectInterval is the kubelet's period of image garbage collection.
const collectInterval = 5 * time.Minute

// CollectPeriodically calls Collect until ctx is canceled. It logs each error and passes it to failed.
func (s *Store) CollectPeriodically(ctx context.Context, failed func(error)) {
	ticker := time.NewTicker(collectInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if err := s.Collect(ctx); err != nil && ctx.Err() == nil {
			s.log.Error("image garbage collection failed", "error", err)
			failed(err)
		}
	}
}
