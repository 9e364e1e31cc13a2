package loop

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/busy"
)

const (
	control  = "/dev/loop-control"
	sysBlock = "/sys/block"
	// sectorSize is the same on all machines, so that each of them can read a file's content.
	sectorSize = 512
)

// Check returns an error if this machine cannot create loop devices.
func Check() error {
	f, err := os.OpenFile(control, os.O_RDWR, 0)
	if err != nil {
		return problem.WithNextStep(err, "run modprobe loop")
	}
	if err := unix.Access(sysBlock, unix.W_OK); err != nil {
		return errors.Join(problem.WithNextStep(fmt.Errorf("%s: %w", sysBlock, err), "loop devices need a writable /sys"), f.Close())
	}
	return f.Close()
}

// Attach returns the device of a file, such as /dev/loop8. It creates the device if the file has none.
// If a step fails after the file was attached, the device stays, and the next call reuses it.
func Attach(path string) (device string, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	err = unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	// EAGAIN means that the file is already locked, normally by its device, so reuse that.
	switch err {
	case nil:
		device, err = configure(file)
	case unix.EAGAIN:
		device, err = search(file)
		if err == nil {
			err = withDevice(device, 0, cancelDetach)
		}
	}
	if err == nil {
		err = disableDiscards(device)
	}
	if err != nil {
		return "", fmt.Errorf("attach %s to a loop device: %w", path, err)
	}
	return device, nil
}

// configure creates a device for the file.
func configure(file *os.File) (device string, err error) {
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: sectorSize, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_DIRECT_IO}}
	err = busy.Retry(func() error { // another program may take the new device first
		number, err := request(unix.LOOP_CTL_ADD, -1)
		if err != nil {
			return err
		}
		device = "/dev/loop" + strconv.Itoa(number)
		if err = withDevice(device, 0, func(fd int) error { return unix.IoctlLoopConfigure(fd, &config) }); err != nil {
			_, _ = request(unix.LOOP_CTL_REMOVE, number) // fails if the device has another user
		}
		return err
	})
	return device, err
}

// cancelDetach keeps a device that an unfinished Detach has marked for removal at its last close.
func cancelDetach(fd int) error {
	info, err := unix.IoctlLoopGetStatus64(fd)
	if err != nil || info.Flags&unix.LO_FLAGS_AUTOCLEAR == 0 {
		return err
	}
	info.Flags &^= unix.LO_FLAGS_AUTOCLEAR
	return unix.IoctlLoopSetStatus64(fd, info)
}

// disableDiscards makes the device reject discards. It writes the setting only if necessary, because that write waits for
// all pending requests of the device.
func disableDiscards(device string) error {
	const limit = "queue/discard_max_bytes"
	if attribute(device, limit) == "0" {
		return nil
	}
	return os.WriteFile(filepath.Join(sysBlock, filepath.Base(device), limit), []byte("0"), 0)
}

// Resize gives a device the current size of its file.
func Resize(device string) error {
	return withDevice(device, 0, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_SET_CAPACITY, 0) })
}

// Detach removes the device of a file, if it has one. It fails with EBUSY while the device is mounted or open.
func Detach(path string) error {
	device, err := Find(path)
	// Either Find failed, or the file has no device and err is nil.
	if device == "" {
		return err
	}
	return remove(device)
}

// DetachBelow removes the devices of all files below a directory, including deleted files.
// It tries every device and joins the errors. If sysfs cannot be read, it finds no devices and returns nil.
func DetachBelow(dir string) error {
	// If the path cannot be resolved, use it as given. The directory may be deleted while its files still have devices.
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	var errs []error
	for device, file := range attached() {
		if strings.HasPrefix(file, filepath.Clean(dir)+"/") {
			errs = append(errs, remove(device))
		}
	}
	return errors.Join(errs...)
}

// remove detaches a device from its file, and deletes the device. An attribute that cannot be read is empty, as for a
// device without a file.
func remove(device string) error {
	file := attribute(device, backingFile)
	err := busy.Retry(func() error {
		return withDevice(device, unix.O_EXCL, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0) })
	})
	if err == nil {
		err = busy.Retry(func() error { // the kernel detaches the file at the device's last close
			if attribute(device, backingFile) == file {
				return unix.EBUSY
			}
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("detach %s from %s: %w", file, device, err)
	}
	// The name of a loop device always ends in its number.
	number, _ := strconv.Atoi(strings.TrimPrefix(device, "/dev/loop"))
	_ = busy.Retry(func() error { // if this fails, an unused device remains, which is harmless
		if attribute(device, backingFile) != "" {
			return nil // another program has taken it
		}
		_, err := request(unix.LOOP_CTL_REMOVE, number)
		return err
	})
	return nil
}

// request sends an ioctl to the loop control device. If the ioctl fails, the error is the bare errno, and the caller adds
// the context.
func request(what uintptr, number int) (int, error) {
	f, err := os.OpenFile(control, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	result, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), what, uintptr(number))
	if errno != 0 {
		return 0, errno
	}
	return int(result), nil
}

// withDevice opens a device and calls f. It creates the device file if that is missing, because the kernel does not
// populate a container's /dev.
func withDevice(device string, flags int, f func(fd int) error) error {
	// After any other error from Stat, OpenFile reports the problem.
	if _, err := os.Stat(device); errors.Is(err, fs.ErrNotExist) {
		var major, minor uint32
		// attribute is empty if sysfs cannot be read, and Sscanf then fails.
		if _, err := fmt.Sscanf(attribute(device, "dev"), "%d:%d", &major, &minor); err != nil {
			return fmt.Errorf("%s is not in %s", device, sysBlock)
		}
		// EEXIST means that someone else has just created the file, which is fine.
		if err := unix.Mknod(device, unix.S_IFBLK|0o600, int(unix.Mkdev(major, minor))); err != nil && err != unix.EEXIST {
			return fmt.Errorf("mknod %s: %w", device, err)
		}
	}
	file, err := os.OpenFile(device, os.O_RDWR|flags, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	return f(int(file.Fd()))
}
