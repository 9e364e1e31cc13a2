package shadow

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/linux/mounts"
)

const (
	// openLevels is how many levels stay open while the walk is below them. It opens the deeper ones again by their paths.
	openLevels = 16
	// maxKey is the longest key whose path below DataName still fits into PATH_MAX. It also limits the recursion.
	maxKey = unix.PathMax - 1 - len(DataName)
	// shownPath is how many bytes of a path an error shows.
	shownPath = 300
	// quickSort is how many names can be sorted without delaying a cancellation.
	quickSort = 20_000
	// statBatch is how many names Finish stats at a time. Fewer than minStatBatch are not worth waking another thread.
	statBatch    = 512
	minStatBatch = 64

	directoryFlags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_NOATIME
)

var (
	errMountPoint  = errors.New("another file system is mounted there; unmount it")
	errPathTooLong = fmt.Errorf("the path is longer than %d bytes, which is the limit for backups; "+
		"shorten it from a pod, or pack that directory into a tar file", maxKey)
)

// entryError names the entry at which a pass has failed.
type entryError struct {
	path string
	err  error
}

func (e *entryError) Error() string {
	if len(e.path) > shownPath {
		return fmt.Sprintf("%q...: %v", e.path[:shownPath], e.err)
	}
	return fmt.Sprintf("%q: %v", e.path, e.err)
}

func (e *entryError) Unwrap() error { return e.err }

// path returns the path of the current entry, such as "./a/b".
func (p *pass) path() string { return "." + strings.ReplaceAll(string(p.key), "\x00", "/") }

// atEntry adds the current path to an error that does not have one yet.
func (p *pass) atEntry(err error) error {
	if _, named := errors.AsType[*entryError](err); named || err == nil {
		return err
	}
	return &entryError{path: p.path(), err: err}
}

// directory is a directory of the source, together with its copy.
type directory struct {
	source, target int
	info           fileInfo // of the source, from before its names were read
	targetID       inodeID
	depth          int
	created        bool // this pass has created the target, so it started empty
}

func (d *directory) close() {
	closeIfOpen(&d.source)
	closeIfOpen(&d.target)
}

func closeIfOpen(fd *int) {
	if *fd != closed {
		unix.Close(*fd)
		*fd = closed
	}
}

// walk makes DataName in dir a copy of the directory of an O_PATH descriptor.
func (p *pass) walk(handle, dir int) error {
	root, err := p.openDirectory(handle, ".", dir, DataName)
	if err != nil {
		return p.atEntry(err)
	}
	defer root.close()
	defer closeIfOpen(&p.readOnlyRoot)
	p.sourceRoot = root.source
	p.targetRoot = root.target
	return p.atEntry(p.copyDirectory(root))
}

// openDirectory opens a directory of the source and its copy, which it creates if necessary.
func (p *pass) openDirectory(sourceParent int, sourceName string, targetParent int, targetName string) (*directory, error) {
	source, info, err := openAndStat(sourceParent, sourceName, directoryFlags)
	if err != nil {
		return nil, changedIfGone(err)
	}
	d := &directory{source: source, info: info}
	target, targetInfo, err := openAndStat(targetParent, targetName, directoryFlags)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		d.created = true
		err = p.createDirectory(targetParent, targetName)
		if err == nil {
			target, targetInfo, err = openAndStat(targetParent, targetName, directoryFlags)
		}
	}
	if err != nil {
		unix.Close(source)
		return nil, err
	}
	d.target = target
	d.targetID = targetInfo.inodeID
	return d, nil
}

func (p *pass) createDirectory(parent int, name string) error {
	if err := p.remove(parent, name); err != nil {
		return err
	}
	if err := p.meter.take(blockSize); err != nil {
		return err
	}
	if err := unix.Mkdirat(parent, name, 0o700); err != nil {
		return fmt.Errorf("create the copy: %w", err)
	}
	return nil
}

func (p *pass) copyDirectory(d *directory) error {
	_, unchanged := p.oldIndex.find(p.key, d.info.version)
	if p.isSettled(d.info) {
		if err := p.remember(record{source: d.info.version}); err != nil {
			return err
		}
	}
	names, err := p.readNames(d.source)
	if err != nil {
		return changedIfGone(err)
	}
	hasNoExtraNames := d.created || unchanged && p.trustIndex
	if !hasNoExtraNames {
		if err := p.removeExtraNames(d.target, names); err != nil {
			return err
		}
	}
	for batch := range slices.Chunk(names, statBatch) {
		if err := p.visitBatch(d, batch); err != nil {
			return err
		}
	}
	// The metadata comes last, because creating and removing entries changes the mtime.
	target, err := p.copyMetadata(node{fd: d.source}, node{fd: d.target}, d.info)
	if err != nil {
		return err
	}
	p.bytes += target.bytes
	return p.checkUnchanged(d.source, d.info)
}

func (p *pass) visitBatch(d *directory, names []string) error {
	// Finish spends most of its time on stats. Update cannot stat ahead, because it would miss the changes in between, and
	// leave them to Finish. The limit on the depth bounds the memory.
	var infos []fileInfo
	if p.final && len(names) >= minStatBatch && d.depth < openLevels {
		infos = statInParallel(d.source, names)
	}
	for i, name := range names {
		var info fileInfo
		if infos != nil {
			info = infos[i]
		}
		if err := p.visit(d, name, info); err != nil {
			return err
		}
		if d.source == closed {
			if err := p.reopen(d); err != nil {
				return err
			}
		}
	}
	return nil
}

// visit copies one entry of a directory, whose info may be unknown. It may leave the directory closed.
func (p *pass) visit(d *directory, name string, info fileInfo) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	parentLength := len(p.key)
	p.key = append(append(p.key, 0), name...)
	err := p.copyEntry(d, name, info)
	if err != nil {
		leftForFinish := !p.final && (errors.Is(err, ErrChanged) || errors.Is(err, errLeased))
		if leftForFinish {
			err = nil
		}
		err = p.atEntry(err)
	}
	p.key = p.key[:parentLength]
	return err
}

func (p *pass) copyEntry(d *directory, name string, info fileInfo) (err error) {
	if !info.exists() {
		info, err = statAt(d.source, name)
	}
	switch {
	case err != nil:
		return changedIfGone(err)
	case info.attributes&unix.STATX_ATTR_MOUNT_ROOT != 0:
		return errMountPoint
	case info.kind() == unix.S_IFSOCK:
		return p.remove(d.target, name)
	case len(p.key) > maxKey:
		return errPathTooLong
	case info.kind() != unix.S_IFDIR:
		return p.copyLeaf(d, name, info)
	}
	child, err := p.openDirectory(d.source, name, d.target, name)
	if err != nil {
		return err
	}
	defer child.close()
	if child.info.inodeID != info.inodeID {
		return ErrChanged
	}
	child.depth = d.depth + 1
	if d.depth >= openLevels {
		d.close()
	}
	return p.copyDirectory(child)
}

// reopen opens the current directory again after the walk has been below it.
func (p *pass) reopen(d *directory) (err error) {
	path := p.path()
	d.source, err = openBeneath(p.sourceRoot, path, directoryFlags, d.info.inodeID)
	if err != nil {
		return err
	}
	d.target, err = openBeneath(p.targetRoot, path, directoryFlags, d.targetID)
	return err
}

// checkUnchanged returns ErrChanged in Finish if a source file is no longer as it was before it was read.
func (p *pass) checkUnchanged(fd int, before fileInfo) error {
	if !p.final {
		return nil
	}
	after, err := statAt(fd, "")
	if err == nil && after.version != before.version {
		return ErrChanged
	}
	return changedIfGone(err)
}

// readNames returns the sorted names in a directory.
func (p *pass) readNames(dir int) ([]string, error) {
	var names []string
	for {
		if err := p.ctx.Err(); err != nil {
			return nil, err
		}
		size, err := unix.Getdents(dir, p.scratch)
		if err != nil {
			return nil, fmt.Errorf("read the directory: %w", err)
		}
		if size == 0 {
			break
		}
		_, _, names = unix.ParseDirent(p.scratch[:size], -1, names)
	}
	sort := func() ([]string, error) {
		slices.Sort(names)
		// A name appears twice if it was removed and created again meanwhile.
		return slices.Compact(names), nil
	}
	if len(names) <= quickSort {
		return sort()
	}
	return mounts.Await(p.ctx, sort)
}

// removeExtraNames removes the entries of a directory of the copy that are not among the sorted names.
func (p *pass) removeExtraNames(dir int, names []string) error {
	actual, err := p.readNames(dir)
	if err != nil {
		return err
	}
	for _, name := range actual {
		for len(names) > 0 && names[0] < name {
			names = names[1:]
		}
		if len(names) > 0 && names[0] == name {
			continue
		}
		if err := p.remove(dir, name); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes an entry of the copy, which may be a tree or missing. Unlike dirtree.RemoveAll, it can be canceled.
func (p *pass) remove(dir int, name string) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	err := unix.Unlinkat(dir, name, 0)
	if err == unix.EISDIR {
		err = dirtree.Walk(p.ctx, procPath(dir)+"/"+name, dirtree.Visitor{Enter: unlinkUnlessDirectory, Leave: removeSubdirectory})
		if err == nil {
			err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
		}
	}
	if err != nil && err != unix.ENOENT {
		return fmt.Errorf("remove the old copy of %q: %w", name, err)
	}
	return nil
}

func unlinkUnlessDirectory(e dirtree.Entry) (isDir bool, err error) {
	err = unix.Unlinkat(int(e.Dir.Fd()), e.Name, 0)
	if err == unix.EISDIR {
		return true, nil
	}
	return false, e.Wrap(err)
}

func removeSubdirectory(e dirtree.Entry) error {
	if e.Name == "." {
		return nil
	}
	return e.Wrap(unix.Unlinkat(int(e.Dir.Fd()), e.Name, unix.AT_REMOVEDIR))
}
