package shadow

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/testkit"
)

// mutator changes a tree at random. It has so few names that they often collide.
type mutator struct {
	*rand.Rand
	root string
}

func (m mutator) path() string {
	// "a.b" sorts between "a" and "a/a" as a path, but not in a walk.
	names := []string{"a", "a.b", "c\xff\n", "d"}
	path := m.root
	for range 1 + m.IntN(3) {
		path = filepath.Join(path, names[m.IntN(len(names))])
	}
	return path
}

func (m mutator) size() int { return m.IntN([]int{10, 3 * blockSize, 5 * smallFile}[m.IntN(3)]) }

// mutate tries changes until one succeeds.
func (m mutator) mutate() {
	for m.try() != nil {
	}
}

func (m mutator) try() error {
	path := m.path()
	switch m.IntN(22) {
	case 0, 1, 2:
		return os.Mkdir(path, 0o755)
	case 3, 4, 5:
		_ = unix.Unlink(path) // replaces a file, which breaks its hard links
		return errors.Join(unix.Mknod(path, unix.S_IFREG|0o644, 0), overwrite(path, randomBytes(m.Int(), m.size()), 0))
	case 6:
		return overwrite(path, randomBytes(m.Int(), m.size()), int64(m.size()))
	case 7:
		return overwrite(path, make([]byte, m.size()), int64(m.size()))
	case 8:
		return os.Truncate(path, int64(m.size()))
	case 9:
		return m.punch(path)
	case 10:
		return m.overwriteAndKeepMtime(path)
	case 11:
		return unix.Rename(path, m.path())
	case 12:
		return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, m.path(), unix.RENAME_EXCHANGE)
	case 13, 14, 15:
		return os.Link(path, m.path())
	case 16:
		if m.IntN(8) == 0 {
			return dirtree.RemoveAll(path) // os.RemoveAll blocks if the parent is a FIFO
		}
		return os.Remove(path)
	case 17:
		if m.IntN(2) == 0 {
			return unix.Mknod(path, []uint32{unix.S_IFIFO, unix.S_IFSOCK}[m.IntN(2)]|0o600, 0)
		}
		return os.Symlink(fmt.Sprint("missing/", m.IntN(3)), path)
	case 18:
		return os.Lchown(path, m.IntN(3), m.IntN(3))
	case 19:
		return unix.Chmod(path, m.Uint32N(0o10000))
	}
	attributes := []struct {
		name  string
		value []byte
	}{
		{"user.a", randomBytes(m.Int(), m.IntN(9))},
		{"trusted.b", randomBytes(m.Int(), 4)},
		{"security.capability", bindCapability},
		{"system.posix_acl_access", acl(byte(m.IntN(3)))},
		{"system.posix_acl_default", acl(byte(m.IntN(3)))},
	}
	attribute := attributes[m.IntN(len(attributes))]
	if m.IntN(3) == 0 {
		return unix.Lremovexattr(path, attribute.name)
	}
	return unix.Lsetxattr(path, attribute.name, attribute.value, 0)
}

func (m mutator) punch(path string) error {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(m.size()), int64(m.size()))
}

func (m mutator) overwriteAndKeepMtime(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if err := overwrite(path, randomBytes(m.Int(), 1), 0); err != nil {
		return err
	}
	return os.Chtimes(path, info.ModTime(), info.ModTime())
}

func TestRandomChangesBetweenAndDuringPasses(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		m := mutator{rand.New(rand.NewPCG(52, uint64(len(t.Name())))), f.source}
		mutate := func(limit int) {
			for range m.IntN(limit) {
				m.mutate()
			}
		}
		lastStamps := map[string]string{}
		lastContent := map[string]string{}
		for range 50 {
			mutate(30)
			if m.IntN(3) > 0 {
				f.settle()
			}
			for range m.IntN(4) {
				ctx, cancel := context.WithCancel(t.Context())
				f.Progress = func(int64) {
					mutate(3)
					if m.IntN(12) == 0 {
						cancel()
					}
				}
				final := m.IntN(5) == 0
				_, err := f.run(ctx, f.source, final)
				expected := errors.Is(err, context.Canceled) || final && errors.Is(err, ErrChanged)
				if err != nil && !expected {
					t.Fatal(err)
				}
				cancel()
				mutate(4)
			}
			f.Progress = nil
			f.finish()

			stamps := ctimes(t, f.Path())
			eachEntry(t, f.Path(), func(path string, st unix.Stat_t) {
				content := describeContent(t, f.Path()+path, st)
				if stamps[path] == lastStamps[path] && content != lastContent[path] {
					t.Fatalf("the copy of %q has changed, and has kept its inode and its ctime", path)
				}
				lastContent[path] = content
			})
			lastStamps = stamps
		}
	})
}

func TestUpdateWhileAnotherThreadChangesTheTree(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		m := mutator{rand.New(rand.NewPCG(1, 2)), f.source}
		for range 6 {
			ctx, stop := context.WithCancel(t.Context())
			var writer sync.WaitGroup
			writer.Go(func() {
				for ctx.Err() == nil {
					m.mutate()
				}
			})
			var err error
			for range 5 {
				_, updateErr := f.Update(t.Context(), f.source)
				err = errors.Join(err, updateErr)
			}
			stop()
			writer.Wait()
			testkit.Must(t, err)
			f.finish()
		}
	})
}
