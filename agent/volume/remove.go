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

// Stop ends the set's goroutines, and waits for them. The volumes stay.
func (s *Set) Stop() {
	for _, j := range s.jobs {
		j.cancel()
	}
	for _, j := range s.jobs {
		<-j.done
	}
	clear(s.jobs)
}

// Unmount stops the set, and removes its volumes from the kubelet folder, except those of Unpublish. It also unmounts everything
// below podDir, which the caller can then remove. No container may run.
func (s *Set) Unmount(ctx context.Context, podDir string) error {
	s.Stop()
	paths := children(podDir)
	for _, kind := range children(s.kubeletDir) {
		if filepath.Base(kind) == "volumes" {
			paths = append(paths, slices.DeleteFunc(children(kind), func(dir string) bool { return filepath.Base(dir) == pluginPrefix+csiPlugin })...)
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

// removePlaces deletes files only of ConfigMaps. Every other place is a link or a mount point, and somebody's data may be behind it.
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
				if err := remove(place); err != nil && !errors.Is(err, unix.ENOTEMPTY) {
					return err
				}
			}
		}
	}
	return nil
}

// Unpublish follows Unmount. It releases the disk images and the volumes of CSI drivers, and then removes the pod's empty folders.
func (s *Set) Unpublish(ctx context.Context) error {
	err := s.releaseSized(ctx)
	if s.node.CSI != nil {
		err = errors.Join(err, s.node.CSI.Unpublish(ctx, s.pod))
	}
	if err != nil {
		return err
	}
	for _, kind := range children(s.kubeletDir) {
		for _, plugin := range children(kind) {
			_ = unix.Rmdir(plugin)
		}
		_ = unix.Rmdir(kind)
	}
	if err := unix.Rmdir(s.kubeletDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("the pod has left files that the agent did not make; remove them if they are not needed", "folder", s.kubeletDir)
	}
	return nil
}

// children lists the paths in a folder. A folder that cannot be read has none.
func children(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}
