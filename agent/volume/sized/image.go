package sized

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// This file creates, grows and removes disk images.

// errLost is wrapped by the errors that mean that this node does not have a copy's data. Its text is the next step for the
// user. It does not advise deleting the PVC, because that could erase an intact copy on another node.
var errLost = errors.New("put the file back, or import a backup of the volume into a new PVC")

// mayHaveMoved is the first thing to check if an image is missing, because a restored record can point to the wrong node.
const mayHaveMoved = "if you restored a cluster backup from before the volume was moved, the image may be on the node that it was " +
	"moved to, so restore a newer cluster backup to point the PVC there again"

// desiredSize returns the size that every image of a record should have. A clone can be larger than its Request, and its
// peer must be just as large.
func desiredSize(record *copies.VolumeCopies) int64 {
	size := record.Spec.Request
	for _, c := range record.Spec.Copies {
		if c.State != copies.Retired {
			size = max(size, c.Size)
		}
	}
	return size
}

// moving reports whether a volume that is not replicated is being moved to another node.
func moving(record *copies.VolumeCopies) bool {
	return record.Spec.Mirror == nil && slices.ContainsFunc(record.Spec.Copies, func(c copies.Copy) bool { return c.State == copies.Joining })
}

// filled returns how many bytes of the image the file system is known to cover.
func (v *volume) filled(record *copies.VolumeCopies) int64 {
	return max(record.Spec.Capacity, v.state.Capacity)
}

// ensureImage creates the image if the copy is new, and returns the image's size.
// If only the final save of the state fails, it returns the size along with the error. After any other error, the size is 0.
func (v *volume) ensureImage(ctx context.Context, record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	if record.Spec.Mirror != nil && v.m.cfg.Mirror == nil {
		return 0, errNoReplication
	}
	// Replication may start again for any copy that the record keeps, so an earlier Mirror.Drop does not count.
	v.dropped = false
	replaced := v.state.ID > 0 && own.ID > v.state.ID && own.Size == 0 && own.State != copies.Current
	if replaced {
		if err := v.erase(ctx); err != nil {
			return 0, err
		}
		v.dropped = false // erase has dropped the old copy, not the one that is created below
	}
	size, err := v.imageSize(record)
	if errors.Is(err, fs.ErrNotExist) {
		if err := v.create(ctx, record); err != nil {
			return 0, err
		}
		size, err = v.imageSize(record)
	}
	if err != nil {
		return 0, err
	}
	// A restored record may have a lower ID. The IDs of later copies count from there.
	return size, v.note(func(s *state) {
		s.ID = own.ID
		s.Mirrored = record.Spec.Mirror != nil
	})
}

// imageSize returns the size of the image. It fails with fs.ErrNotExist if the image has yet to be created, and with
// errLost if it is missing or too short.
func (v *volume) imageSize(record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	size, err := diskimage.Size(v.image)
	hadData := own.State == copies.Current && record.Spec.Capacity > 0
	switch {
	case errors.Is(err, fs.ErrNotExist) && (own.Size > 0 || hadData):
		return 0, fmt.Errorf("the disk image %s is missing on this node; %s; otherwise %w", v.image, mayHaveMoved, errLost)
	case err == nil && size < own.Size:
		return 0, fmt.Errorf("the disk image %s is only %d bytes long, but should be %d; %w", v.image, size, own.Size, errLost)
	}
	return size, err
}

// create creates the image, with the content that the record specifies.
func (v *volume) create(ctx context.Context, record *copies.VolumeCopies) error {
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	content, contentErr := v.initialContent(ctx, record)
	// An interrupted attempt may have left a partial image. Free its space even if this attempt cannot go ahead.
	removeErr := removeFile(v.image + datadir.HalfSuffix)
	if contentErr != nil {
		return contentErr
	}
	if removeErr != nil {
		return removeErr
	}
	if err := v.m.checkRoom(content.size, content.size); err != nil {
		return err
	}

	// Save the state before the image exists, because the next agent would adopt an image that has no state.
	initial := state{ID: v.m.own(record).ID, Mirrored: record.Spec.Mirror != nil, Capacity: content.capacity}
	if err := v.note(func(s *state) { *s = initial }); err != nil {
		return err
	}
	for _, dir := range []string{v.m.cfg.Dir, filepath.Dir(v.m.cfg.Dir)} {
		if err := datadir.Sync(dir); err != nil {
			return err
		}
	}
	failpoint.Here(failpoint.DiskImageNoted)

	defer v.m.resized.raise()
	err := diskimage.Create(v.image, content.size, func(f *os.File) error {
		// Check again now that the space is reserved, because another worker or agent may have counted on the same space.
		if err := v.m.checkRoom(content.size, 0); err != nil {
			return err
		}
		return content.fill(f)
	})
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.DiskImageMade)
	v.m.cfg.Log.Info("created a disk image", "volume", v.name, "bytes", content.size)
	return nil
}

// initialContent decides what a new image is filled with. It fails if that content cannot be produced at the moment.
func (v *volume) initialContent(ctx context.Context, record *copies.VolumeCopies) (content, error) {
	spec := &record.Spec
	c := content{size: desiredSize(record), fill: func(*os.File) error { return nil }}
	switch {
	case v.m.own(record).State != copies.Current:
		// A move or a resync fills the image later.
	case spec.Source != "":
		return v.contentOfSource(ctx, record)
	case spec.Mirror != nil:
		// open formats the replicated device, so that the file system reaches both copies.
	case spec.FSType == "":
		c.capacity = c.size
	default:
		if err := diskimage.Check(spec.FSType); err != nil {
			return content{}, err
		}
		c.capacity = c.size
		c.fill = func(f *os.File) error { return diskimage.Format(f.Name(), spec.FSType) }
	}
	return c, nil
}

// content is what a new image begins with.
type content struct {
	size, capacity int64
	fill           func(*os.File) error
}

// fillHoles allocates any blocks that the image is missing, for example after someone has restored it with cp.
func (v *volume) fillHoles(size int64) error {
	// Reserved returns 0 if it cannot examine the image, so all blocks count as missing. Filling them changes no content.
	missing := size - diskimage.Reserved(v.image)
	if missing <= 0 {
		return nil
	}
	if err := v.m.checkRoom(missing, missing); err != nil {
		return fmt.Errorf("cannot reserve the missing space for the sparse disk image: %w", err)
	}
	return diskimage.FillHoles(v.image)
}

// grow extends the image and then its file system. It returns the image's size even if it fails.
func (v *volume) grow(ctx context.Context, record *copies.VolumeCopies, size int64) (int64, error) {
	spec := &record.Spec
	current := v.m.own(record).State == copies.Current
	pods, holds := v.users()
	isMoveSource := current && moving(record)
	if spec.Snapshot || holds > 0 || isMoveSource {
		return size, nil
	}
	if want := desiredSize(record); size < want {
		if err := v.m.checkRoom(want-size, want-size); err != nil {
			return size, err
		}
		if err := diskimage.Extend(v.image, want); err != nil {
			return size, err
		}
		failpoint.Here(failpoint.DiskImageExtended)
		size = want
	}

	mounted := mounts.At(v.mountDir) // false if it cannot tell; open checks again
	filled := v.filled(record)
	awaitsMount := spec.FSType != "" && !mounted
	switch {
	case !current || filled >= size:
		return size, nil
	case spec.Mirror != nil && (filled == 0 || pods == 0 || !spec.Leads(v.m.cfg.Node) || awaitsMount):
		return size, nil // a replicated volume grows only while a pod uses it on the primary
	case mounted && !diskimage.GrowsMounted(spec.FSType):
		return size, errors.New("the file system grows at its next mount, because the agent cannot expand it online without CAP_SYS_RESOURCE; delete the pods that use the volume to remount it")
	}
	device, err := v.open(ctx, record)
	if err != nil {
		return size, err
	}
	if err := v.growFileSystem(record, device); err != nil {
		return size, err
	}
	if v.filled(record) < size {
		return size, errPending // the peer's image has not grown yet
	}
	return size, nil
}

// growFileSystem grows the file system to the size of its device. See diskimage.Grow for whether it must be mounted.
func (v *volume) growFileSystem(record *copies.VolumeCopies, device string) error {
	size, err := diskimage.Size(device)
	if err != nil || size <= v.filled(record) || record.Spec.Snapshot {
		return err
	}
	if record.Spec.FSType != "" {
		if err := diskimage.Grow(device, v.mountDir, record.Spec.FSType); err != nil {
			return err
		}
	}
	failpoint.Here(failpoint.DiskImageGrown)
	return v.note(func(s *state) { s.Capacity = size })
}

// remove erases the copy and takes it out of the record. If the copy cannot be erased, it reports why in the record.
func (v *volume) remove(ctx context.Context, record *copies.VolumeCopies) error {
	err := v.checkNotNewer(record)
	if err == nil {
		err = v.erase(ctx)
	}
	if err != nil {
		if reportErr := v.report(ctx, record, 0, "VolumeFailedDelete", err); reportErr != nil {
			return reportErr
		}
		return err
	}
	failpoint.Here(failpoint.DiskImageRemoved)
	next := record.DeepCopy()
	next.Spec.Copies = slices.DeleteFunc(next.Spec.Copies, func(c copies.Copy) bool { return c.Node == v.m.cfg.Node })
	return v.m.cfg.API.Update(ctx, next)
}

// checkNotNewer keeps a record that was restored from a backup from removing an image that was created after that backup.
// Deleting the volume removes the image regardless.
func (v *volume) checkNotNewer(record *copies.VolumeCopies) error {
	if v.m.own(record).ID >= v.state.ID || record.DeletionTimestamp != nil {
		return nil
	}
	// After any other error the image may exist, so it is protected.
	if _, err := os.Stat(v.image); os.IsNotExist(err) {
		return nil
	}
	return fmt.Errorf("the disk image is newer than its record (the VolumeCopies object may have been restored from a backup); "+
		"%s may hold the only copy of the data, so restore a newer cluster backup, or remove the directory only if you are sure that you do not need it", v.dir)
}

// erase removes the copy's directory. It removes the state file last, because after a crash the next agent would adopt any
// files that have no state.
func (v *volume) erase(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 {
		return errors.New("the disk image cannot be removed while it is in use; delete the pods that use it")
	}
	if err := v.close(ctx); err != nil {
		return err
	}
	if err := v.drop(ctx); err != nil {
		return err
	}
	entries, err := os.ReadDir(v.dir)
	if errors.Is(err, fs.ErrNotExist) {
		v.state = state{}
		return nil
	}
	// Remove as much as possible, even if the listing was cut short. After any failure, the state file stays for a retry.
	for _, e := range entries {
		if e.Name() != stateFile {
			err = errors.Join(err, os.RemoveAll(v.file(e.Name())))
		}
	}
	if err != nil {
		return err
	}
	if err := datadir.Sync(v.dir); err != nil {
		return err
	}
	if err := os.RemoveAll(v.dir); err != nil {
		return err
	}
	v.state = state{}
	v.m.resized.raise()
	v.m.cfg.Log.Info("removed a disk image", "volume", v.name)
	return datadir.Sync(v.m.cfg.Dir)
}
