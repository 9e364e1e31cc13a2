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
// directory in the trash or erases it. Then it reports any data that stays, and removes the finalizer. It is safe to repeat,
// even after a crash at any point.
func (i *Inventory) Reclaim(ctx context.Context) error {
	var errs []error
	for _, pv := range i.Cached().Volumes {
		if !i.awaitsReclaim(pv) {
			continue
		}
		release, err := i.Transfers.Hold(pv.Name, "its deletion")
		if err != nil {
			continue // a transfer is using the directory, so a later call reclaims it
		}
		if err := i.reclaim(ctx, pv.Name); err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", pv.Name, err))
		}
		release()
	}
	return errors.Join(errs...)
}

func (i *Inventory) awaitsReclaim(pv *corev1.PersistentVolume) bool {
	return localvolume.NodeOf(pv) == i.Node && pv.DeletionTimestamp != nil && slices.Equal(pv.Finalizers, []string{localvolume.Finalizer})
}

func isRetained(pv *corev1.PersistentVolume) bool {
	return pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete
}

func (i *Inventory) reclaim(ctx context.Context, name string) error {
	// The cache may be behind a restore, or behind a change of the policy to Retain.
	pv, err := i.Reader.Volume(ctx, name)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil || !i.awaitsReclaim(pv) {
		return err
	}
	if !isRetained(pv) {
		if err := i.deleteDir(ctx, pv); err != nil {
			return err
		}
	}
	if !isGone(i.dataPath(key{transfer.Directory, name})) {
		i.publishBeforeRelease(ctx)
	}
	pv.Finalizers = nil
	return i.Writer.UpdateVolume(ctx, pv)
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
