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
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// This file creates and grows disk images.

// errLost is wrapped by the errors that mean that this node does not have a copy's data. Its text is the next step for the
// user. After a restore, the record may point to the wrong node, and only the reports of all nodes can tell.
var errLost = errors.New("run holt volume list to see whether another node has the data")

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
// If only the final save of the state fails, it returns the size along with the error.
func (v *volume) ensureImage(ctx context.Context, record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	if record.Spec.Mirror != nil && v.m.cfg.Mirror == nil {
		return 0, errNoReplication
	}
	if err := v.clearForNewCopy(ctx, record); err != nil {
		return 0, err
	}
	// Replication may start again for any copy that the record keeps, so an earlier Mirror.Drop does not count.
	v.dropped = false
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
	if own.State == copies.Current || record.Spec.Mirror != nil {
		if err := v.unmark(received, unclaimed); err != nil {
			return 0, err
		}
	}
	// A restored record may have a lower ID. The IDs of later copies count from there.
	return size, v.note(func(s *state) {
		s.ID = own.ID
		s.Mirrored = record.Spec.Mirror != nil
	})
}

// imageSize returns the size of the image. It fails with fs.ErrNotExist if the image has yet to be created, and with
// errLost if it is missing, too short or incomplete.
func (v *volume) imageSize(record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	size, err := diskimage.Size(v.image)
	hadData := own.State == copies.Current && record.Spec.Capacity > 0
	switch {
	case errors.Is(err, fs.ErrNotExist) && (own.Size > 0 || hadData):
		return 0, fmt.Errorf("the disk image %s is missing on this node; %w", v.image, errLost)
	case err == nil && size < own.Size:
		return 0, fmt.Errorf("the disk image %s is only %d bytes long, but should be %d; %w", v.image, size, own.Size, errLost)
	case err != nil || own.State != copies.Current:
		return size, err
	}
	marks, err := readMarkers(v.dir)
	if err != nil {
		return 0, err
	}
	if marks[partial] {
		return 0, fmt.Errorf("the disk image %s is the incomplete target of a move; %w", v.image, errLost)
	}
	return size, nil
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
	if err := v.m.ensureRoom(ctx, content.size, content.size); err != nil {
		return err
	}

	// Save the state before the image exists, because the next agent would adopt an image that has no state.
	initial := state{ID: v.m.own(record).ID, Mirrored: record.Spec.Mirror != nil, Capacity: content.capacity}
	if err := v.note(func(s *state) { *s = initial }); err != nil {
		return err
	}
	if err := v.unmark(partial, received, leaving, unclaimed); err != nil { // they describe an earlier image
		return err
	}
	if moving(record) && v.m.own(record).State == copies.Joining {
		if err := v.mark(partial); err != nil {
			return err
		}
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
		if err := v.m.ensureRoom(ctx, content.size, 0); err != nil {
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
func (v *volume) fillHoles(ctx context.Context, record *copies.VolumeCopies, size int64) error {
	missing := size - diskimage.Reserved(v.image)
	if missing <= 0 {
		return nil
	}
	// Reserved also returns 0 if the image has just disappeared, and no trash should be erased for such an image.
	if _, err := v.imageSize(record); err != nil {
		return err
	}
	if err := v.m.ensureRoom(ctx, missing, missing); err != nil {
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
		if err := v.m.ensureRoom(ctx, want-size, want-size); err != nil {
			return size, err
		}
		if err := diskimage.Extend(v.image, want); err != nil {
			return size, err
		}
		failpoint.Here(failpoint.DiskImageExtended)
		size = want
	}

	growsAtMount := current && spec.Mirror == nil && v.filled(record) < size && !diskimage.GrowsMounted(spec.FSType)
	if growsAtMount {
		if err := v.takeBack(ctx, errRemount); err != nil {
			return size, err
		}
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
