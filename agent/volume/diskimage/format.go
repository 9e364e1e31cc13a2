package diskimage

import (
	"fmt"
	"os"
	"strings"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// The types of file systems.
const (
	Ext4 = "ext4"
	XFS  = "xfs"
)

// ext4Features are pinned, so that every node can mount a volume that a newer mkfs has made.
const ext4Features = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,large_file," +
	"huge_file,dir_nlink,extra_isize,metadata_csum"

// xfsFeatures are pinned in the same way. Linux 5.10 mounts the result.
const xfsFeatures = "-m:crc=1 -m:finobt=1 -m:reflink=1 -m:bigtime=1 -m:inobtcount=1 -m:rmapbt=0 -m:metadir=0 " +
	"-i:sparse=1 -i:nrext64=0 -i:exchange=0 -n:parent=0"

// Check verifies that this machine can create and grow such file systems. Its error says which package to install.
func Check(fsType string) error {
	switch fsType {
	case Ext4:
		return requirePrograms("e2fsprogs", "mkfs.ext4", "e2fsck", "resize2fs")
	case XFS:
		return requirePrograms("xfsprogs", "mkfs.xfs", "xfs_growfs")
	}
	return problem.WithNextStep(fmt.Errorf("the file system %q is unknown", fsType), "use ext4 or xfs")
}

// Format makes a file system that fills an image or a device.
func Format(path, fsType string) error {
	if err := Check(fsType); err != nil {
		return err
	}
	if fsType == XFS {
		// Without a device, mkfs.xfs always fails and prints its usage. If it prints none, it runs with its default features.
		usage, _ := Output("mkfs.xfs")
		return Run("mkfs.xfs", append(knownFeatures(usage), "-q", "-f", "-K", "-b", "size=4096", "-s", "size=512", path)...)
	}
	extended := "nodiscard"
	// If Stat fails, only an optimization is lost, and mkfs reports a path that it cannot use.
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		extended += ",lazy_itable_init=0" // zeroing a file writes no data, and spares the kernel that work
	}
	return Run("mkfs.ext4", "-q", "-F", "-b", "4096", "-I", "256", "-i", "16384", "-m", "0", "-e", "remount-ro",
		"-O", ext4Features, "-E", extended, path)
}

// knownFeatures returns the arguments for xfsFeatures, without those that an older mkfs.xfs does not list in its usage.
func knownFeatures(usage string) (args []string) {
	for feature := range strings.FieldsSeq(xfsFeatures) {
		flag, setting, _ := strings.Cut(feature, ":")
		if name, _, _ := strings.Cut(setting, "="); strings.Contains(usage, name+"=") {
			args = append(args, flag, setting)
		}
	}
	return args
}

// Formatted reports whether Format has finished on a device.
func Formatted(device string) (bool, error) {
	fsType, err := TypeOf(device)
	return fsType != "", err
}

// TypeOf returns the file system that Format has created on a device or in an image, or "" if it has not finished one.
// mkfs.ext4 writes its magic number last, and mkfs.xfs clears a flag.
func TypeOf(device string) (string, error) {
	const ext4MagicOffset = 1080
	const xfsInProgressOffset = 126
	f, err := os.Open(device)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head := make([]byte, 2048)
	if _, err := f.ReadAt(head, 0); err != nil {
		return "", err
	}
	switch {
	case string(head[:4]) == "XFSB" && head[xfsInProgressOffset] == 0:
		return XFS, nil
	case string(head[ext4MagicOffset:][:2]) == "\x53\xef":
		return Ext4, nil
	}
	return "", nil
}
