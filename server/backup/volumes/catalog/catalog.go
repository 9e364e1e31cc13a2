package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/server/backup/location"
)

const (
	dirName          = "_catalog"
	backupPrefix     = "backup-"
	repositoryPrefix = "repository-"
	suffix           = ".json"
	// maxFileSize bounds a file of the catalog, in bytes.
	maxFileSize = 1 << 20
	// maxReads is how many files Load reads at once.
	maxReads = 8
)

// errDamaged marks a file that was read, but is not valid.
var errDamaged = errors.New("the file is damaged")

// Catalog keeps a copy of the catalog in memory, and writes changes through to the location.
type Catalog struct {
	dir      location.Location
	contents atomic.Pointer[Contents]

	// changing is held during a Load and during a change, so that an old listing cannot undo a change.
	changing sync.Mutex
	// loaded has the files that Load has read and that have not been written since. Guarded by changing.
	loaded map[string]location.File
}

// New returns the catalog of a cluster's directory for volumes. It is empty until Load is called.
func New(volumes location.Location) *Catalog {
	c := &Catalog{dir: volumes.Sub(dirName)}
	c.contents.Store(NewContents(map[string]Backup{}, map[string]Repository{}))
	return c
}

// Contents returns the catalog as of the last Load or change.
func (c *Catalog) Contents() *Contents { return c.contents.Load() }

// Load lists the catalog, and reads the files that have changed. After an error, the contents stay as they were.
func (c *Catalog) Load(ctx context.Context) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	files, err := c.dir.List(ctx)
	if err != nil {
		return err
	}
	previous := c.Contents()
	next := loading{backups: map[string]Backup{}, repositories: map[string]Repository{}, files: map[string]location.File{},
		points: map[string]Point{}, lineages: map[types.UID]Lineage{}}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(maxReads)
	for _, file := range files {
		reads.Go(func() error { return c.loadFile(ctx, file, previous, &next) })
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	contents := NewContents(next.backups, next.repositories).WithPoints(next.points, next.lineages)
	contents.Unreadable = next.unreadable
	slices.SortFunc(contents.Unreadable, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	c.loaded = next.files
	c.contents.Store(contents)
	return nil
}

// loading collects the result of a Load.
type loading struct {
	mu           sync.Mutex
	backups      map[string]Backup
	repositories map[string]Repository
	points       map[string]Point
	lineages     map[types.UID]Lineage
	files        map[string]location.File
	unreadable   []error
}

// loadFile adds a file to next. It ignores a file with an unknown name.
func (c *Catalog) loadFile(ctx context.Context, file location.File, previous *Contents, next *loading) error {
	stem, isJSON := strings.CutSuffix(file.Key, suffix)
	if !isJSON {
		return nil
	}
	if id, ok := strings.CutPrefix(stem, backupPrefix); ok {
		return load(c, file, next, id, previous.Backups, next.backups, func() (Backup, error) { return c.ReadBackup(ctx, id) })
	}
	if name, ok := strings.CutPrefix(stem, repositoryPrefix); ok {
		return load(c, file, next, name, previous.Repositories, next.repositories, func() (Repository, error) { return c.readRepository(ctx, name) })
	}
	if id, ok := strings.CutPrefix(stem, pointPrefix); ok {
		return load(c, file, next, id, previous.Points, next.points, func() (Point, error) {
			return read(ctx, c.dir, file.Key, func(p Point) bool { return p.ID == id })
		})
	}
	if uid, ok := strings.CutPrefix(stem, lineagePrefix); ok {
		return load(c, file, next, types.UID(uid), previous.Lineages, next.lineages, func() (Lineage, error) {
			return read(ctx, c.dir, file.Key, func(l Lineage) bool { return string(l.UID) == uid })
		})
	}
	return nil
}

// load puts a file's record into a map of next, and reads it only if it has changed. It ignores a file that was deleted just now.
func load[K comparable, T record](c *Catalog, file location.File, next *loading, key K, previous, into map[K]T, read func() (T, error)) (err error) {
	value := previous[key]
	if c.loaded[file.Key] != file {
		value, err = read()
	}

	next.mu.Lock()
	defer next.mu.Unlock()
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, errDamaged):
		next.unreadable = append(next.unreadable, err)
	case err != nil:
		return err
	default:
		into[key] = value
		next.files[file.Key] = file
	}
	return nil
}

// ReadBackup reads one backup from the location. It needs no Load.
func (c *Catalog) ReadBackup(ctx context.Context, id string) (Backup, error) {
	if !IsID(id) {
		return Backup{}, fmt.Errorf("%.40q is not the ID of a backup: %w", id, fs.ErrNotExist)
	}
	return read(ctx, c.dir, backupPrefix+id+suffix, func(b Backup) bool { return b.ID == id })
}

func (c *Catalog) readRepository(ctx context.Context, name string) (Repository, error) {
	return read(ctx, c.dir, repositoryPrefix+name+suffix, func(r Repository) bool { return r.Name == name })
}

type record interface{ validate() error }

func read[T record](ctx context.Context, dir location.Location, name string, matchesName func(T) bool) (T, error) {
	var value T
	data, err := dir.Read(ctx, name, maxFileSize)
	if err != nil {
		return value, err
	}
	err = json.Unmarshal(data, &value)
	if err == nil {
		err = value.validate()
	}
	if err == nil && !matchesName(value) {
		err = errors.New("its content belongs to another name")
	}
	if err != nil {
		return value, fmt.Errorf("%s: %w: %v", dir.Address(name), errDamaged, err)
	}
	return value, nil
}

// Add lists a backup as the newest one, and sets its Sequence.
func (c *Catalog) Add(ctx context.Context, backup *Backup) error {
	return c.change(func(backups map[string]Backup, _ map[string]Repository) error {
		for _, other := range backups {
			backup.Sequence = max(backup.Sequence, other.Sequence)
		}
		backup.Sequence++
		backups[backup.ID] = *backup
		return c.write(ctx, backupPrefix+backup.ID+suffix, backup)
	})
}

// Remove takes a backup off the list.
func (c *Catalog) Remove(ctx context.Context, id string) error {
	return c.change(func(backups map[string]Backup, _ map[string]Repository) error {
		delete(backups, id)
		return c.delete(ctx, backupPrefix+id+suffix)
	})
}

// RemoveFrom takes the volumes that a repository holds out of a backup, and removes the backup if it has no others.
func (c *Catalog) RemoveFrom(ctx context.Context, id, repository string) error {
	return c.change(func(backups map[string]Backup, _ map[string]Repository) error {
		backup := backups[id]
		backup.Volumes = slices.DeleteFunc(slices.Clone(backup.Volumes), func(v Volume) bool { return v.Repository == repository })
		if len(backup.Volumes) == 0 {
			delete(backups, id)
			return c.delete(ctx, backupPrefix+id+suffix)
		}
		backups[id] = backup
		return c.write(ctx, backupPrefix+id+suffix, backup)
	})
}

// UpdateRepository creates or changes the record of a repository.
func (c *Catalog) UpdateRepository(ctx context.Context, name string, edit func(*Repository)) error {
	return c.change(func(_ map[string]Backup, repositories map[string]Repository) error {
		repository := repositories[name]
		repository.Name = name
		repository.Keys = maps.Collect(maps.All(repository.Keys))
		repository.Expired = slices.Clone(repository.Expired)
		edit(&repository)
		repositories[name] = repository
		return c.write(ctx, repositoryPrefix+name+suffix, repository)
	})
}

// RemoveRepository removes the record of a repository.
func (c *Catalog) RemoveRepository(ctx context.Context, name string) error {
	return c.change(func(_ map[string]Backup, repositories map[string]Repository) error {
		delete(repositories, name)
		return c.delete(ctx, repositoryPrefix+name+suffix)
	})
}

// change passes copies of the contents to edit, and keeps them if it succeeds.
func (c *Catalog) change(edit func(map[string]Backup, map[string]Repository) error) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	previous := c.Contents()
	backups := maps.Clone(previous.Backups)
	repositories := maps.Clone(previous.Repositories)
	if err := edit(backups, repositories); err != nil {
		return err
	}
	contents := NewContents(backups, repositories).WithPoints(previous.Points, previous.Lineages)
	contents.Unreadable = previous.Unreadable
	c.contents.Store(contents)
	return nil
}

func (c *Catalog) write(ctx context.Context, name string, value record) error {
	if err := value.validate(); err != nil {
		return fmt.Errorf("cannot write %s: %w", c.dir.Address(name), err)
	}
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if len(data) >= maxFileSize {
		return fmt.Errorf("cannot write %s: it would have %d bytes, and the limit is %d", c.dir.Address(name), len(data), maxFileSize)
	}
	delete(c.loaded, name)
	return c.dir.Write(ctx, name, append(data, '\n'))
}

func (c *Catalog) delete(ctx context.Context, name string) error {
	delete(c.loaded, name)
	return c.dir.Delete(ctx, name)
}
