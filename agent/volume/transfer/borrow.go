package transfer

import (
	"context"
	"errors"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// ErrNoData is returned by Borrow for a local volume whose directory has never been created.
var ErrNoData = errors.New("the volume has no data yet, because no pod has used it")

// Borrow opens a volume for reading, whether or not pods use it. It takes no hold, so the volume may change in any way. The
// caller must stop reading when borrowed is canceled. If Borrow fails, release must not be called.
func (s *Service) Borrow(ctx context.Context, v volumebackup.Volume) (path string, borrowed context.Context, release func() error, err error) {
	if v.Kind == transfer.Image {
		return s.BorrowImage(ctx, v.Name)
	}
	pv, err := s.placedLocalVolume(ctx, v.Name)
	if err != nil {
		return "", nil, nil, err
	}
	if pv.Annotations[localvolume.MadeAnnotation] == "" {
		return "", nil, nil, ErrNoData
	}
	if err := s.checkDirExists(pv); err != nil {
		return "", nil, nil, err
	}
	// If the volume has moved away meanwhile, what was read may be outdated or half removed.
	checkStillHere := func() error {
		_, err := s.placedLocalVolume(ctx, v.Name)
		return err
	}
	return pv.Spec.Local.Path, ctx, checkStillHere, nil
}
