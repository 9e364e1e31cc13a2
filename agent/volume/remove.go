package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// Stop stops the set's goroutines and waits for them. The volumes stay mounted.
func (s *Set) Stop() {
	for _, j := range s.jobs {
		j.cancel()
	}
	for _, j := range s.jobs {
		<-j.done
	}
	clear(s.jobs)
}

// Unmount stops the set and removes its volumes from the kubelet directory, except for those that Unpublish handles. It
// also unmounts everything below podDir, which the caller can then remove. No container of the pod may be running.
//
// If it fails, the caller must not remove podDir, because that could delete the data of a volume that is still mounted.
func (s *Set) Unmount(ctx context.Context, podDir string) error {
	s.Stop()
	paths, err := listDir(podDir)
	if err != nil {
		return err
	}
	kinds, err := listDir(s.kubeletDir)
	if err != nil {
		return err
	}
	for _, kind := range kinds {
		if filepath.Base(kind) != "volumes" {
			paths = append(paths, kind)
			continue
		}
		plugins, err := listDir(kind)
		if err != nil {
			return err
		}
		isCSI := func(dir string) bool { return filepath.Base(dir) == pluginPrefix+csiPlugin }
		paths = append(paths, slices.DeleteFunc(plugins, isCSI)...)
	}
	for _, path := range paths {
		if err := mounts.DetachAll(ctx, path); err != nil {
			return err
		}
	}
	return s.removePlaces()
}

// removePlaces removes the volumes' paths. It deletes recursively only for ConfigMaps, because every other path is a link
// or a mount point that may have someone's data behind it. A directory that cannot be listed counts as empty, so its
// contents stay.
func (s *Set) removePlaces() error {
	for _, kind := range []string{"volumes", "volumeDevices"} {
		for _, plugin := range children(filepath.Join(s.kubeletDir, kind)) {
			remove := os.Remove
			switch kind + "/" + strings.TrimPrefix(filepath.Base(plugin), pluginPrefix) {
			case "volumes/" + csiPlugin:
				continue
			case "volumes/" + configMapType.plugin:
				remove = os.RemoveAll
			}
			for _, place := range children(plugin) {
				// A directory that is not empty stays, and Unpublish warns about it.
				if err := remove(place); err != nil && !errors.Is(err, unix.ENOTEMPTY) {
					return err
				}
			}
		}
	}
	return nil
}

// Unpublish must be called after Unmount. It releases the disk images and CSI volumes, and then removes the pod's empty
// directories.
func (s *Set) Unpublish(ctx context.Context) error {
	// Release the CSI volumes even if a disk image fails, and return both errors.
	err := s.releaseSized(ctx)
	if s.node.CSI != nil {
		err = errors.Join(err, s.node.CSI.Unpublish(ctx, s.pod))
	}
	if err != nil {
		return err
	}
	// A directory that cannot be listed or is not empty stays. Such leftovers cause one warning below, and do not hold up
	// the pod.
	for _, kind := range children(s.kubeletDir) {
		for _, plugin := range children(kind) {
			_ = unix.Rmdir(plugin)
		}
		_ = unix.Rmdir(kind)
	}
	if err := unix.Rmdir(s.kubeletDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("the pod's directory still contains files that the agent did not create; remove them if they are not needed", "dir", s.kubeletDir)
	}
	return nil
}

// children is like listDir, but treats a directory that cannot be read as empty. It is only for removing leftovers, where
// a missed path does no harm.
func children(dir string) []string {
	paths, _ := listDir(dir)
	return paths
}

// listDir returns the paths in dir. The list is empty if dir does not exist or is not a directory.
func listDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths, nil
}
