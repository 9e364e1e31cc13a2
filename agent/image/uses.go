package image

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// use records that an image is mounted in dir, which protects it from removal. The record is a symlink from mounts/ to dir,
// and is valid for as long as dir exists.
func (c *catalog) use(id, dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.records[id]
	holder, taken := c.mounts[dir]
	switch {
	case r == nil:
		return fmt.Errorf("%w: it was removed; pull it again", ErrNotFound)
	case taken && holder != id:
		return otherImageError(dir)
	case taken:
		return nil
	}
	if err := os.Symlink(dir, c.dir.use(id, dir)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	c.mounts[dir] = id
	return nil
}

// usedBy returns the image that use has recorded for dir.
func (c *catalog) usedBy(dir string) (Image, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.records[c.mounts[dir]]
	if r == nil {
		return Image{}, false
	}
	return r.image(), true
}

// release undoes use. Call it after dir has been removed.
func (c *catalog) release(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, taken := c.mounts[dir]
	if !taken {
		return nil
	}
	if err := os.Remove(c.dir.use(id, dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	delete(c.mounts, dir)
	if r := c.records[id]; r != nil {
		// touch only logs a failure to store the time of use.
		c.touch(r)
	}
	return nil
}

// touch marks an image as just used. It stores the time as the record's modification time, so that it survives a restart.
// The caller must hold mu.
func (c *catalog) touch(r *record) {
	r.used = time.Now()
	if err := os.Chtimes(c.dir.record(r.ID), time.Time{}, r.used); err != nil {
		c.log.Warn("cannot record when an image was last used", "image", r.ID, "error", err)
	}
}

// mounted counts the mounts of an image. The caller must hold mu.
func (c *catalog) mounted(id string) int {
	n := 0
	for _, used := range c.mounts {
		if used == id {
			n++
		}
	}
	return n
}

// recoverUses reads the links of earlier processes, and removes those whose directory is gone.
func (c *catalog) recoverUses() error {
	entries, err := os.ReadDir(c.dir.mounts())
	if err != nil {
		return fmt.Errorf("image store: %w", err)
	}
	for _, e := range entries {
		link := filepath.Join(c.dir.mounts(), e.Name())
		// A link whose directory is missing is removed. Any other error stops the recovery.
		dir, err := os.Readlink(link)
		if err == nil {
			_, err = os.Lstat(dir)
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = os.Remove(link)
		} else if err == nil {
			id, _, _ := strings.Cut(e.Name(), ".")
			c.mounts[dir] = "sha256:" + id
		}
		if err != nil {
			return fmt.Errorf("image store: %w", err)
		}
	}
	return nil
}

// use returns the path of the symlink that records one mount of an image.
func (d storeDir) use(id, dir string) string {
	sum := sha256.Sum256([]byte(dir))
	return filepath.Join(d.mounts(), strings.TrimPrefix(id, "sha256:")+"."+hex.EncodeToString(sum[:16]))
}
