package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// Mount gives a container its root file system: an overlay of the image's layers, with what the container
// writes kept in dir. It returns the mount point, dir/rootfs. It may be called again, also after a restart of
// the machine, with the same image; a dir that stands for another image is an error.
func (s *Store) Mount(ctx context.Context, img Image, dir string, options ...MountOption) (rootfs string, err error) {
	var o mountOptions
	for _, option := range options {
		option(&o)
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", err
	}
	lowers := make([]string, 0, len(img.Layers))
	for _, id := range slices.Backward(img.Layers) { // overlayfs wants the uppermost first
		if !s.dir.hasLayer(id) {
			return "", fmt.Errorf("mount image %s: %w: layer %s is gone, pull it again", img.ID, ErrNotFound, id)
		}
		lowers = append(lowers, s.dir.layerFS(id))
	}
	if err := errors.Join(s.catalog.use(img.ID, dir), prepare(dir, &lowers)); err != nil {
		return "", fmt.Errorf("mount image %s: %w", img.ID, err)
	}
	rootfs = filepath.Join(dir, "rootfs")
	mounted, err := mountinfo.Mounted(rootfs)
	if err != nil {
		return "", fmt.Errorf("mount image %s: %w", img.ID, err)
	}
	if mounted {
		return rootfs, nil
	}
	// The kernel refuses a work folder that a volatile mount has used.
	if err := os.RemoveAll(filepath.Join(dir, "work", "work")); err != nil {
		return "", fmt.Errorf("mount image %s: %w", img.ID, err)
	}
	if err := o.mount(dir, len(lowers)); err != nil {
		return "", fmt.Errorf("mount image %s on %s: %w", img.ID, rootfs, err)
	}
	return rootfs, nil
}

// Folders of a mount that have an entry for each layer: links, and those for other users than the image's.
const (
	lowerIn  = "lower"
	mappedIn = "mapped"
)

// mount puts an overlay on dir/rootfs.
func (o mountOptions) mount(dir string, lowers int) (err error) {
	if o.userns == "" {
		return mountOverlay(dir, lowerIn, lowers)
	}
	if err := chownNew(filepath.Join(dir, "upper"), o.root); err != nil {
		return err
	}
	undo, err := mapLayers(dir, lowers, o.userns)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, undo()) }()
	return mountOverlay(dir, mappedIn, lowers)
}

// prepare makes the folders of a mount. A link per lower folder gives it a name so short that hundreds fit in
// the page of mount options, and one without the characters that would need quoting there.
func prepare(dir string, lowers *[]string) error {
	for name, mode := range map[string]os.FileMode{"lower": 0o700, "upper": 0o755, "work": 0o700, "rootfs": 0o755, "empty": 0o755} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(path, mode); err != nil {
			return err
		}
	}
	// The root's mode is the container's; the umask has no say. A container may have changed it since.
	if err := cmp.Or(os.Chmod(filepath.Join(dir, "empty"), 0o755), chmodNew(filepath.Join(dir, "upper"))); err != nil {
		return err
	}
	if len(*lowers) == 0 {
		*lowers = []string{filepath.Join(dir, "empty")} // an overlay needs a lower folder
	}
	for i, target := range *lowers {
		link := filepath.Join(dir, "lower", strconv.Itoa(i))
		err := os.Symlink(target, link)
		if errors.Is(err, fs.ErrExist) {
			var have string
			have, err = os.Readlink(link)
			if err == nil && have != target {
				err = fmt.Errorf("%s holds the file system of another image; unmount it first", dir)
			}
		}
		if err != nil {
			return err
		}
	}
	if _, err := os.Lstat(filepath.Join(dir, "lower", strconv.Itoa(len(*lowers)))); err == nil {
		return fmt.Errorf("%s holds the file system of another image; unmount it first", dir)
	}
	return nil
}

// chownNew gives an upper folder that nothing was written to yet to a user and their group.
func chownNew(upper string, to int) error {
	entries, err := os.ReadDir(upper)
	if err != nil || len(entries) > 0 {
		return err
	}
	return os.Lchown(upper, to, to)
}

// chmodNew sets the mode of an upper folder that nothing was written to yet.
func chmodNew(upper string) error {
	entries, err := os.ReadDir(upper)
	if err != nil || len(entries) > 0 {
		return err
	}
	return os.Chmod(upper, 0o755)
}

// mountOverlay mounts with names relative to dir, which takes a working directory of its own: a thread is given
// one, and dies with the goroutine because it stays locked to it.
func mountOverlay(dir, layers string, lowers int) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- func() error {
			if err := unix.Unshare(unix.CLONE_FS); err != nil {
				return fmt.Errorf("unshare: %w", err)
			}
			if err := unix.Chdir(filepath.Join(dir, layers)); err != nil {
				return err
			}
			names := make([]string, lowers)
			for i := range names {
				names[i] = strconv.Itoa(i)
			}
			// Layers are lower folders of many mounts at once, and containers come and go over the same upper
			// one: the features that tie inodes across layers must be off whatever the kernel's defaults.
			// Without volatile, each unmount syncs the node's whole disk.
			opts := "index=off,metacopy=off,volatile,lowerdir=" + strings.Join(names, ":") + ",upperdir=../upper,workdir=../work"
			return unix.Mount("overlay", "../rootfs", "overlay", 0, opts)
		}()
	}()
	return <-result
}

// Unmount undoes Mount and removes dir with all that the container wrote. A dir that does not exist is fine. It
// removes nothing while anything is still mounted below dir.
func (s *Store) Unmount(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	// A container that is being killed may hold files for a moment longer; the mount goes with the last one.
	if err := mounts.DetachAll(context.Background(), dir); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(dir), s.catalog.release(dir)); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}
