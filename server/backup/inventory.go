package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/location"
)

// maxHeaderReads is how many headers an Inventory reads from a location at once.
const maxHeaderReads = 8

// Inventory finds out which keys the backups that a server retains are encrypted with. It recognizes a backup by its
// header, whatever its name is. Any goroutine may use it.
type Inventory struct {
	server, dir string
	uploader    *Uploader // nil without a location

	mu sync.Mutex
	// keys caches the key of each file in the location, so that a check which timed out gets further the next time. Guarded by mu.
	keys map[location.File]string
}

// NewInventory creates an Inventory of the server's backup directory, and of the cluster's directory in the schedule's
// location. schedule may be nil, because the directory can hold backups without one.
func NewInventory(server, dir string, schedule *Schedule) *Inventory {
	inventory := &Inventory{server: server, dir: dir, keys: map[location.File]string{}}
	if schedule != nil {
		inventory.uploader = schedule.Uploader
	}
	return inventory
}

// Stores counts the backups in each store by their key. A store that cannot be read completely has an Error.
func (i *Inventory) Stores(ctx context.Context) []holtapi.BackupStore {
	keys, err := i.keysOnDisk()
	stores := []holtapi.BackupStore{countKeys(i.server+":"+i.dir, keys, err)}
	if i.uploader == nil {
		return stores
	}
	keys, err = i.keysInLocation(ctx)
	return append(stores, countKeys(i.uploader.cluster.Address(""), keys, err))
}

func countKeys(address string, keys []string, err error) holtapi.BackupStore {
	store := holtapi.BackupStore{Location: address, Keys: map[string]int{}}
	for _, key := range keys {
		if key != "" {
			store.Keys[key]++
		}
	}
	if err != nil {
		store.Error = err.Error()
	}
	return store
}

// keysOnDisk returns the key of each readable file in the directory, and the first error.
func (i *Inventory) keysOnDisk() (keys []string, firstErr error) {
	entries, firstErr := os.ReadDir(i.dir)
	if errors.Is(firstErr, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		key, err := keyOfFile(filepath.Join(i.dir, entry.Name()))
		removedMeanwhile := errors.Is(err, fs.ErrNotExist) && entry.Type().IsRegular()
		if err != nil && !removedMeanwhile && firstErr == nil {
			firstErr = fmt.Errorf("%s: %w", entry.Name(), err)
		}
		keys = append(keys, key)
	}
	return keys, firstErr
}

func keyOfFile(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // opening a named pipe would block
		return "", err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return readKey(f)
}

// readKey returns the ID of the key that encrypts a file. It is empty for a file that needs no key, because the file is
// unencrypted or not a backup.
func readKey(r io.Reader) (string, error) {
	file, err := Open(r)
	if errors.Is(err, ErrNotBackup) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return file.Key, nil
}

// keysInLocation returns the key of each readable object in the cluster's directory, and the first error. That directory
// also holds the backups of removed servers.
func (i *Inventory) keysInLocation(ctx context.Context) ([]string, error) {
	objects, err := listWithout(ctx, i.uploader.cluster, location.ImagesDir, location.VolumesDir, sealedKeysDir)
	if err != nil {
		return nil, err
	}
	i.forgetAllBut(objects)
	keys := make([]string, len(objects))
	var reads errgroup.Group
	reads.SetLimit(maxHeaderReads)
	for n, object := range objects {
		if object.Size == 0 {
			continue
		}
		reads.Go(func() (err error) {
			keys[n], err = i.keyOfObject(ctx, object)
			return err
		})
	}
	err = reads.Wait()
	return keys, err
}

func (i *Inventory) keyOfObject(ctx context.Context, object location.File) (string, error) {
	i.mu.Lock()
	key, cached := i.keys[object]
	i.mu.Unlock()
	if cached {
		return key, nil
	}
	body, _, err := i.uploader.cluster.Get(ctx, object.Key)
	if err != nil {
		return "", err
	}
	defer body.Close()
	// Open takes a download that breaks off at its very start for a file that is not a backup, so the start is read here.
	start := make([]byte, min(object.Size, int64(len(magic))))
	if _, err := io.ReadFull(body, start); err != nil {
		return "", fmt.Errorf("%s: %w", object.Key, err)
	}
	key, err = readKey(io.MultiReader(bytes.NewReader(start), body))
	if err != nil {
		return "", fmt.Errorf("%s: %w", object.Key, err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys[object] = key
	return key, nil
}

// forgetAllBut removes the objects that were deleted or replaced from the cache.
func (i *Inventory) forgetAllBut(objects []location.File) {
	i.mu.Lock()
	defer i.mu.Unlock()
	kept := map[location.File]string{}
	for _, object := range objects {
		if key, ok := i.keys[object]; ok {
			kept[object] = key
		}
	}
	i.keys = kept
}
