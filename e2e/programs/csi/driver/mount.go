package driver

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// headSize covers the superblocks of both file systems.
const headSize = 4096

// mountImage mounts an image at path. It formats only an image that begins with zeros.
func mountImage(image *os.File, path string, how *csi.VolumeCapability_MountVolume) error {
	fsType := cmp.Or(how.GetFsType(), "ext4")
	options := append([]string{"defaults"}, how.GetMountFlags()...)
	format := []string{"mkfs.ext4", "-q", "-m0", "-Elazy_journal_init"}
	switch fsType {
	case "ext4":
	case "xfs":
		format = []string{"mkfs.xfs", "-q"}
		options = append(options, "nouuid") // a clone has the UUID of its source
	default:
		return status.Errorf(codes.InvalidArgument, "the file system %q is not supported; use ext4 or xfs", fsType)
	}
	head := make([]byte, headSize)
	if _, err := image.ReadAt(head, 0); err != nil {
		return err
	}
	empty := bytes.Equal(head, make([]byte, headSize))
	if empty { // on the file, the programs make holes instead of writing zeros
		if err := command(append(format, image.Name())...); err != nil {
			return err
		}
	}
	device, err := attachLoop(image)
	if err != nil {
		return err
	}
	defer device.Close()
	return command("mount", "-n", "-t", fsType, "-o", strings.Join(options, ","), device.Name(), path)
}

// grow makes the device at path, and its file system, as large as the image.
func grow(path string) error {
	device, isBlock, err := deviceOf(path)
	if err != nil {
		return err
	}
	if err := refreshSize(device); err != nil || isBlock {
		return err
	}
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return err
	}
	if stat.Type == unix.XFS_SUPER_MAGIC {
		return command("xfs_growfs", "-d", path)
	}
	return command("resize2fs", device)
}

// bind mounts a folder or a device at target, which it creates.
func bind(source, target string, readOnly bool) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.Mkdir(target, 0o750)
	} else {
		err = unix.Mknod(target, unix.S_IFREG|0o640, 0)
	}
	if err != nil && !os.IsExist(err) {
		return fmt.Errorf("creating %s: %w", target, err)
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("cloning the mount of %s: %w", source, err)
	}
	defer unix.Close(tree)
	if readOnly { // before the mount propagates, because a later change would not
		if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
			return err
		}
	}
	return unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

func mounted(path string) bool {
	var stat unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, path, 0, 0, &stat) == nil && stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// unmount succeeds if nothing is mounted at path.
func unmount(path string) error {
	if err := unix.Unmount(path, 0); err != nil && !errors.Is(err, unix.EINVAL) && !notFound(err) {
		return fmt.Errorf("unmounting %s: %w", path, err)
	}
	return nil
}

func command(args ...string) error {
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return status.Errorf(codes.Internal, "%s: %v: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
