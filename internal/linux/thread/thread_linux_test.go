package thread_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
)

// childVariable makes the test binary run one of unsharers from its main goroutine.
const childVariable = "HOLT_TEST_UNSHARER"

func unshare() error { return unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_NEWNET) }

var unsharers = map[string]func() error{
	"Run": func() error { return thread.Run(unshare) },
	"Thread": func() (err error) {
		own := thread.New()
		defer own.End()
		own.Do(func() { err = unshare() })
		return err
	},
	"library": func() error { // as libcontainer does it
		result := make(chan error)
		go func() {
			runtime.LockOSThread()
			result <- unshare()
		}()
		return <-result
	},
}

func TestMain(m *testing.M) {
	name := os.Getenv(childVariable)
	if name == "" {
		os.Exit(m.Run())
	}
	// The child has one processor, so a new goroutine takes over the thread on which the main goroutine has just blocked.
	if err := unsharers[name](); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println("done")
	_, _ = os.Stdin.Read(make([]byte, 1)) // until the test closes it
}

func namespace(t *testing.T, task, kind string) string {
	t.Helper()
	id, err := os.Readlink(filepath.Join(task, "ns", kind))
	testkit.Must(t, err)
	return id
}

// allThreadsAreIn reports whether every thread of a process is in the namespace.
func allThreadsAreIn(process, kind, id string) bool {
	links, _ := filepath.Glob(filepath.Join(process, "task/*/ns", kind)) // the pattern is valid
	for _, link := range links {
		if got, err := os.Readlink(link); err != nil || got != id {
			return false
		}
	}
	return len(links) > 0
}

func TestNoThreadKeepsAnUnsharedNamespace(t *testing.T) {
	testkit.RequireRoot(t)
	for name := range unsharers {
		t.Run(name, func(t *testing.T) {
			child := exec.Command("/proc/self/exe")
			child.Env = append(os.Environ(), childVariable+"="+name, "GOMAXPROCS=1")
			child.Stderr = t.Output()
			stdin, err := child.StdinPipe()
			testkit.Must(t, err)
			stdout, err := child.StdoutPipe()
			testkit.Must(t, err)
			testkit.Must(t, child.Start())
			defer func() { testkit.Must(t, errors.Join(stdin.Close(), child.Wait())) }()
			_, err = stdout.Read(make([]byte, 16))
			testkit.Must(t, err)

			process := fmt.Sprint("/proc/", child.Process.Pid)
			for _, kind := range []string{"mnt", "net"} {
				want := namespace(t, "/proc/thread-self", kind)
				if got := namespace(t, process, kind); got != want {
					t.Fatalf("the main thread is in %s, want %s", got, want)
				}
				testkit.Await(t, "the disposable thread has exited", func() bool { return allThreadsAreIn(process, kind, want) })
			}
		})
	}
}

func TestInNetworkRestoresItsThreadAndSparesItsChildren(t *testing.T) {
	testkit.RequireRoot(t)
	original := namespace(t, "/proc/self", "net")
	fd, err := thread.NewNetwork()
	testkit.Must(t, err)
	defer unix.Close(fd)
	created, err := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	testkit.Must(t, err)

	child := exec.Command("cat")
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdin, err := child.StdinPipe()
	testkit.Must(t, err)
	testkit.Must(t, thread.InNetwork(fd, child.Start))
	if got := namespace(t, fmt.Sprint("/proc/", child.Process.Pid), "net"); got != created || got == original {
		t.Errorf("the child is in %s, want %s and not %s", got, created, original)
	}
	testkit.Await(t, "all threads are back", func() bool { return allThreadsAreIn("/proc/self", "net", original) })
	testkit.Must(t, errors.Join(stdin.Close(), child.Wait()))
}

func TestInNetworkSkipsTheFunctionIfItCannotEnter(t *testing.T) {
	err := thread.InNetwork(-1, func() error { return errors.New("it was called") })
	if !errors.Is(err, unix.EBADF) {
		t.Errorf("got %v, want EBADF", err)
	}
}

func TestGoexitReachesTheCaller(t *testing.T) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := thread.Run(func() error {
			runtime.Goexit()
			return nil
		})
		t.Errorf("Run returned %v", err)
	}()
	<-done
}
