package shadow

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/testkit"
)

var benchmarkFiles = flag.Int("files", 100_000, "the number of files in BenchmarkSmallFiles")

func benchmarkOnFileSystems(b *testing.B, size int64, run func(*testing.B, *fixture)) {
	for _, fsType := range []string{diskimage.Ext4, diskimage.XFS} {
		b.Run(fsType, func(b *testing.B) { run(b, fixtureIn(b, newFileSystem(b, fsType, size))) })
	}
}

// measure times a step, but not the preparation before each run of it.
func measure(b *testing.B, name string, prepare func(), step func() error) {
	b.Run(name, func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			prepare()
			b.StartTimer()
			testkit.Must(b, step())
		}
	})
}

func (f *fixture) runUpdate() error {
	_, err := f.Update(f.t.Context(), f.source)
	return err
}

func (f *fixture) runFinish() error {
	_, err := f.Finish(f.t.Context(), f.source)
	return err
}

func (f *fixture) syncFileSystem() {
	fd, err := unix.Open(f.source, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	testkit.Must(f.t, err)
	defer unix.Close(fd)
	testkit.Must(f.t, unix.Syncfs(fd))
}

func measureFirstCopy(b *testing.B, f *fixture) {
	reset := func() {
		testkit.Must(b, f.Remove())
		testkit.Must(b, os.Mkdir(f.Dir, 0o700))
		f.syncFileSystem()
		f.settle()
	}
	measure(b, "cp", reset, func() error { return exec.Command("cp", "-a", f.source, f.Path()).Run() })
	measure(b, "first", reset, f.runUpdate)
}

func BenchmarkSmallFiles(b *testing.B) {
	benchmarkOnFileSystems(b, 1<<30+int64(*benchmarkFiles)*12<<10, func(b *testing.B, f *fixture) {
		content := randomBytes(1, 1000)
		for i := range *benchmarkFiles {
			f.write(fmt.Sprintf("%d/file-%d", i/500, i), content)
		}
		measureFirstCopy(b, f)
		measure(b, "update", func() { f.update() }, f.runUpdate)
		measure(b, "finish", func() { f.update() }, f.runFinish)
	})
}

// BenchmarkDatabase has a file of 1 GiB, in which 2,000 random pages become dirty before each pass.
func BenchmarkDatabase(b *testing.B) {
	const size = 1 << 30
	const pageSize = 8 << 10
	benchmarkOnFileSystems(b, 3*size, func(b *testing.B, f *fixture) {
		f.write("table", randomBytes(1, size))
		measureFirstCopy(b, f)
		dirty := func() {
			for range 2000 {
				testkit.Must(b, overwrite(f.at("table"), randomBytes(rand.Int(), pageSize), rand.Int64N(size/pageSize)*pageSize))
			}
		}
		measure(b, "finish", func() {
			dirty()
			f.update()
			dirty()
		}, f.runFinish)
	})
}
