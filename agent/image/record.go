package image

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// record is the on-disk form of an image.
type record struct {
	ID     string            `json:"id"`
	Digest string            `json:"digest,omitempty"`
	Names  []string          `json:"names"`
	Size   int64             `json:"size"`
	Config ociv1.ImageConfig `json:"config"`
	Layers []string          `json:"layers"`
	// HealthCheck is missing from the records of v0.4.0 and earlier.
	HealthCheck *holtapi.HealthCheck `json:"healthCheck,omitempty"`
	// Generation orders the records. If a crash interrupts the move of a name, two records contain it, and the one with the
	// higher generation wins.
	Generation uint64 `json:"generation"`
	// Pinned images came from an archive. They cannot be pulled again, so only a user removes them.
	Pinned bool      `json:"pinned,omitempty"`
	Added  time.Time `json:"added"`
	// Access lists the repositories and credentials that the image was pulled with, oldest first.
	Access []access `json:"access,omitempty"`

	used          time.Time // when it was last unmounted; stored as the file's modification time
	lastRequested time.Time // when this process last looked it up or pulled it
}

func (r *record) image() Image {
	return Image{
		ID:          r.ID,
		Digest:      r.Digest,
		Names:       slices.Clone(r.Names),
		Size:        r.Size,
		Config:      r.Config,
		HealthCheck: r.HealthCheck,
		Layers:      slices.Clone(r.Layers),
		Pinned:      r.Pinned,
	}
}

// catalog is the index of images, both in memory and in the record files. All methods except recover may be called
// concurrently.
type catalog struct {
	dir storeDir
	log *slog.Logger

	mu      sync.Mutex         // guards the rest
	records map[string]*record // by image ID
	names   map[string]string  // normalized name to image ID
	pins    map[string]int     // chain ID to the number of installs that need the layer
	mounts  map[string]string  // directory to the ID of the image that is mounted there
	nextGen uint64             // above every record's generation
}

func newCatalog(dir storeDir, log *slog.Logger) *catalog {
	return &catalog{
		dir:     dir,
		log:     log,
		records: map[string]*record{},
		names:   map[string]string{},
		pins:    map[string]int{},
		mounts:  map[string]string{},
		nextGen: 1,
	}
}

// keep saves an image's record, merged with any existing record of the same image. It then removes the image's names from
// the images that had them before. If that second step fails, the new record stays saved and the error is returned.
func (c *catalog) keep(r record) (Image, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.lastRequested = time.Now()
	r.Added = r.lastRequested
	r.used = r.lastRequested
	old := c.records[r.ID]
	if old != nil {
		r.Names = append(r.Names, old.Names...)
		r.Digest = cmp.Or(r.Digest, old.Digest)
		r.Pinned = r.Pinned || old.Pinned
		r.Access = withAccess(old.Access, r.Access...)
		r.Added = old.Added
		r.used = old.used
	}
	slices.Sort(r.Names)
	r.Names = slices.Compact(r.Names)
	unchanged := old != nil && r.Digest == old.Digest && r.Pinned == old.Pinned && old.HealthCheck != nil &&
		slices.Equal(r.Names, old.Names) && slices.Equal(r.Access, old.Access)
	if unchanged {
		old.lastRequested = r.lastRequested
		return old.image(), nil
	}

	r.Generation = c.nextGen
	if err := c.dir.writeJSON(c.dir.record(r.ID), r); err != nil {
		return Image{}, err
	}
	failpoint.Here(failpoint.ImageRecorded)
	c.nextGen++
	c.records[r.ID] = &r
	for _, n := range r.Names {
		previous := c.records[c.names[n]]
		c.names[n] = r.ID
		if previous == nil || previous.ID == r.ID {
			continue
		}
		remaining := slices.DeleteFunc(slices.Clone(previous.Names), func(o string) bool { return o == n })
		if err := c.rename(previous, remaining); err != nil {
			return Image{}, err
		}
	}
	return r.image(), nil
}

// setHealthCheck completes the record of an image, unless the image has been removed.
func (c *catalog) setHealthCheck(id string, check *holtapi.HealthCheck) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.records[id]
	if r == nil {
		return nil
	}
	r.HealthCheck = check
	return c.dir.writeJSON(c.dir.record(id), r)
}

// rename replaces a record's names, first on disk and then in memory. The caller must hold mu.
func (c *catalog) rename(r *record, names []string) error {
	changed := *r
	changed.Names = names
	if err := c.dir.writeJSON(c.dir.record(r.ID), changed); err != nil {
		return err
	}
	for _, n := range r.Names {
		if c.names[n] == r.ID && !slices.Contains(names, n) {
			delete(c.names, n)
		}
	}
	c.records[r.ID] = &changed
	return nil
}

// drop deletes a record. The caller must hold mu.
func (c *catalog) drop(r *record) error {
	if err := os.Remove(c.dir.record(r.ID)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	failpoint.Here(failpoint.ImageDropped)
	for _, n := range r.Names {
		if c.names[n] == r.ID {
			delete(c.names, n)
		}
	}
	delete(c.records, r.ID)
	return nil
}

// removedLayer is a directory below tmp/ with a layer that no image needs any more.
type removedLayer struct {
	dir  string
	size int64 // bytes in the layer's files
}

// unlinkUnused moves the layers that no record or install needs to tmp/. It returns their new locations, so that the caller
// can delete them after releasing the lock. The caller must hold mu. A layer that cannot be moved is logged and left in
// place.
func (c *catalog) unlinkUnused() []removedLayer {
	used := map[string]bool{}
	for _, r := range c.records {
		for _, l := range r.Layers {
			used[layerDirName(l)] = true
		}
	}
	for l := range c.pins {
		used[layerDirName(l)] = true
	}
	entries, err := os.ReadDir(c.dir.layers())
	if err != nil {
		c.log.Warn("cannot list layers; unused layers will not be removed until the agent restarts", "error", err)
		return nil
	}
	var removed []removedLayer
	for _, e := range entries {
		if used[e.Name()] {
			continue
		}
		info, _ := c.dir.layerInfo(e.Name()) // a damaged layer counts as size 0
		// This creates no directory, so it also works on a full disk.
		dst := filepath.Join(c.dir.tmp(), "gone-"+rand.Text())
		if err := os.Rename(filepath.Join(c.dir.layers(), e.Name()), dst); err != nil {
			c.log.Warn("cannot remove an unused layer; will retry when the agent restarts", "layer", e.Name(), "error", err)
			continue
		}
		removed = append(removed, removedLayer{dst, info.Size})
	}
	return removed
}

// recover loads the records and cleans up after a crash. It removes temporary directories, unreferenced layers, and records
// whose layers are missing.
func (c *catalog) recover() error {
	if err := c.dir.clearTmp(); err != nil {
		return err
	}
	if err := c.recoverUses(); err != nil {
		return err
	}
	records, damaged, err := c.readRecords()
	if err != nil {
		return err
	}
	slices.SortFunc(records, func(a, b *record) int { return cmp.Compare(a.Generation, b.Generation) })
	for _, r := range records {
		for _, n := range r.Names {
			c.names[n] = r.ID
		}
		c.records[r.ID] = r
		c.nextGen = max(c.nextGen, r.Generation+1)
	}
	for _, r := range records {
		r.Names = slices.DeleteFunc(r.Names, func(n string) bool { return c.names[n] != r.ID })
	}
	if damaged {
		// An unreadable record may belong to an image that is in use, so its layers must not be mistaken for unused ones.
		c.log.Warn("skipping the cleanup of unused layers because an image record is unreadable; delete that record")
		return nil
	}
	// unlinkUnused logs and skips the layers that it cannot list or move.
	for _, d := range c.unlinkUnused() {
		if err := os.RemoveAll(d.dir); err != nil {
			return fmt.Errorf("image store: remove unused layers: %w", err)
		}
	}
	return nil
}

// readRecords returns the records, and deletes those that are empty or have a missing layer. damaged reports that at least
// one file could not be parsed. It fails if a record cannot be read, but not if a layer cannot be checked.
func (c *catalog) readRecords() (records []*record, damaged bool, err error) {
	entries, err := os.ReadDir(c.dir.images())
	if err != nil {
		return nil, false, fmt.Errorf("image store: %w", err)
	}
	for _, e := range entries {
		path := filepath.Join(c.dir.images(), e.Name())
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, false, fmt.Errorf("image store: %w", err)
		}
		info, err := e.Info()
		if err != nil {
			return nil, false, fmt.Errorf("image store: %w", err)
		}
		if len(data) == 0 { // a power cut lost its content
			if err := os.Remove(path); err != nil {
				return nil, false, fmt.Errorf("image store: %w", err)
			}
			continue
		}
		r := &record{used: info.ModTime()}
		if err := json.Unmarshal(data, r); err != nil || c.dir.record(r.ID) != path {
			c.log.Warn("unreadable image record", "file", path, "error", err)
			damaged = true
			continue
		}
		missing, err := c.dir.missingLayer(r.Layers)
		if err != nil { // an imported image may be the only copy, and the other images still work
			c.log.Warn("keeping an image whose layers cannot be checked", "image", r.ID, "error", err)
		}
		if missing != "" {
			c.log.Warn("removing an image because one of its layers is missing", "image", r.ID, "layer", missing)
			if err := os.Remove(path); err != nil {
				return nil, false, fmt.Errorf("image store: %w", err)
			}
			continue
		}
		records = append(records, r)
	}
	return records, damaged, nil
}
