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
func (s *Set) Unmount(ctx context.Context, podDir string) error {
	s.Stop()
	paths := children(podDir)
	for _, kind := range children(s.kubeletDir) {
		if filepath.Base(kind) == "volumes" {
			isCSI := func(dir string) bool { return filepath.Base(dir) == pluginPrefix+csiPlugin }
			paths = append(paths, slices.DeleteFunc(children(kind), isCSI)...)
		} else {
			paths = append(paths, kind)
		}
	}
	for _, path := range paths {
		if err := mounts.DetachAll(ctx, path); err != nil {
			return err
		}
	}
	return s.removePlaces()
}

// removePlaces removes the volumes' paths. It deletes recursively only for ConfigMaps, because every other path is a link
// or a mount point that may have someone's data behind it.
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
	// Rmdir fails on a directory that is not empty. Such leftovers cause one warning below, and do not hold up the pod.
	for _, kind := range children(s.kubeletDir) {
		for _, plugin := range children(kind) {
			_ = unix.Rmdir(plugin)
		}
		_ = unix.Rmdir(kind)
	}
	if err := unix.Rmdir(s.kubeletDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("the pod has left files that the agent did not create; remove them if they are not needed", "dir", s.kubeletDir)
	}
	return nil
}

// children lists the paths in a directory. A directory that cannot be read has none.
func children(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}
