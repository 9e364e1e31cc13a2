package driver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// releaseTime is how long the kernel may take to free a loop device after its last user.
const releaseTime = 2 * time.Second

// openUnused opens and locks an image. A loop device on the result keeps the lock after the file is closed.
func openUnused(file string) (*os.File, error) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	for start := time.Now(); time.Since(start) < releaseTime; time.Sleep(10 * time.Millisecond) {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f, nil
		}
	}
	return nil, status.Errorf(codes.FailedPrecondition, "%s is in use: %v", filepath.Base(file), errors.Join(err, f.Close()))
}

// attachLoop returns a new loop device on the image. The kernel frees the device when it is neither open nor mounted.
func attachLoop(image *os.File) (*os.File, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("finding a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}})
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // EBUSY: another process took the device first
			return nil, fmt.Errorf("configuring %s: %w", device.Name(), err)
		}
	}
}

// deviceOf returns the block device that is at path, or whose file system has path.
func deviceOf(path string) (device string, isBlock bool, err error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return "", false, err
	}
	number := stat.Dev
	isBlock = stat.Mode&unix.S_IFMT == unix.S_IFBLK
	if isBlock {
		number = stat.Rdev
	}
	link, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)))
	return "/dev/" + filepath.Base(link), isBlock, err
}

// refreshSize gives a loop device the size of its image.
func refreshSize(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetInt(int(f.Fd()), unix.LOOP_SET_CAPACITY, 0)
}
