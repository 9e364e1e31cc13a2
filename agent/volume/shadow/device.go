package shadow

import (
	"fmt"
	"io"
	"time"

	"golang.org/x/sys/unix"
)

// copyDevice makes DataName in dir a sparse file with the content of the block device of an O_PATH descriptor.
func (p *pass) copyDevice(handle, dir int) error {
	// The device's page cache may be older than a direct write. A direct read bypasses it, and first flushes the buffered
	// writes in its range, so it sees both kinds.
	source, err := openAt(unix.AT_FDCWD, procPath(handle), unix.O_RDONLY|unix.O_DIRECT|unix.O_NOATIME)
	if err != nil {
		return fmt.Errorf("read the device: %w", err)
	}
	defer unix.Close(source)
	size, err := unix.Seek(source, 0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("find the size of the device: %w", err)
	}
	existing, err := statIfExists(dir, DataName)
	if err != nil {
		return err
	}
	f := &filePair{source: source, size: size, isDevice: true}
	if err := p.openTarget(f, &leaf{dir: dir, name: DataName, existing: existing, reuse: existing.kind() == unix.S_IFREG}); err != nil {
		return err
	}
	defer unix.Close(f.target)
	if err := p.copyContent(f); err != nil {
		return err
	}
	if p.rebooted {
		if err := setMtime(f.target, time.Now()); err != nil {
			return err
		}
	}
	target, err := statAt(f.target, "")
	p.files = 1
	p.bytes = target.bytes
	return err
}
