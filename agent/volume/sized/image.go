package sized

import (
	"cmp"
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

// This file has the life of a disk image: it is made, grows, and is removed.

var errLost = errors.New("put the file back, or delete the claim and restore its data from a backup")

// wanted is the size of each image of a record. A clone can be larger than its Request, and its peer must hold it.
func wanted(record *copies.VolumeCopies) int64 {
	size := record.Spec.Request
	for _, c := range record.Spec.Copies {
		if c.State != copies.Retired {
			size = max(size, c.Size)
		}
	}
	return size
}

// moving reports whether a second node gets the image of a volume without a Mirror.
func moving(record *copies.VolumeCopies) bool {
	return record.Spec.Mirror == nil && slices.ContainsFunc(record.Spec.Copies, func(c copies.Copy) bool { return c.State == copies.Joining })
}

// filled returns the bytes that the file system is known to fill.
func (v *volume) filled(record *copies.VolumeCopies) int64 {
	return max(record.Spec.Capacity, v.state.Capacity)
}

// ensureImage makes the image of a new copy, and returns the image's size.
func (v *volume) ensureImage(ctx context.Context, record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	if record.Spec.Mirror != nil && v.m.cfg.Mirror == nil {
		return 0, errNoMirror
	}
	// The mirror may replicate any copy that the record keeps, so an earlier Drop does not count for it.
	v.dropped = false
	replaced := v.state.ID > 0 && own.ID > v.state.ID && own.Size == 0 && own.State != copies.Current
	if replaced {
		if err := v.erase(ctx); err != nil {
			return 0, err
		}
		v.dropped = false // erase has dropped the old copy, not the one that is made below
	}
	size, err := v.imageSize(record)
	if errors.Is(err, fs.ErrNotExist) {
		err = v.create(ctx, record)
		if err == nil {
			size, err = v.imageSize(record)
		}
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

// imageSize fails with fs.ErrNotExist if the image is yet to be made, and with errLost if its data is gone.
func (v *volume) imageSize(record *copies.VolumeCopies) (int64, error) {
	own := v.m.own(record)
	size, err := diskimage.Size(v.image)
	switch {
	case errors.Is(err, fs.ErrNotExist) && (own.Size > 0 || own.State == copies.Current && record.Spec.Capacity > 0):
		return 0, fmt.Errorf("the disk image %s is missing; %w", v.image, errLost)
	case err == nil && size < own.Size:
		return 0, fmt.Errorf("the disk image %s has %d of its %d bytes; %w", v.image, size, own.Size, errLost)
	}
	return size, err
}

// create makes the image, with the content that the record asks for.
func (v *volume) create(ctx context.Context, record *copies.VolumeCopies) (err error) {
	spec := &record.Spec
	own := v.m.own(record)
	content := content{size: wanted(record), fill: func(*os.File) error { return nil }}
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	switch {
	case own.State != copies.Current: // a move or a resync fills it
	case spec.Source != "":
		content, err = v.contentOfSource(ctx, record)
	case spec.Mirror != nil: // open formats it through the mirror
	case spec.FSType == "":
		content.capacity = content.size
	default:
		content.capacity, err = content.size, diskimage.Check(spec.FSType)
		content.fill = func(f *os.File) error { return diskimage.Format(f.Name(), spec.FSType) }
	}
	if err = cmp.Or(err, removeFile(v.image+datadir.HalfSuffix), v.m.checkRoom(content.size, content.size)); err != nil {
		return err
	}
	err = v.note(func(s *state) { *s = state{ID: own.ID, Mirrored: spec.Mirror != nil, Capacity: content.capacity} })
	if err = cmp.Or(err, datadir.Sync(v.m.cfg.Dir), datadir.Sync(filepath.Dir(v.m.cfg.Dir))); err != nil {
		return err
	}
	failpoint.Here(failpoint.DiskImageNoted)
	defer v.m.resized.raise()
	err = diskimage.Create(v.image, content.size, func(f *os.File) error {
		if err := v.m.checkRoom(content.size, 0); err != nil { // another worker or agent may have taken the same room
			return err
		}
		return content.fill(f)
	})
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.DiskImageMade)
	v.m.cfg.Log.Info("a disk image was made", "volume", v.name, "bytes", content.size)
	return nil
}

// content is what a new image begins with.
type content struct {
	size, capacity int64
	fill           func(*os.File) error
}

// fillHoles reserves the blocks that an image lacks, for example after a person has put it back with cp.
func (v *volume) fillHoles(size int64) error {
	missing := size - diskimage.Reserved(v.image)
	if missing <= 0 {
		return nil
	}
	if err := v.m.checkRoom(missing, missing); err != nil {
		return fmt.Errorf("the disk image has holes: %w", err)
	}
	return diskimage.FillHoles(v.image)
}

// grow extends the image, and then the file system. It returns the image's size, also with an error.
func (v *volume) grow(ctx context.Context, record *copies.VolumeCopies, size int64) (int64, error) {
	spec := &record.Spec
	current := v.m.own(record).State == copies.Current
	pods, holds := v.users()
	if spec.Snapshot || holds > 0 || current && moving(record) {
		return size, nil
	}
	if want := wanted(record); size < want {
		if err := v.m.checkRoom(want-size, want-size); err != nil {
			return size, err
		}
		if err := diskimage.Extend(v.image, want); err != nil {
			return size, err
		}
		failpoint.Here(failpoint.DiskImageExtended)
		size = want
	}
	mounted := mounts.At(v.mountDir)
	switch filled := v.filled(record); {
	case !current || filled >= size:
		return size, nil
	case spec.Mirror != nil && (filled == 0 || pods == 0 || !spec.Leads(v.m.cfg.Node) || spec.FSType != "" && !mounted):
		return size, nil // it grows at its next use
	case mounted && !diskimage.GrowsMounted(spec.FSType):
		return size, errors.New("the file system grows at its next mount, because the agent lacks CAP_SYS_RESOURCE; delete the pods that use it")
	}
	device, err := v.open(ctx, record)
	if err == nil {
		err = v.growFileSystem(record, device)
	}
	if err == nil && v.filled(record) < size {
		err = errPending // the peer's image has not grown yet
	}
	return size, err
}

// growFileSystem fills the device. It must be mounted or unmounted, as diskimage.Grow demands.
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

// remove erases the copy, and takes it out of the record.
func (v *volume) remove(ctx context.Context, record *copies.VolumeCopies) error {
	var err error
	if own := v.m.own(record); own.ID < v.state.ID && record.DeletionTimestamp == nil {
		err = fmt.Errorf("the disk image is newer than its record, which may come from a backup; remove %s if its data is not needed", v.dir)
		if _, missing := os.Stat(v.image); os.IsNotExist(missing) {
			err = nil
		}
	}
	if err == nil {
		err = v.erase(ctx)
	}
	if err != nil {
		return cmp.Or(v.report(ctx, record, 0, "VolumeFailedDelete", err), err)
	}
	failpoint.Here(failpoint.DiskImageRemoved)
	next := record.DeepCopy()
	next.Spec.Copies = slices.DeleteFunc(next.Spec.Copies, func(c copies.Copy) bool { return c.Node == v.m.cfg.Node })
	return v.m.cfg.API.Update(ctx, next)
}

// erase removes the copy's folder. The state goes last, because the next agent would adopt files without a state.
func (v *volume) erase(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 {
		return errors.New("the disk image stays while it is in use; delete the pods that use it")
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
	for _, e := range entries {
		if e.Name() != stateFile {
			err = errors.Join(err, os.RemoveAll(v.file(e.Name())))
		}
	}
	if err = cmp.Or(err, datadir.Sync(v.dir)); err != nil {
		return err
	}
	if err := os.RemoveAll(v.dir); err != nil {
		return err
	}
	v.state = state{}
	v.m.resized.raise()
	v.m.cfg.Log.Info("a disk image was removed", "volume", v.name)
	return datadir.Sync(v.m.cfg.Dir)
}
