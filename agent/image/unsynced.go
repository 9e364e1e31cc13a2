package image

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// unsyncedMark is the name of the mark in a layer's directory.
const unsyncedMark = "unsettled"

// syncDelay gives the kernel time to write most of a new layer by itself (vm.dirty_expire_centisecs).
const syncDelay = 30 * time.Second

// unsyncedLayers syncs new layers in the background, while containers already run from them. Until then a layer is marked
// with the ID of the boot that unpacked it. After a power cut, layers with another boot's mark are removed and fetched again.
type unsyncedLayers struct {
	dir  storeDir
	log  *slog.Logger
	boot string

	mu     sync.Mutex  // guards the rest
	timer  *time.Timer // nil if no sync is scheduled
	closed bool
	work   sync.WaitGroup
}

// newUnsyncedLayers removes the layers that a power cut may have damaged.
func newUnsyncedLayers(dir storeDir, log *slog.Logger) (*unsyncedLayers, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	s := &unsyncedLayers{dir: dir, log: log, boot: strings.TrimSpace(string(boot))}
	marks, err := s.marks()
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	for _, mark := range marks {
		layerDir := filepath.Dir(mark)
		boot, err := os.Readlink(mark)
		if err != nil { // the layer may be from this boot, and containers may be running from it
			s.close()
			return nil, fmt.Errorf("image store: %w; check the disk, or reboot and delete %s", err, layerDir)
		}
		if boot == s.boot {
			s.scheduleSync()
			continue
		}
		log.Warn("removing a layer that may not have reached the disk before the machine stopped", "layer", filepath.Base(layerDir))
		if err := os.RemoveAll(layerDir); err != nil {
			s.close() // cancels the sync that an earlier mark has scheduled
			return nil, fmt.Errorf("image store: %w", err)
		}
	}
	return s, nil
}

// marks returns the paths of all marks. A mark is a symlink, because a symlink and its target are written together.
func (s *unsyncedLayers) marks() ([]string, error) {
	entries, err := os.ReadDir(s.dir.layers())
	if err != nil {
		return nil, err
	}
	var out []string
	for _, e := range entries {
		mark := filepath.Join(s.dir.layers(), e.Name(), unsyncedMark)
		if _, err := os.Lstat(mark); err == nil {
			out = append(out, mark)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return out, nil
}

// publish moves a finished layer to its place. If it fails, the caller must remove tmp.
func (s *unsyncedLayers) publish(tmp, chainID string) error {
	if err := os.Symlink(s.boot, filepath.Join(tmp, unsyncedMark)); err != nil {
		return err
	}
	err := os.Rename(tmp, s.dir.layer(chainID))
	if errors.Is(err, fs.ErrExist) { // a pull from another registry finished it first
		return os.RemoveAll(tmp)
	}
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.LayerPublished)
	s.scheduleSync()
	return nil
}

func (s *unsyncedLayers) scheduleSync() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.timer != nil {
		return
	}
	s.work.Add(1)
	s.timer = time.AfterFunc(syncDelay, func() {
		defer s.work.Done()
		s.mu.Lock()
		s.timer = nil
		s.mu.Unlock()
		if err := s.sync(); err != nil {
			s.log.Warn("cannot sync new layers to disk; will retry", "error", err)
			s.scheduleSync()
		}
	})
}

// sync flushes the file system, and then removes the marks that existed before the flush began.
func (s *unsyncedLayers) sync() error {
	marks, err := s.marks()
	if err != nil || len(marks) == 0 {
		return err
	}
	if err := s.flush(); err != nil {
		return err
	}
	for _, mark := range marks {
		if err := os.Remove(mark); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// makeDurable returns once all images in the store would survive a power cut.
func (s *unsyncedLayers) makeDurable() error {
	if err := s.sync(); err != nil {
		return err
	}
	// The removal of the marks must reach the disk too, or the next boot would find them and remove the layers.
	return s.flush()
}

// flush calls syncfs, which costs far less than an fsync of every file of a layer.
func (s *unsyncedLayers) flush() error {
	f, err := os.Open(string(s.dir))
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

// close leaves the unsynced layers to the next process.
func (s *unsyncedLayers) close() {
	s.mu.Lock()
	s.closed = true
	if s.timer != nil && s.timer.Stop() {
		s.work.Done()
	}
	s.mu.Unlock()
	s.work.Wait()
}
