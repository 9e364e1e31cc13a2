package fdstore

import (
	"bytes"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestABundleKeepsItsDescriptorsInOrder(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	KeepForExec()
	sent := Bundle{Data: bytes.Repeat([]byte("data"), 1<<18)}
	for i := range 12 * fdsPerMessage { // more messages than net.unix.max_dgram_qlen allows by default
		fd, err := unix.Eventfd(uint(i%250+1), unix.EFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		sent.FDs = append(sent.FDs, fd)
	}
	if err := PutBundle("all", sent); err != nil {
		t.Fatal(err)
	}
	sent.Close()
	first, _ := unix.Dup(kept.fds["all"])
	second, _ := unix.Dup(first)
	if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(first)}}, 0); n > 0 {
		t.Error("the bundle reports a hang-up, so systemd would drop it")
	}

	got, err := OpenBundle(os.NewFile(uintptr(first), "all"))
	if err != nil || !bytes.Equal(got.Data, sent.Data) || len(got.FDs) != len(sent.FDs) {
		t.Fatalf("got %d bytes and %d descriptors: %v", len(got.Data), len(got.FDs), err)
	}
	defer got.Close()
	for i, fd := range got.FDs {
		counter := make([]byte, 8)
		if _, err := unix.Read(fd, counter); err != nil || bytes.IndexByte(counter, byte(i%250+1)) < 0 {
			t.Fatalf("descriptor %d has the counter %v: %v", i, counter, err)
		}
	}
	if _, err := OpenBundle(os.NewFile(uintptr(second), "all")); err == nil {
		t.Error("the bundle was opened twice")
	}
}
