package shadow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/testkit"
)

func TestUnchangedFilesAreNeitherReadNorTouched(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		fillWithEveryKind(f)
		f.settle()
		f.update()
		if result := f.finish(); result.Changed != 0 {
			t.Errorf("Finish has read %d bytes", result.Changed)
		}
		before := ctimes(t, f.Path())
		f.update()
		if result := f.update(); result.Changed != 0 {
			t.Errorf("Update has read %d bytes", result.Changed)
		}
		testkit.Must(t, os.Remove(filepath.Join(f.Dir, bookkeepingName, indexName)))
		if result := f.update(); result.Changed == 0 {
			t.Error("without an index, Update has compared nothing")
		}
		f.finish()
		if after := ctimes(t, f.Path()); !maps.Equal(before, after) {
			t.Errorf("the copy was touched:\nbefore: %q\nafter:  %q", before, after)
		}
	})
}

func TestWritesThroughAMapping(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		f.write("small", randomBytes(1, blockSize))
		f.write("large", randomBytes(2, partSize+blockSize))
		small := mapFile(t, f.at("small"))
		large := mapFile(t, f.at("large"))
		scribble := func() {
			small[0]++
			large[len(large)-1]++
		}
		for range 2 {
			scribble() // makes the pages writable
			f.settle()
			f.update()
			scribble()
			f.finish()
			scribble()
			f.update()
			f.finish()
		}
	}, "tmpfs")
}

// Recent kernels give a file a finer ctime after a stat, so only whole seconds make two equal ones likely.
func TestTwoWritesInOneTick(t *testing.T) {
	t.Parallel()
	f := fixtureIn(t, newFileSystem(t, diskimage.Ext4, 32<<20))
	f.source = newFileSystem(t, wholeSeconds, 32<<20)
	testkit.Await(t, "two writes get the same ctime", func() bool {
		f.write("file", []byte("old"))
		before := lstat(t, f.at("file"))
		f.settle()
		f.update()
		f.write("file", []byte("new"))
		f.finish()
		return lstat(t, f.at("file")).Ctim == before.Ctim
	})
}

func TestACopyThatChangesTwiceInOneTickGetsANewCtime(t *testing.T) {
	t.Parallel()
	f := fixtureIn(t, newFileSystem(t, wholeSeconds, 32<<20))
	f.write("file", []byte("old"))
	f.finish()
	before := ctimes(t, f.Path())["/file"]
	f.write("file", []byte("new"))
	f.finish()
	if ctimes(t, f.Path())["/file"] == before {
		t.Error("restic would skip the changed file")
	}
}

func TestADirectoryThatIsSwappedAndSwappedBack(t *testing.T) {
	onFileSystems(t, func(t *testing.T, f *fixture) {
		f.write("a/file", []byte("first"))
		f.write("b/file", []byte("other"))
		f.settle()
		f.update()
		for range 2 {
			testkit.Must(t, unix.Renameat2(unix.AT_FDCWD, f.at("a"), unix.AT_FDCWD, f.at("b"), unix.RENAME_EXCHANGE))
			f.finish()
		}
	})
}

func TestHardLinksThatAreBrokenAndJoined(t *testing.T) {
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	f.write("a", []byte("shared"))
	for _, replaced := range []string{"a", "b"} {
		testkit.Must(t, os.RemoveAll(f.at("b")))
		testkit.Must(t, os.Link(f.at("a"), f.at("b")))
		f.settle()
		f.update()
		f.finish()
		f.update()
		testkit.Must(t, os.Remove(f.at(replaced)))
		f.write(replaced, []byte("only in "+replaced))
		f.finish()
	}
}

func TestFinishFindsEveryChangeInALargeDirectory(t *testing.T) {
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	const files = statBatch + minStatBatch + 1
	for i := range files {
		f.write(fmt.Sprintf("%04d", i), nil)
	}
	f.settle()
	f.update()
	for _, i := range []int{0, statBatch - 1, statBatch, files - 1} {
		f.write(fmt.Sprintf("%04d", i), []byte("x"))
	}
	if result := f.finish(); result.Changed != 4 || result.Files != files {
		t.Errorf("the result is %+v", result)
	}
}

func TestWhatInvalidatesTheIndex(t *testing.T) {
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	f.write("dir/file", []byte("content"))
	indexPath := filepath.Join(f.Dir, bookkeepingName, indexName)
	editIndex := func(edit func(header *indexHeader)) {
		data, err := os.ReadFile(indexPath)
		testkit.Must(t, err)
		identity, _, _ := strings.Cut(string(data), "\n")
		offset, err := clockOffset()
		testkit.Must(t, err)
		header := indexHeader{identity: identity + "\n", clockOffset: offset}
		edit(&header)
		testkit.Must(t, overwrite(indexPath, header.encode(), 0))
	}
	for name, event := range map[string]func(){
		"a clock that was set back": func() { editIndex(func(h *indexHeader) { h.clockOffset += int64(time.Second) }) },
		"a reboot": func() {
			bootPath := filepath.Join(f.Dir, bookkeepingName, bootName)
			bootID, err := os.ReadFile(bootPath)
			testkit.Must(t, err)
			otherID := strings.Repeat("0", len(bootID))
			editIndex(func(h *indexHeader) { h.identity = strings.Replace(h.identity, string(bootID), otherID, 1) })
			testkit.Must(t, os.WriteFile(bootPath, []byte(otherID), 0o600))
		},
		"another root": func() {
			oldSource := f.source
			f.source += "2"
			testkit.Must(t, os.Mkdir(f.source, 0o755))
			testkit.Must(t, os.Rename(filepath.Join(oldSource, "dir"), f.at("dir")))
		},
		"a truncated index": func() { testkit.Must(t, os.Truncate(indexPath, lstat(t, indexPath).Size-1)) },
		"a deleted copy":    func() { testkit.Must(t, os.RemoveAll(f.Path())) },
	} {
		f.settle()
		f.update()
		before := ctimes(t, f.Path())["/dir/file"]
		event()
		if f.finish().Changed == 0 {
			t.Errorf("after %s, the file was skipped", name)
		}
		if name == "a reboot" && ctimes(t, f.Path())["/dir/file"] == before {
			t.Error("after a reboot, the copy has kept its ctime")
		}
	}
}

func TestFinishNoticesAWriter(t *testing.T) {
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	for culprit, change := range map[string]func(){
		"./dir/a": func() { f.write("dir/a", []byte("longer than before")) },
		"./dir/b": func() { testkit.Must(t, os.Remove(f.at("dir/b"))) },
		"./dir":   func() { f.write("dir/c", nil) },
	} {
		f.write("dir/a", []byte("a"))
		f.write("dir/b", []byte("b"))
		f.settle()
		once := sync.OnceFunc(change)
		f.Progress = func(int64) { once() }
		_, err := f.Finish(t.Context(), f.source)
		if !errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), `"`+culprit+`"`) {
			t.Errorf("the error is %v, want ErrChanged for %s", err, culprit)
		}
	}
}

func TestAKilledUpdateKeepsItsWork(t *testing.T) {
	const env = "HOLT_TEST_SHADOW"
	const files = 1000
	if dir := os.Getenv(env); dir != "" {
		c := &Copy{Dir: filepath.Join(dir, "shadow"), settleTime: testSettleTime, Progress: func(bytes int64) {
			if bytes == files*3/4 {
				_ = unix.Kill(os.Getpid(), unix.SIGKILL)
			}
		}}
		t.Fatal(c.Update(t.Context(), filepath.Join(dir, "volume")))
	}
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	for i := range files {
		// The long names make the index larger than its buffer.
		f.write(fmt.Sprint(i, strings.Repeat("n", 240)), []byte("x"))
	}
	f.settle()
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), env+"="+filepath.Dir(f.source))
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Fatalf("the child: %v\n%s", err, out)
	}
	if changed := f.finish().Changed; changed > files*2/3 {
		t.Errorf("the next pass has read %d of %d files", changed, files)
	}
}

func TestACanceledUpdateKeepsTheRecordsThatItDidNotReach(t *testing.T) {
	t.Parallel()
	f := newFixture(t, diskimage.Ext4)
	for _, name := range []string{"a", "b", "c"} {
		f.write(name, []byte("old"))
	}
	f.settle()
	f.update()
	f.write("b", []byte("new"))
	f.settle()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.Progress = func(int64) { cancel() }
	if _, err := f.Update(ctx, f.source); !errors.Is(err, context.Canceled) {
		t.Fatalf("the error is %v", err)
	}
	if changed := f.finish().Changed; changed != 0 {
		t.Errorf("the next pass has read %d bytes", changed)
	}
}
