package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/linux/thread"
)

// Mount mounts a container's root file system: an overlay of the image's layers, with the container's writes stored in dir.
// It returns the mount point, dir/rootfs. It may be called again with the same image, even after a reboot. It fails if dir
// belongs to another image. Any other failure can leave dir partly prepared and the image marked as in use, until the
// caller calls Unmount.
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
	for _, id := range slices.Backward(img.Layers) { // overlayfs expects the top layer first
		exists, err := s.dir.hasLayer(id)
		if err != nil {
			return "", fmt.Errorf("mount image %s: %w", img.ID, err)
		}
		if !exists {
			return "", fmt.Errorf("mount image %s: %w: layer %s is missing; pull the image again", img.ID, ErrNotFound, id)
		}
		lowers = append(lowers, s.dir.layerFS(id))
	}
	if len(lowers) == 0 {
		lowers = []string{filepath.Join(dir, "empty")} // an overlay needs at least one lower directory
	}

	// Claim dir before changing it. Otherwise prepare could add links to a directory that belongs to another image.
	if err := s.catalog.use(img.ID, dir); err != nil {
		return "", fmt.Errorf("mount image %s: %w", img.ID, err)
	}
	if err := prepare(dir, lowers); err != nil {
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
	// The kernel rejects a work directory that a volatile mount has used.
	if err := dirtree.RemoveAll(filepath.Join(dir, "work", "work")); err != nil {
		return "", fmt.Errorf("mount image %s: %w", img.ID, err)
	}
	if err := o.mount(dir, len(lowers)); err != nil {
		return "", fmt.Errorf("mount image %s on %s: %w", img.ID, rootfs, err)
	}
	return rootfs, nil
}

// These subdirectories of a mount have one entry per layer: a symlink in lower, and an ID-mapped mount in mapped.
const (
	lowerDirName  = "lower"
	mappedDirName = "mapped"
)

// mount puts an overlay on dir/rootfs. If only the removal of the ID-mapped layers fails, it returns that error and the
// overlay stays mounted.
func (o mountOptions) mount(dir string, lowers int) (err error) {
	if o.userns == "" {
		return o.mountOverlay(dir, lowerDirName, lowers)
	}
	if err := chownNew(filepath.Join(dir, "upper"), o.root); err != nil {
		return err
	}
	undo, err := mapLayers(dir, lowers, o.userns)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, undo()) }()
	return o.mountOverlay(dir, mappedDirName, lowers)
}

// prepare creates the directories of a mount, and a numbered symlink for each layer. The short names let hundreds of layers
// fit into the single page of mount options, and need no quoting.
func prepare(dir string, lowers []string) error {
	modes := map[string]os.FileMode{"lower": 0o700, "upper": 0o755, "work": 0o700, "rootfs": 0o755, "empty": 0o755}
	for name, mode := range modes {
		if err := os.MkdirAll(filepath.Join(dir, name), mode); err != nil {
			return err
		}
	}

	// The mode of the container's root must not depend on the umask. A container that has run may have changed the mode,
	// so chmodNew leaves a used directory alone.
	if err := os.Chmod(filepath.Join(dir, "empty"), 0o755); err != nil {
		return err
	}
	if err := chmodNew(filepath.Join(dir, "upper")); err != nil {
		return err
	}

	for i, target := range lowers {
		if err := linkLayer(dir, i, target); err != nil {
			return err
		}
	}
	extraLink := filepath.Join(dir, lowerDirName, strconv.Itoa(len(lowers)))
	// A link beyond the last layer was made for another image. If Lstat fails, there is assumed to be no such link.
	if _, err := os.Lstat(extraLink); err == nil {
		return otherImageError(dir)
	}
	return nil
}

// linkLayer creates the symlink for a mount's layer, or checks that the existing one has the same target.
func linkLayer(dir string, index int, target string) error {
	link := filepath.Join(dir, lowerDirName, strconv.Itoa(index))
	if err := os.Symlink(target, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	existing, err := os.Readlink(link)
	if err != nil {
		return err
	}
	if existing != target {
		return otherImageError(dir)
	}
	return nil
}

// ErrOtherImage means that the directory of a mount belongs to another image.
var ErrOtherImage = errors.New("already has another image mounted on it; unmount it first")

func otherImageError(dir string) error { return fmt.Errorf("%s %w", dir, ErrOtherImage) }

// MountedIn returns the image that Mount has put in dir, even before a reboot, if that image can be mounted there again.
func (s *Store) MountedIn(dir string) (Image, bool) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return Image{}, false
	}
	img, ok := s.catalog.usedBy(dir)
	isMissing := func(layer string) bool {
		exists, _ := s.dir.hasLayer(layer) // a pull reports a layer that cannot be examined
		return !exists
	}
	return img, ok && !slices.ContainsFunc(img.Layers, isMissing)
}

// chownNew sets the owner and group of an upper directory, if it is still empty.
func chownNew(upper string, to int) error {
	entries, err := os.ReadDir(upper)
	if err != nil || len(entries) > 0 {
		return err
	}
	return os.Lchown(upper, to, to)
}

// chmodNew sets the mode of an upper directory, if it is still empty.
func chmodNew(upper string) error {
	entries, err := os.ReadDir(upper)
	if err != nil || len(entries) > 0 {
		return err
	}
	return os.Chmod(upper, 0o755)
}

// mountOverlay mounts with paths relative to dir, so it needs a thread with its own working directory.
func (o mountOptions) mountOverlay(dir, layers string, lowers int) error {
	names := make([]string, lowers)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	// A layer is part of many mounts at once, and successive containers reuse the same upper directory. So the features
	// that link inodes across layers must be off, regardless of the kernel's defaults.
	opts := "index=off,metacopy=off,lowerdir=" + strings.Join(names, ":") + ",upperdir=../upper,workdir=../work"
	if !o.isDurable {
		opts += ",volatile" // otherwise each unmount would sync the node's whole disk
	}
	return thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return fmt.Errorf("unshare: %w", err)
		}
		if err := unix.Chdir(filepath.Join(dir, layers)); err != nil {
			return fmt.Errorf("enter the directory of the layers: %w", err)
		}
		return unix.Mount("overlay", "../rootfs", "overlay", 0, opts)
	})
}

// Unmount undoes Mount and removes dir, including everything that the container wrote. It succeeds if dir does not exist.
// It removes nothing while anything is still mounted below dir. After an error, the image stays marked as in use until a
// later call succeeds.
func (s *Store) Unmount(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	// A dying container may keep files open a moment longer. The detached mount disappears when the last one is closed.
	if err := mounts.DetachAll(context.Background(), dir); err != nil {
		return err
	}
	if err := dirtree.RemoveAll(dir); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	if err := s.catalog.release(dir); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}
