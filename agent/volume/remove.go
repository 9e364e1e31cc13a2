package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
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
	var roots []string
	for _, dir := range []string{podDir, s.kubeletDir} {
		// A rejected pod has only its record. Reading the mount table takes time for each mount of every other pod.
		if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, fs.DirEntry.IsDir) {
			real, err := filepath.EvalSymlinks(dir)
			if err != nil {
				return err
			}
			roots = append(roots, real+"/")
		}
	}
	if len(roots) == 0 {
		return nil
	}
	table, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !slices.ContainsFunc(roots, func(root string) bool {
			rest, ok := strings.CutPrefix(m.Mountpoint, root)
			return ok && !strings.HasPrefix(rest, "volumes/"+pluginPrefix+csiPlugin+"/")
		}), false
	})
	if err != nil {
		return err
	}
	for _, m := range slices.Backward(table) {
		if err := mounts.Detach(ctx, m.Mountpoint); err != nil {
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
