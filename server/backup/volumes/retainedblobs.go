package volumes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/sleep"
)

// catalogWait is how long RetainedBlobs waits for a new leader to read the catalog.
const catalogWait = 10 * time.Second

// RetainedBlobs returns the files of pushed images that the recovery points need. It fails unless it knows all points.
func (s *Service) RetainedBlobs(ctx context.Context) (list []images.Blob, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWait)
	defer cancel()
	t := s.term.Load()
	for t == nil || errors.Is(t.usable(), errNotLoaded) {
		if !sleep.For(ctx, minTick) {
			return nil, errNotLoaded
		}
		t = s.term.Load()
	}
	if err := t.usable(); err != nil {
		return nil, err
	}
	contents := t.store.Catalog.Contents()
	if len(contents.Unreadable) > 0 {
		return nil, fmt.Errorf("the catalog is damaged: %w", contents.Unreadable[0])
	}
	for _, point := range contents.Points {
		list = append(list, point.Blobs...)
	}
	return list, nil
}
