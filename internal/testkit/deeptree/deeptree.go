//go:build linux

package deeptree

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

// Name is the name of each nested directory. It is as long as a name can be.
var Name = strings.Repeat("d", 255)

// Create nests depth directories in dir, and returns the innermost one.
func Create(t testing.TB, dir string, depth int) *os.Root {
	t.Helper()
	current, err := os.Open(dir)
	testkit.Must(t, err)
	for range depth {
		testkit.Must(t, unix.Mkdirat(int(current.Fd()), Name, 0o755))
		fd, err := unix.Openat(int(current.Fd()), Name, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		testkit.Must(t, err)
		current.Close()
		current = os.NewFile(uintptr(fd), Name)
	}
	defer current.Close()
	bottom, err := os.OpenRoot("/proc/self/fd/" + strconv.Itoa(int(current.Fd())))
	testkit.Must(t, err)
	t.Cleanup(func() { bottom.Close() })
	return bottom
}

// WithFewFiles runs walk, which may open only 100 more files. The limit applies to the whole process, so the test must not be
// parallel.
func WithFewFiles(t testing.TB, walk func()) {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	testkit.Must(t, err)
	var old unix.Rlimit
	testkit.Must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &old))
	testkit.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(len(open) + 100), Max: old.Max}))
	defer func() { testkit.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &old)) }()
	walk()
}

// Cheaply is like WithFewFiles, and also fails the test if the process allocates more than 32 MiB meanwhile.
func Cheaply(t testing.TB, walk func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	WithFewFiles(t, walk)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 {
		t.Errorf("the walk allocated %d MiB", allocated>>20)
	}
}
