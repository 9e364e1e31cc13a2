package loop

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const backingFile = "loop/backing_file"

// Find returns the device that Attach has attached a file to, or "" if the file has no device or does not exist. It checks
// the file's lock first, so it searches the devices only if there is one to find.
func Find(path string) (device string, err error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	defer file.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		return "", fmt.Errorf("query the lock of %s: %w", path, err)
	}
	if lock.Type == unix.F_UNLCK {
		return "", nil
	}
	return search(file)
}

// search finds the device of a locked file. The path that the kernel reports may come from another mount namespace, so
// search selects candidates by the last two path elements and then compares inodes.
// If sysfs cannot be read, it finds no device and fails.
func search(file *os.File) (string, error) {
	path, err := filepath.EvalSymlinks(file.Name())
	if err != nil {
		return "", err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &stat); err != nil {
		return "", fmt.Errorf("stat %s: %w", path, err)
	}
	tail := filepath.Join("/", filepath.Base(filepath.Dir(path)), filepath.Base(path))
	for device, name := range attached() {
		if !strings.HasSuffix(name, tail) {
			continue
		}
		var info *unix.LoopInfo64
		status := func(fd int) (err error) {
			info, err = unix.IoctlLoopGetStatus64(fd)
			return err
		}
		// Skip a device that cannot be queried, because it may have been detached since it was listed.
		if err := withDevice(device, 0, status); err != nil {
			continue
		}
		if info.Device == stat.Dev && info.Inode == stat.Ino {
			return device, nil
		}
	}
	return "", fmt.Errorf("another program has locked %s", path)
}

// attached yields each loop device of the machine that has a file, with the file's path.
// It yields nothing if sysfs cannot be read.
func attached() iter.Seq2[string, string] {
	return func(yield func(device, file string) bool) {
		entries, _ := os.ReadDir(sysBlock)
		for _, e := range entries {
			if file := attribute(e.Name(), backingFile); file != "" && !yield("/dev/"+e.Name(), file) {
				return
			}
		}
	}
}

// attribute reads a device's file in sysfs. It is empty if the device has no such file.
func attribute(device, name string) string {
	text, _ := os.ReadFile(filepath.Join(sysBlock, filepath.Base(device), name))
	return strings.TrimSuffix(string(text), "\n")
}
