package sized

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// copier fills one image from a source on the same node.
type copier struct {
	source   *volume
	from     *copies.VolumeCopies // the source's record
	mayPause bool
	// scratch is a temporary file name for a reflink of the source. It is empty if a reflink is not possible.
	scratch string
}

// contentOfSource returns the content for a clone or a snapshot. It fails if the record's Source cannot be copied at the
// moment.
func (v *volume) contentOfSource(ctx context.Context, record *copies.VolumeCopies) (content, error) {
	cannotCopy := func(err error) error {
		// Use %v, not %w: if the source's error is errLost, this copy must not be reported as lost too.
		return fmt.Errorf("cannot copy %s: %v", record.Spec.Source, err)
	}
	// CanReflink returns false after any error, and the source is then copied without a reflink.
	c := copier{mayPause: record.Spec.MayPause}
	c.source, c.from = v.m.find(record.Spec.Source)
	switch {
	case c.from == nil || !c.from.Spec.Serves(v.m.cfg.Node):
		return content{}, cannotCopy(errors.New("this node has no up-to-date copy of it"))
	case c.from.Spec.Capacity == 0:
		return content{}, cannotCopy(errors.New("it has no content yet"))
	case c.from.Spec.FSType != record.Spec.FSType:
		return content{}, cannotCopy(errors.New("it has a different file system or volumeMode"))
	case volumedata.LabelOfRecord(c.from).Incomplete:
		return content{}, cannotCopy(errors.New("an import or a restore into it has not finished; see holt volume list"))
	case c.from.Spec.Mirror == nil && diskimage.CanReflink(v.file(scratchFile)):
		c.scratch = v.file(scratchFile)
	}

	if err := volumedata.CheckNotMisplaced(c.from); err != nil {
		return content{}, cannotCopy(err)
	}
	size, err := c.source.imageSize(c.from)
	if err != nil {
		return content{}, cannotCopy(err)
	}
	if err := c.check(); err != nil {
		return content{}, cannotCopy(err)
	}
	fill := func(to *os.File) error {
		if err := c.copy(ctx, to); err != nil {
			return cannotCopy(err)
		}
		return nil
	}
	return content{size: max(size, desiredSize(record)), capacity: c.from.Spec.Capacity, fill: fill}, nil
}

// check fails if the source is being used in a way that rules out a consistent copy.
func (c *copier) check() error {
	pods, holds := c.source.users()
	var writing bool
	c.source.locked(func() { writing = holds > 0 && c.source.holdKind == holdToWrite })
	switch {
	case writing:
		return errors.New("an import is writing to it")
	case pods == 0 || c.scratch != "":
		return nil
	case c.from.Spec.FSType == "":
		return errors.New("a pod is using it, and writes to a block volume cannot be paused; stop the pod")
	case !c.mayPause:
		return errors.New("a pod is using it, and copying would pause the pod's writes; stop the pod, or use a class with mayPause enabled")
	}
	return nil
}

// copy writes the source's content to a new image. With a reflink, the source's writers pause only while the reflink is
// created. Without one, they pause for the whole copy.
func (c *copier) copy(ctx context.Context, to *os.File) error {
	if c.scratch == "" {
		return c.whileQuiescent(ctx, func(path string) error {
			open := os.Open
			if c.from.Spec.Mirror != nil {
				open = diskimage.OpenDevice
			}
			from, err := open(path)
			if err != nil {
				return err
			}
			defer from.Close()
			return diskimage.Copy(ctx, to, from)
		})
	}
	var reflink *os.File
	err := c.whileQuiescent(ctx, func(path string) (err error) {
		reflink, err = diskimage.Reflink(path, c.scratch)
		return err
	})
	// whileQuiescent can fail after the reflink was created, so close it in either case.
	if reflink != nil {
		defer reflink.Close()
	}
	if err != nil {
		return err
	}
	return diskimage.Copy(ctx, to, reflink)
}

// whileQuiescent calls read with the source's image or device while its file system is frozen or unmounted. It fails if the
// source was aborted in the meantime, because the data that was read cannot be trusted then.
func (c *copier) whileQuiescent(ctx context.Context, read func(path string) error) (err error) {
	s := c.source
	if err := s.takeTurn(ctx); err != nil {
		return err
	}
	defer s.wake.raise() // its worker closes it
	defer s.endTurn()
	if err := c.check(); err != nil {
		return err
	}
	path := s.image
	if c.from.Spec.Mirror != nil {
		if path, err = s.attach(ctx, c.from); err != nil {
			return err
		}
	}
	mounted, err := mounts.Check(s.mountDir)
	if err != nil {
		return err
	}
	if !mounted {
		if err := read(path); err != nil {
			return err
		}
		return s.checkAborted()
	}

	err = s.whileFrozen(func() error { return read(path) })
	if errors.Is(err, diskimage.ErrFrozen) && c.scratch != "" {
		// Another program, such as a backup tool's hook, has frozen it. A reflink is atomic even if that program thaws it now.
		err = read(path)
	}
	if err != nil {
		return err
	}
	return s.checkAborted()
}
