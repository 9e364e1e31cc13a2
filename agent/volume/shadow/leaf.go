package shadow

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// inodeSize is roughly the disk space of an inode and its name.
const inodeSize = 512

var errLeased = errors.New("a process holds a write lease on the file, so it cannot be read; " +
	"turn off leases in that program (kernel oplocks in Samba)")

// firstName is the copy of an inode that has several names.
type firstName struct {
	path  string
	inode uint64
}

// copyLeaf copies an entry that is not a directory.
func (p *pass) copyLeaf(d *directory, name string, info fileInfo) error {
	if first, ok := p.linked[info.inodeID]; ok && info.links > 1 {
		p.files++
		return p.link(d, name, first)
	}
	r, settled, err := p.refresh(d, name, info)
	if err != nil {
		return err
	}
	p.files++
	p.bytes += r.target.bytes
	if info.links > 1 {
		p.linked[info.inodeID] = firstName{path: p.path(), inode: r.target.inode}
	}
	if info.links > 1 || r.target.links > 1 {
		p.taken[r.target.inode] = true
	}
	if !settled {
		return nil
	}
	return p.remember(r)
}

// link makes an entry of the copy another name of a file that the pass has already copied.
func (p *pass) link(d *directory, name string, first firstName) error {
	existing, err := statIfExists(d.target, name)
	if err != nil || existing.inode == first.inode {
		return err
	}
	if err := p.makeWay(d.target, name, existing); err != nil {
		return err
	}
	if err := unix.Linkat(p.targetRoot, first.path, d.target, name, 0); err != nil {
		return fmt.Errorf("create a hard link in the copy: %w", err)
	}
	return nil
}

// makeWay prepares for creating an entry of the copy in the place of existing.
func (p *pass) makeWay(dir int, name string, existing fileInfo) error {
	if existing.exists() {
		if err := p.remove(dir, name); err != nil {
			return err
		}
	}
	return p.meter.take(inodeSize)
}

// refresh brings the copy of a leaf up to date, unless the index proves that it already is.
func (p *pass) refresh(d *directory, name string, info fileInfo) (r record, settled bool, err error) {
	var existing fileInfo
	if !d.created {
		old, unchanged := p.oldIndex.find(p.key, info.version)
		unchanged = unchanged && !p.taken[old.target.inode]
		if unchanged && p.trustIndex {
			return old, true, nil
		}
		existing, err = statIfExists(d.target, name)
		if err != nil {
			return record{}, false, err
		}
		if unchanged && existing.inode == old.target.inode && existing.ctime == old.target.ctime {
			return record{source: old.source, target: existing.state()}, true, nil
		}
	}

	// O_PATH has no effect on the file, in case a pod has just replaced it with a FIFO or a device.
	handle, current, err := openAndStat(d.source, name, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return record{}, false, changedIfGone(err)
	}
	defer unix.Close(handle)
	if current.inodeID != info.inodeID || current.kind() != info.kind() {
		return record{}, false, ErrChanged
	}
	l := &leaf{dir: d.target, name: name, handle: handle, info: current, existing: existing, settled: p.isSettled(current)}
	// Writing to a copy that another file has taken would change that file's copy too, through a hard link that the source
	// no longer has.
	l.reuse = existing.kind() == current.kind() && !p.taken[existing.inode]
	var target fileInfo
	if current.kind() == unix.S_IFREG {
		target, err = p.copyRegular(l)
	} else {
		target, err = p.copySpecial(l)
	}
	if err != nil {
		// The copy may be partly written, so its other names must not pass for unchanged.
		if existing.links > 1 {
			p.taken[existing.inode] = true
		}
		return record{}, false, err
	}
	return record{source: current.version, target: target.state()}, l.settled, p.checkUnchanged(handle, info)
}

// leaf is a file that has to be compared or copied.
type leaf struct {
	dir      int // of the copy
	name     string
	handle   int // the source, opened with O_PATH
	info     fileInfo
	settled  bool
	existing fileInfo // what the copy has under that name
	reuse    bool     // existing can be updated in place
}

func (p *pass) copyRegular(l *leaf) (fileInfo, error) {
	// Without O_NONBLOCK, this would wait for the holder of a lease, which may be frozen.
	source, err := openAt(unix.AT_FDCWD, procPath(l.handle), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOATIME)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fileInfo{}, errLeased
	}
	if err != nil {
		return fileInfo{}, changedIfGone(err)
	}
	defer unix.Close(source)
	f := &filePair{source: source, size: l.info.size}
	if err := p.openTarget(f, l); err != nil {
		return fileInfo{}, err
	}
	defer unix.Close(f.target)

	// A clone always changes the ctime, so Update compares a file that looks unchanged. Finish has no time for that.
	looksUnchanged := l.reuse && l.existing.size == l.info.size && l.existing.modified == l.info.modified
	keepCtime := looksUnchanged && !p.final && !p.rebooted
	f.clone = p.cloning.Load() && f.size > smallFile && !keepCtime
	// A clone flushes too, but it blocks the file's writers meanwhile.
	f.flush = l.settled || p.cloning.Load() && f.size > smallFile && !p.final
	if l.settled {
		if err := awaitWrites(source); err != nil {
			return fileInfo{}, err
		}
	}
	if err := p.copyContent(f); err != nil {
		return fileInfo{}, err
	}
	return p.copyMetadata(node{fd: source}, node{fd: f.target}, l.info)
}

// openTarget opens the copy of a regular file, or creates it.
func (p *pass) openTarget(f *filePair, l *leaf) (err error) {
	flags := unix.O_RDWR | unix.O_NOFOLLOW | unix.O_NOATIME
	if l.reuse {
		f.oldSize = l.existing.size
	} else {
		flags |= unix.O_CREAT | unix.O_EXCL
		if err := p.makeWay(l.dir, l.name, l.existing); err != nil {
			return err
		}
	}
	f.target, err = openAt(l.dir, l.name, flags)
	if err != nil {
		return fmt.Errorf("write the copy: %w", err)
	}
	return nil
}

// copySpecial copies a symlink, a FIFO or a device node.
func (p *pass) copySpecial(l *leaf) (fileInfo, error) {
	var err error
	if l.info.kind() == unix.S_IFLNK {
		err = p.createSymlink(l)
	} else {
		err = p.createNode(l)
	}
	if err != nil {
		return fileInfo{}, err
	}
	target, err := openAt(l.dir, l.name, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return fileInfo{}, err
	}
	defer unix.Close(target)
	return p.copyMetadata(node{fd: l.handle, pathOnly: true}, node{fd: target, pathOnly: true}, l.info)
}

func (p *pass) createNode(l *leaf) error {
	if l.reuse && l.existing.rdev == l.info.rdev {
		return nil
	}
	if err := p.makeWay(l.dir, l.name, l.existing); err != nil {
		return err
	}
	if err := unix.Mknodat(l.dir, l.name, l.info.kind()|0o600, int(l.info.rdev)); err != nil {
		return fmt.Errorf("create the copy: %w", err)
	}
	return nil
}

func (p *pass) createSymlink(l *leaf) error {
	text, err := p.readSourceLink(l)
	if err != nil {
		return err
	}
	if l.reuse {
		// A copy that cannot be read is replaced.
		if actual, err := p.readLink(l.dir, l.name); err == nil && actual == text {
			return nil
		}
	}
	if err := p.makeWay(l.dir, l.name, l.existing); err != nil {
		return err
	}
	if err := p.meter.take(l.info.bytes); err != nil {
		return err
	}
	if err := unix.Symlinkat(text, l.dir, l.name); err != nil {
		return fmt.Errorf("create the copy: %w", err)
	}
	return nil
}

// readSourceLink reads a symlink through a private read-only mount, because readlink has no flag that preserves the atime.
// If the kernel does not allow that mount, the atime may change, which is better than having no backup.
func (p *pass) readSourceLink(l *leaf) (string, error) {
	if p.readOnlyRoot == closed {
		mount, err := unix.OpenTree(p.sourceRoot, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
		if err != nil {
			return p.readLink(l.handle, "")
		}
		p.readOnlyRoot = mount
		_ = unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	link, err := openBeneath(p.readOnlyRoot, p.path(), unix.O_PATH, l.info.inodeID)
	if err != nil {
		return "", err
	}
	defer unix.Close(link)
	return p.readLink(link, "")
}

func (p *pass) readLink(dir int, name string) (string, error) {
	size, err := unix.Readlinkat(dir, name, p.scratch)
	if err != nil {
		return "", fmt.Errorf("read the symlink: %w", err)
	}
	return string(p.scratch[:size]), nil
}
