package shadow

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/loop/looptest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/deeptree"
)

// fillWithEveryKind creates nine files that a copy preserves, and a socket.
func fillWithEveryKind(f *fixture) {
	f.write("shared/program", []byte("program"))
	f.write("large", randomBytes(1, 1<<20))
	f.write("sparse", nil)
	f.write("odd \xff\n\\", nil)
	testkit.Must(f.t, errors.Join(
		overwrite(f.at("sparse"), []byte("middle"), 2<<20),
		os.Truncate(f.at("sparse"), 4<<20+1),
		os.Link(f.at("large"), f.at("shared/link")),
		os.Symlink("large", f.at("symlink")),
		os.Lchown(f.at("symlink"), 7, 8),
		unix.Lsetxattr(f.at("symlink"), "trusted.a", []byte("of the symlink"), 0),
		unix.Mkfifo(f.at("fifo"), 0o640),
		unix.Mknod(f.at("character"), unix.S_IFCHR|0o600, int(unix.Mkdev(60, 300))),
		unix.Mknod(f.at("block"), unix.S_IFBLK|0o600, int(unix.Mkdev(60, 1))),
		unix.Mknod(f.at("socket"), unix.S_IFSOCK|0o600, 0),
		os.Chown(f.at("shared/program"), 1000, 1001),
		unix.Chmod(f.at("shared/program"), 0o6755),
		unix.Setxattr(f.at("shared/program"), "security.capability", bindCapability, 0),
		os.Chown(f.at("shared"), 5, 6),
		unix.Chmod(f.at("shared"), 0o3770),
		unix.Setxattr(f.at("shared"), "system.posix_acl_default", acl(9), 0),
		unix.Setxattr(f.source, "user.root", nil, 0),
		unix.Chmod(f.source, 0o1777),
	))
}

func TestEveryKindOfFile(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		fillWithEveryKind(f)
		result := f.finish()
		if result.Files != 9 || result.Bytes < 1<<20 || result.Bytes > 3<<19 || result.Cloned != strings.HasSuffix(t.Name(), "xfs") {
			t.Errorf("the result is %+v", result)
		}
		// The copies of these files must not inherit the group and the ACL of their new directory.
		f.write("plain/file", []byte("plain"))
		testkit.Must(t, os.Rename(f.at("plain"), f.at("shared/plain")))
		testkit.Must(t, os.Rename(f.at("fifo"), f.at("shared/fifo")))
		// A write removes the capability from the copy.
		f.write("shared/program", []byte("patched"))
		testkit.Must(t, unix.Setxattr(f.at("shared/program"), "security.capability", bindCapability, 0))
		f.finish()
	})
}

func TestTheSourceKeepsItsTimes(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		fillWithEveryKind(f)
		times := func() (all string) {
			for _, name := range []string{".", "shared", "shared/program", "large", "symlink", "fifo"} {
				st := lstat(t, f.at(name))
				all += fmt.Sprintln(name, st.Atim, st.Mtim, st.Ctim)
			}
			return all
		}
		before := times()
		f.settle()
		f.update()
		if after := times(); after != before {
			t.Errorf("before:\n%safter:\n%s", before, after)
		}
	})
}

func TestAHugeSparseFileAndAGrowingFile(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		f.write("growing", randomBytes(1, 1<<20))
		f.write("huge", nil)
		testkit.Must(t, overwrite(f.at("huge"), []byte("end"), 1<<40))
		f.Progress = func(int64) {
			if err := overwrite(f.at("growing"), randomBytes(2, 1<<20), lstat(t, f.at("growing")).Size); err != nil {
				t.Error(err)
			}
		}
		if result := f.update(); result.Changed > 2<<20 || result.Bytes > 2<<20 {
			t.Errorf("the result is %+v", result)
		}
	})
}

func TestEntriesThatAreReplacedDuringAPass(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		outside := filepath.Join(filepath.Dir(f.source), "outside")
		f.write("../outside/file", []byte("outside"))
		for _, name := range []string{"a", "dir/file", "fifo", "file"} {
			f.write(name, []byte("inside"))
		}
		before := ctimes(t, outside)
		replace := sync.OnceFunc(func() {
			testkit.Must(t, errors.Join(
				os.RemoveAll(f.at("dir")), os.Symlink(outside, f.at("dir")),
				os.Remove(f.at("file")), os.Symlink(outside+"/file", f.at("file")),
				os.Remove(f.at("fifo")), unix.Mkfifo(f.at("fifo"), 0o600),
			))
		})
		f.Progress = func(int64) { replace() }
		if result := f.update(); result.Changed != int64(len("inside")) {
			t.Errorf("the pass has read %d bytes", result.Changed)
		}
		f.finish()

		// Now the copy has the symlinks, and must not be written through them.
		testkit.Must(t, errors.Join(os.Remove(f.at("dir")), os.Remove(f.at("file"))))
		f.write("dir/file", []byte("again"))
		f.write("file", []byte("again"))
		f.finish()
		if after := ctimes(t, outside); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Error("the pass has changed a file outside the copy")
		}
	})
}

func TestALeaseDoesNotBlockAPass(t *testing.T) {
	// This test is not parallel, because a child process that briefly inherits a descriptor would prevent the lease.
	f := newFixture(t, "tmpfs")
	f.write("leased", []byte("content"))
	holder, err := os.Open(f.at("leased"))
	testkit.Must(t, err)
	defer holder.Close()
	_, err = unix.FcntlInt(holder.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	testkit.Must(t, err)
	f.update()
	if _, err := f.Finish(t.Context(), f.source); !errors.Is(err, errLeased) {
		t.Errorf("the error is %v", err)
	}
	holder.Close()
	f.finish()
}

func TestAMountInTheSource(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "tmpfs")
	f.write("dir/file", nil)
	testkit.Must(t, unix.Mount(f.at("dir"), f.at("dir"), "", unix.MS_BIND, ""))
	defer func() { testkit.Must(t, unix.Unmount(f.at("dir"), unix.MNT_DETACH)) }()
	if _, err := f.Update(t.Context(), f.source); !errors.Is(err, errMountPoint) || !strings.Contains(err.Error(), "./dir") {
		t.Errorf("the error is %v", err)
	}
}

func TestDeepTrees(t *testing.T) {
	f := newFixture(t, "tmpfs")
	root, err := os.OpenRoot(f.source)
	testkit.Must(t, err)
	defer root.Close()
	deep := strings.Repeat("d/", 1990)
	longest := deep + strings.Repeat("f", unix.PathMax-1-len(DataName+"/"+deep))
	testkit.Must(t, root.MkdirAll(deep, 0o755))
	testkit.Must(t, root.WriteFile(longest, []byte("content"), 0o644))
	testkit.Must(t, root.Link(longest, deep[:1000]+"z"))
	deeptree.WithFewFiles(t, func() { f.update() })

	t.Chdir(f.Dir)
	if lstat(t, DataName+"/"+longest).Ino != lstat(t, DataName+"/"+deep[:1000]+"z").Ino {
		t.Error("the hard link is lost")
	}
	testkit.Must(t, root.Rename(longest, longest+"f"))
	if _, err := f.Finish(t.Context(), f.source); !errors.Is(err, errPathTooLong) || len(err.Error()) > 1000 {
		t.Errorf("the error is %v", err)
	}
	testkit.Must(t, root.RemoveAll("d"))
	deeptree.WithFewFiles(t, func() { f.finish() })
}

func TestRoom(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "tmpfs")
	const size = 2 * roomBatch
	f.write("large", randomBytes(1, size))
	errFull := errors.New("the disk is full")
	f.Room = func(bytes int64) error {
		if bytes >= size {
			return errFull
		}
		return nil
	}
	if _, err := f.Update(t.Context(), f.source); !errors.Is(err, errFull) || lstat(t, f.Path()+"/large").Blocks != 0 {
		t.Fatalf("the error is %v, or the file was written in part", err)
	}

	for i := range 40 {
		f.write(fmt.Sprint("small", i), randomBytes(i, 1<<20))
	}
	var granted, calls int64
	f.Room = func(bytes int64) error {
		granted += bytes
		calls++
		return nil
	}
	if used := f.finish().Bytes; granted < used || granted > used+2*roomBatch || calls > 5 {
		t.Errorf("%d calls have asked for %d bytes, and the copy takes %d", calls, granted, used)
	}

	testkit.Must(t, overwrite(f.at("large"), []byte("changed"), size/2))
	f.Room = func(int64) error { return errFull }
	f.finish() // overwriting needs no room
}

func TestCancellationInALargeFile(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		f.write("large", randomBytes(1, 3*partSize))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var done int64
		f.Progress = func(bytes int64) {
			done = bytes
			cancel()
		}
		if _, err := f.Finish(ctx, f.source); !errors.Is(err, context.Canceled) || done > partSize {
			t.Errorf("the error is %v after %d bytes", err, done)
		}
		f.finish()
	})
}

func TestABlockDevice(t *testing.T) {
	t.Parallel()
	const size = 2*partSize + 512
	device := looptest.NewDevice(t, size)
	f := newFixture(t, diskimage.Ext4)
	f.finish() // leaves a directory in the way
	f.source = device
	buffered, err := os.OpenFile(device, os.O_RDWR, 0)
	testkit.Must(t, err)
	defer buffered.Close()
	direct, err := os.OpenFile(device, os.O_RDWR|unix.O_DIRECT, 0)
	testkit.Must(t, err)
	defer direct.Close()
	aligned, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, unix.Munmap(aligned)) }()

	want := make([]byte, size)
	write := func(file *os.File, data []byte, offset int64) {
		copy(want[offset:], data)
		_, err := file.WriteAt(data, offset)
		testkit.Must(t, err)
	}
	write(buffered, randomBytes(1, 1<<20), 0)
	f.update()
	write(buffered, make([]byte, 1<<20), 0)
	write(buffered, []byte("buffered"), size-8)
	copy(aligned, "direct")
	write(direct, aligned, partSize)
	result, err := f.Finish(t.Context(), device)
	testkit.Must(t, err)
	got, err := os.ReadFile(f.Path())
	testkit.Must(t, err)
	if !bytes.Equal(got, want) || result.Changed != size || result.Bytes > 8*blockSize {
		t.Errorf("the copy differs, or is not sparse: %+v", result)
	}
}

func TestRemoveSparesTheFilesOfTheCaller(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "tmpfs")
	f.write("dir/file", nil)
	f.update()
	own := filepath.Join(f.Dir, "index")
	testkit.Must(t, os.WriteFile(own, nil, 0o600))
	testkit.Must(t, f.Remove())
	if left, _ := filepath.Glob(f.Dir + "/*"); len(left) != 1 || left[0] != own {
		t.Errorf("%q is left", left)
	}
	testkit.Must(t, errors.Join(os.Remove(own), f.Remove(), f.Remove()))
	if _, err := os.Stat(f.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the empty directory is left: %v", err)
	}
}
