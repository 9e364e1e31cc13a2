package shadow

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// maxXattr is Linux's limit for the value of an extended attribute, and for the list of names.
const maxXattr = 64 << 10

// ignoredXattrs are not copied. The SELinux label belongs to the node's policy, and the others are how XFS stores the ACLs,
// which it also lists under their usual names.
var ignoredXattrs = map[string]bool{"security.selinux": true, "trusted.SGI_ACL_FILE": true, "trusted.SGI_ACL_DEFAULT": true}

// node is a descriptor of any kind of file.
type node struct {
	fd int
	// pathOnly means that it was opened with O_PATH, which the calls for modes and extended attributes do not accept.
	pathOnly bool
}

func (n node) listXattrs(buffer []byte) (int, error) {
	if n.pathOnly {
		return unix.Listxattr(procPath(n.fd), buffer)
	}
	return unix.Flistxattr(n.fd, buffer)
}

func (n node) getXattr(name string, buffer []byte) (int, error) {
	if n.pathOnly {
		return unix.Getxattr(procPath(n.fd), name, buffer)
	}
	return unix.Fgetxattr(n.fd, name, buffer)
}

func (n node) chmod(mode uint32) error {
	if n.pathOnly {
		return unix.Chmod(procPath(n.fd), mode)
	}
	return unix.Fchmod(n.fd, mode)
}

// readXattrs returns nil for a file without extended attributes.
func (p *pass) readXattrs(n node) (map[string]string, error) {
	// Most files have none. Asking for the size first spares the kernel a large allocation for each of them.
	size, err := n.listXattrs(nil)
	if err == nil && size > 0 {
		size, err = n.listXattrs(p.scratch)
	}
	if err == unix.ENOTSUP {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the extended attributes: %w", err)
	}
	if size == 0 {
		return nil, nil
	}
	values := map[string]string{}
	for name := range strings.SplitSeq(string(p.scratch[:size-1]), "\x00") {
		if ignoredXattrs[name] {
			continue
		}
		size, err := n.getXattr(name, p.scratch)
		if err == unix.ENODATA {
			continue // it has just been removed, which has changed the ctime
		}
		if err != nil {
			return nil, fmt.Errorf("read the extended attribute %q: %w", name, err)
		}
		values[name] = string(p.scratch[:size])
	}
	return values, nil
}

// copyXattrs also removes the attributes that only the target has, such as an inherited ACL.
func (p *pass) copyXattrs(source, target node) (changed bool, err error) {
	desired, err := p.readXattrs(source)
	if err != nil {
		return false, err
	}
	actual, err := p.readXattrs(target)
	if err != nil {
		return false, err
	}
	// Remove outdated values first, because old and new ones together may not fit into the inode.
	for name, value := range actual {
		if desiredValue, ok := desired[name]; ok && desiredValue == value {
			delete(desired, name)
			continue
		}
		changed = true
		if err := unix.Removexattr(procPath(target.fd), name); err != nil {
			return false, fmt.Errorf("remove the extended attribute %q from the copy: %w", name, err)
		}
	}
	for name, value := range desired {
		changed = true
		if err := p.meter.take(int64(len(name) + len(value))); err != nil {
			return false, err
		}
		if err := unix.Setxattr(procPath(target.fd), name, []byte(value), 0); err != nil {
			return false, fmt.Errorf("copy the extended attribute %q: %w", name, err)
		}
	}
	return changed, nil
}

// copyMetadata sets only what differs, so that an unchanged copy keeps its ctime. It returns the target's new state.
//
// The order matters. A write or a chown removes capabilities and the setuid bit, and setting an ACL changes the mode.
func (p *pass) copyMetadata(source, target node, desired fileInfo) (fileInfo, error) {
	actual, err := statAt(target.fd, "")
	if err != nil {
		return fileInfo{}, err
	}
	setOwner := actual.uid != desired.uid || actual.gid != desired.gid
	if setOwner {
		if err := unix.Fchownat(target.fd, "", int(desired.uid), int(desired.gid), unix.AT_EMPTY_PATH); err != nil {
			return fileInfo{}, fmt.Errorf("set the owner of the copy: %w", err)
		}
	}
	setXattrs, err := p.copyXattrs(source, target)
	if err != nil {
		return fileInfo{}, err
	}
	setMode := desired.kind() != unix.S_IFLNK && (setOwner || setXattrs || actual.mode != desired.mode)
	if setMode {
		if err := target.chmod(desired.mode &^ unix.S_IFMT); err != nil {
			return fileInfo{}, fmt.Errorf("set the mode of the copy: %w", err)
		}
	}
	setTime := actual.modified != desired.modified || p.rebooted
	if setTime {
		if err := setMtime(target.fd, time.Unix(desired.modified.Sec, int64(desired.modified.Nsec))); err != nil {
			return fileInfo{}, err
		}
	}
	if setOwner || setXattrs || setMode || setTime {
		return statAt(target.fd, "")
	}
	return actual, nil
}

func setMtime(fd int, mtime time.Time) error {
	spec, err := unix.TimeToTimespec(mtime)
	if err == nil {
		err = unix.UtimesNanoAt(fd, "", []unix.Timespec{{Nsec: unix.UTIME_OMIT}, spec}, unix.AT_EMPTY_PATH)
	}
	if err != nil {
		return fmt.Errorf("set the modification time of the copy: %w", err)
	}
	return nil
}
