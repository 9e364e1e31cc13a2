package image

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

func (c *catalog) lookup(ref string, admitted func(*record) bool) (Image, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.find(ref)
	if r == nil || !admitted(r) {
		return Image{}, false
	}
	r.lastRequested = time.Now()
	return r.image(), true
}

// find returns nil if there is no such image. The caller must hold mu. An invalid reference matches no image.
func (c *catalog) find(ref string) *record {
	if id, ok := asID(ref); ok {
		return c.records[id]
	}
	full, err := Normalize(ref)
	if err != nil {
		return nil
	}
	return c.records[c.names[full]]
}

func (c *catalog) list() []Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	images := make([]Image, 0, len(c.records))
	for _, id := range slices.Sorted(maps.Keys(c.records)) {
		images = append(images, c.records[id].image())
	}
	return images
}

func (c *catalog) hasAll(ids []string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(ids, func(id string) bool { return c.records[id] == nil })
}

// pin protects layers from being swept until the returned function is called.
func (c *catalog) pin(chain []string) (unpin func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range chain {
		c.pins[id]++
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, id := range chain {
			c.pins[id]--
			if c.pins[id] == 0 {
				delete(c.pins, id)
			}
		}
	}
}

// remove removes a name from its image. With the last tag, it also deletes the image and the layers that no other image
// uses.
func (c *catalog) remove(ref string) error {
	unused, err := c.unlink(ref)
	if err != nil {
		return fmt.Errorf("remove %s: %w", ref, err)
	}
	if _, err := deleteLayers(unused); err != nil {
		return fmt.Errorf("remove %s: %w", ref, err)
	}
	return nil
}

// unlink is the part of remove that needs the lock. It returns the layers that the caller must delete. A layer that cannot
// be moved away is logged by unlinkUnused and stays, which is not an error.
func (c *catalog) unlink(ref string) ([]removedLayer, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.find(ref)
	if r == nil {
		return nil, ErrNotFound
	}
	if remaining := tagsWithout(r, ref); len(remaining) > 0 {
		return nil, c.rename(r, remaining)
	}
	if n := c.mounted(r.ID); n > 0 {
		return nil, fmt.Errorf("%w by %d containers or volumes; delete their pods first", ErrInUse, n)
	}
	if err := c.drop(r); err != nil {
		return nil, err
	}
	return c.unlinkUnused(), nil
}

// tagsWithout returns the names that an image keeps when ref is removed. It returns nil if ref is the image's last tag, or
// is not a tag.
func tagsWithout(r *record, ref string) []string {
	full, err := Normalize(ref)
	_, isID := asID(ref)
	if isID || err != nil || strings.Contains(full, "@") {
		return nil
	}
	remaining := slices.DeleteFunc(slices.Clone(r.Names), func(n string) bool { return n == full })
	isTag := func(n string) bool { return !strings.Contains(n, "@") }
	if !slices.ContainsFunc(remaining, isTag) {
		return nil
	}
	return remaining
}
