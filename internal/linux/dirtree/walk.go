//go:build linux

package dirtree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// openLevels is how many levels stay open while the walk is below them. It returns to the deeper ones through "..".
	openLevels = 32
	// shownPath is how many bytes of a path an error shows.
	shownPath = 300
)

var errMoved = errors.New("the directory was moved while it was being read; try again")

// Entry is a name in a directory. It is valid only during the call that receives it.
type Entry struct {
	// Dir is the directory that contains Name. The root has the name "." in itself.
	Dir  *os.File
	Name string
	path []byte
}

// Path returns the path from the root, such as "./a/b". It copies the path, so it is slow in a deep tree.
func (e Entry) Path() string { return string(e.path) }

// PathLen returns the length of Path.
func (e Entry) PathLen() int { return len(e.path) }

// Wrap adds the beginning of the entry's path to an error. It returns nil for nil.
func (e Entry) Wrap(err error) error {
	if err == nil {
		return nil
	}
	if len(e.path) > shownPath {
		return fmt.Errorf("%q...: %w", e.path[:shownPath], err)
	}
	return fmt.Errorf("%q: %w", e.path, err)
}

// Visitor says what a walk does.
type Visitor struct {
	// Enter is called for each entry, and reports whether the walk should descend into it. The walk skips an entry that turns
	// out to be missing or not a directory.
	Enter func(Entry) (descend bool, err error)
	// Leave is called for a directory after its content. It may be nil.
	Leave func(Entry) error
	// KeepGoing continues with the other entries after an error. Walk still returns the first error.
	KeepGoing bool
}

// level is a directory on the way from the root to the current entry.
type level struct {
	dir           *os.File // nil while it is closed
	name          string
	device, inode uint64
	pathLen       int
	unvisited     []string
}

type walker struct {
	Visitor
	stack []level
	path  []byte
}

// Walk visits root and everything below it, in the order of the names.
func Walk(ctx context.Context, root string, v Visitor) error {
	dir, err := os.OpenFile(root, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	// The first level stands for the root's parent.
	w := &walker{Visitor: v, stack: []level{{dir: dir, unvisited: []string{"."}}}}
	defer w.closeAll()
	var firstErr error
	for ctx.Err() == nil {
		switch {
		case len(w.current().unvisited) > 0:
			err = w.visitNext()
		case len(w.stack) == 1:
			return firstErr
		default:
			var left Entry
			if left, err = w.ascend(); err != nil {
				return err
			}
			if w.Leave != nil {
				err = w.Leave(left)
			}
		}
		if err != nil && !w.KeepGoing {
			return err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return ctx.Err()
}

func (w *walker) current() *level { return &w.stack[len(w.stack)-1] }

func (w *walker) closeAll() {
	for _, l := range w.stack {
		if l.dir != nil {
			l.dir.Close()
		}
	}
}

// visitNext enters the next entry of the current directory.
func (w *walker) visitNext() error {
	here := w.current()
	name := here.unvisited[0]
	here.unvisited = here.unvisited[1:]
	w.path = w.path[:here.pathLen]
	if here.pathLen > 0 {
		w.path = append(w.path, '/')
	}
	w.path = append(w.path, name...)
	entry := Entry{here.dir, name, w.path}
	descend, err := w.Enter(entry)
	if err != nil || !descend {
		return err
	}
	err = w.descend(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return entry.Wrap(err)
}

// descend makes a subdirectory the current directory. After an error, the current directory is unchanged.
func (w *walker) descend(name string) error {
	parent := w.current()
	next, err := openLevel(parent.dir, name)
	if err != nil {
		return err
	}
	next.unvisited, err = next.dir.Readdirnames(0)
	if err != nil {
		next.dir.Close()
		return err
	}
	slices.Sort(next.unvisited)
	next.pathLen = len(w.path)
	if len(w.stack) > openLevels {
		parent.dir.Close()
		parent.dir = nil
	}
	w.stack = append(w.stack, next)
	return nil
}

// ascend returns to the parent of the current directory, and returns the directory that it has left. The walk cannot
// continue after an error.
func (w *walker) ascend() (Entry, error) {
	child := *w.current()
	defer child.dir.Close()
	w.stack = w.stack[:len(w.stack)-1]
	parent := w.current()
	left := Entry{Name: child.name, path: w.path[:child.pathLen]}
	if parent.dir == nil {
		above, err := openLevel(child.dir, "..")
		if err != nil {
			return Entry{}, left.Wrap(err)
		}
		parent.dir = above.dir
		// Without this check, moving a directory up could lead the walk out of the tree.
		if above.device != parent.device || above.inode != parent.inode {
			return Entry{}, left.Wrap(errMoved)
		}
	}
	left.Dir = parent.dir
	return left, nil
}

func openLevel(parent *os.File, name string) (level, error) {
	fd, err := unix.Openat(int(parent.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return level{}, fmt.Errorf("open: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		unix.Close(fd)
		return level{}, fmt.Errorf("stat: %w", err)
	}
	return level{dir: os.NewFile(uintptr(fd), name), name: name, device: st.Dev, inode: st.Ino}, nil
}
