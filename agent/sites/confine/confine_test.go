package confine_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/sites/confine"
	"github.com/holt-project/holt/internal/testkit"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "confined" {
		fmt.Println(tryCalls(os.Args[2], os.Args[3]))
		io.Copy(io.Discard, os.Stdin)
		return
	}
	os.Exit(m.Run())
}

// tryCalls gets a file that every user may read, and the address of the test's listener.
func tryCalls(file, address string) (errs error) {
	if err := confine.Enter(); err != nil {
		return err
	}
	second := func(_ any, err error) error { return err }
	_, _, forkErr := unix.RawSyscall(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0)
	for name, err := range map[string]error{
		"open":              second(os.Open(file)),
		"stat":              second(os.Stat("/")),
		"exec":              unix.Exec(os.Args[0], nil, nil),
		"fork":              forkErr,
		"signal":            unix.Kill(os.Getppid(), 0),
		"signal to threads": unix.Tgkill(os.Getppid(), os.Getppid(), 0),
		"unshare":           unix.Unshare(unix.CLONE_NEWUSER),
		"prctl":             unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0),
		"listen":            second(net.Listen("tcp4", "127.0.0.1:0")),
		"unix socket":       second(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)),
		"netlink socket":    second(unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW, 0)),
		"UDP socket":        second(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)),
		"SCTP socket":       second(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, unix.IPPROTO_SCTP)),
		"ioctl":             second(unix.IoctlGetInt(0, unix.TIOCINQ)),
		"fcntl":             second(unix.FcntlInt(0, unix.F_SETOWN, 0)),
		"new code":          second(unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_EXEC, unix.MAP_ANON|unix.MAP_PRIVATE)),
	} {
		if !errors.Is(err, unix.ENOSYS) {
			errs = errors.Join(errs, fmt.Errorf("%s: %v", name, err))
		}
	}
	return errors.Join(errs, second(net.Dial("tcp", address)))
}

func TestAConfinedProcessCanOnlyConnect(t *testing.T) {
	testkit.RequireRoot(t)
	testkit.WithoutRace(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer l.Close()
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "confined", "/etc/passwd", l.Addr().String())
	cmd.Stderr = t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	testkit.Must(t, errors.Join(inErr, outErr, cmd.Start()))
	lines := bufio.NewReader(out)
	if result, err := lines.ReadString('\n'); result != "<nil>\n" {
		t.Errorf("the process says %q, %v", result, err)
	}

	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", cmd.Process.Pid))
	if len(threads) < 2 {
		t.Errorf("the threads are %v", threads)
	}
	for _, thread := range threads {
		text, err := os.ReadFile(thread + "/status")
		testkit.Must(t, err)
		status := strings.Join(strings.Fields(string(text)), " ")
		for _, want := range []string{"Uid: 65521 65521 65521 65521 ", "Gid: 65521 65521 65521 65521 ", "Groups: NStgid:",
			"CapPrm: 0000000000000000 ", "CapEff: 0000000000000000 ", "CapAmb: 0000000000000000 ", "NoNewPrivs: 1 ", "Seccomp: 2 "} {
			if !strings.Contains(status, want) {
				t.Errorf("%s lacks %q: %s", thread, want, status)
			}
		}
		for _, dir := range []string{"/root/", "/cwd/"} {
			if files, err := os.ReadDir(thread + dir); err != nil || len(files) > 0 {
				t.Errorf("%s has %v, %v", thread+dir, files, err)
			}
		}
	}
	in.Close()
	rest, _ := io.ReadAll(lines)
	if err := cmd.Wait(); err != nil || len(rest) > 0 {
		t.Errorf("the process ended with %v: %s", err, rest)
	}
}
