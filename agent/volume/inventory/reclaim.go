package inventory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Reclaim finishes the deletion of the local volumes that are no longer in use. If the reclaim policy is Delete, it puts the
// directory in the trash or erases it. Then it reports all data that stays, in one report, and removes the finalizers. It is safe
// to repeat, even after a crash at any point.
func (i *Inventory) Reclaim(ctx context.Context) error {
	var errs []error
	note := func(name string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", name, err))
		}
	}
	var unreported []*corev1.PersistentVolume
	for _, cached := range i.Cached().Volumes {
		if !i.awaitsReclaim(cached) {
			continue
		}
		release, err := i.Transfers.Hold(cached.Name, "its deletion")
		if err != nil {
			continue // a transfer is using the directory, so a later call reclaims it
		}
		pv, err := i.reclaim(ctx, cached.Name)
		switch {
		case pv == nil || err != nil:
			note(cached.Name, err)
		case isGone(i.dataPath(key{transfer.Directory, pv.Name})):
			note(pv.Name, i.releaseRecord(ctx, pv))
		default:
			unreported = append(unreported, pv)
		}
		release()
	}
	if len(unreported) > 0 {
		i.publishBeforeRelease(ctx)
	}
	for _, pv := range unreported {
		note(pv.Name, i.releaseRecord(ctx, pv))
	}
	return errors.Join(errs...)
}

// releaseRecord removes the finalizer. It fails if the volume has changed since it was read, as after a restore.
func (i *Inventory) releaseRecord(ctx context.Context, pv *corev1.PersistentVolume) error {
	pv.Finalizers = nil
	return i.Writer.UpdateVolume(ctx, pv)
}

func (i *Inventory) awaitsReclaim(pv *corev1.PersistentVolume) bool {
	return localvolume.NodeOf(pv) == i.Node && pv.DeletionTimestamp != nil && slices.Equal(pv.Finalizers, []string{localvolume.Finalizer})
}

func isRetained(pv *corev1.PersistentVolume) bool {
	return pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete
}

// reclaim deals with the data of a deleted volume. It returns the record to release, or nil if there is none.
func (i *Inventory) reclaim(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	// The cache may be behind a restore, or behind a change of the policy to Retain.
	pv, err := i.Reader.Volume(ctx, name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil || !i.awaitsReclaim(pv) {
		return nil, err
	}
	if isRetained(pv) {
		return pv, nil
	}
	return pv, i.deleteDir(ctx, pv)
}

func (i *Inventory) deleteDir(ctx context.Context, pv *corev1.PersistentVolume) error {
	path, err := i.Dirs.Path(pv)
	if err != nil {
		return err
	}
	k := key{transfer.Directory, pv.Name}
	t := tag{Label: volumedata.LabelOf(pv), RecordDeleted: deletionTime(pv.ObjectMeta)}
	if t.Ephemeral || isGone(path) {
		return i.erase(ctx, k)
	}
	return i.putOrErase(ctx, k, t)
}

// putOrErase treats data as deleted. The caller holds the volume.
func (i *Inventory) putOrErase(ctx context.Context, k key, t tag) error {
	kept, err := i.put(ctx, k, t, i.dataPath(k))
	if err != nil || kept {
		return err
	}
	return i.erase(ctx, k)
}
