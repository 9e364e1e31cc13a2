package nstest

import (
	"errors"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// DropPackets makes a connection or a listener ignore everything that arrives, as if its machine had lost power.
func DropPackets(t testing.TB, socket syscall.Conn) {
	t.Helper()
	raw, err := socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if err := errors.Join(controlErr, err); err != nil {
		t.Fatalf("attach a filter to a socket: %v", err)
	}
}
