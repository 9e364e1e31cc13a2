package sized

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// copier fills one image from a source on the same node.
type copier struct {
	source   *volume
	from     *copies.VolumeCopies // the source's record
	mayPause bool
	// scratch is a file name for a reflink. It is empty if the source cannot have one.
	scratch string
}

// contentOfSource fails unless the record's Source can be copied now.
func (v *volume) contentOfSource(ctx context.Context, record *copies.VolumeCopies) (content, error) {
	c := copier{mayPause: record.Spec.MayPause}
	named := func(err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("cannot copy %s: %v", record.Spec.Source, err) // a lost source is not a lost copy
	}
	c.source, c.from = v.m.find(record.Spec.Source)
	switch {
	case c.from == nil || !c.from.Spec.Serves(v.m.cfg.Node):
		return content{}, named(errors.New("this node has no Current copy of it"))
	case c.from.Spec.Capacity == 0:
		return content{}, named(errors.New("it has no content yet"))
	case c.from.Spec.FSType != record.Spec.FSType:
		return content{}, named(errors.New("it has another file system or volumeMode"))
	case c.from.Spec.Mirror == nil && diskimage.CanReflink(v.file(scratchFile)):
		c.scratch = v.file(scratchFile)
	}
	size, err := c.source.imageSize(c.from)
	return content{size: max(size, wanted(record)), capacity: c.from.Spec.Capacity,
		fill: func(to *os.File) error { return named(c.copy(ctx, to)) }}, named(cmp.Or(err, c.check()))
}

// check fails if the source's users forbid the copy.
func (c *copier) check() error {
	pods, holds := c.source.users()
	var writing bool
	c.source.locked(func() { writing = holds > 0 && c.source.holdKind == holdToWrite })
	switch {
	case writing:
		return errors.New("an import writes to it")
	case pods == 0 || c.scratch != "":
		return nil
	case c.from.Spec.FSType == "":
		return errors.New("a pod uses it, and the writes to a block volume cannot be paused; stop the pod")
	case !c.mayPause:
		return errors.New("a pod uses it, and its writes would pause for the whole copy; stop the pod, or use a class with mayPause")
	}
	return nil
}

func (c *copier) copy(ctx context.Context, to *os.File) error {
	if c.scratch == "" {
		return c.atRest(ctx, func(path string) error {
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
	var instant *os.File
	err := c.atRest(ctx, func(path string) (err error) {
		instant, err = diskimage.Reflink(path, c.scratch)
		return err
	})
	if instant != nil {
		defer instant.Close()
	}
	if err != nil {
		return err
	}
	return diskimage.Copy(ctx, to, instant)
}

// atRest calls read with the source's image or device, while its file system is frozen or unmounted.
func (c *copier) atRest(ctx context.Context, read func(path string) error) (err error) {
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
	if !mounts.At(s.mountDir) {
		return cmp.Or(read(path), s.checkAborted())
	}
	if err := os.WriteFile(s.file(frozenFile), nil, 0o600); err != nil {
		return err
	}
	err = diskimage.WhileFrozen(s.mountDir, func() error { return read(path) })
	if err == diskimage.ErrFrozen && c.scratch != "" { // a backup tool's hook; a reflink is atomic also if the hook thaws now
		err = read(path)
	}
	return cmp.Or(err, removeFile(s.file(frozenFile)), s.checkAborted())
}
